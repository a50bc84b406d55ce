//! Reads `.env` files as FastAPI projects write them.

use ringhold_node::backend::DatabaseSettings;

use super::{Given, Settings, build};

fn read(text: &str) -> Option<Settings> {
    let (file, mut given) = (tempfile::NamedTempFile::new().expect("a file"), Given::default());
    std::fs::write(&file, text).expect("it is written");
    given.add_file(file.path()).ok()?;
    build(&given).ok()
}

#[test]
fn the_python_driver_in_a_database_url_is_ignored() {
    let server = |url: &str| Some(DatabaseSettings::Server(url.into()));
    for (url, expected) in [
        (
            "postgresql+asyncpg://me:a+b@localhost/shop?ssl=require",
            server("postgresql://me:a+b@localhost/shop?ssl=require"),
        ),
        ("mysql+pymysql://localhost/shop?charset=utf8mb4", server("mysql://localhost/shop?charset=utf8mb4")),
        ("sqlite+aiosqlite:///./a+b.db", Some(DatabaseSettings::Sqlite("./a+b.db".into()))),
        ("sqlite+pysqlcipher:///a.db", None),
        ("mysql+ssl://localhost/shop", None),
        ("mssql+pyodbc://localhost/shop", None),
    ] {
        assert_eq!(read(&format!("DATABASE_URL={url}")).and_then(|all| all.node.backends.database), expected, "{url}");
    }
}

#[test]
fn a_list_may_be_a_json_array() {
    let options = |text: &str| read(text).map(|all| all.router.options);
    for list in
        [r#"["http://a", "http://[::1]"]"#, r#"'["http://a","http://[::1]"]'"#, r#""['http://a', 'http://[::1]']""#]
    {
        assert_eq!(options(&format!("ALLOWED_ORIGINS={list}")).unwrap().allowed_origins, ["http://a", "http://[::1]"]);
    }
    assert_eq!(options(r#"ALLOWED_ORIGINS=["*"]"#).unwrap().allowed_origins, ["*"]);
    assert_eq!(options(r#"ALLOWED_HOSTS=["a", "b"]"#).unwrap().allowed_hosts, ["a", "b"]);
    assert_eq!(options("ALLOWED_HOSTS=[::1],[::2]").unwrap().allowed_hosts, ["::1", "::2"]);
    let tokens = options("CACHE_AUTH_ENABLED=1\nCACHE_JWT_SECRET=s\nCACHE_JWT_AUDIENCE=['a','b']").unwrap();
    assert_eq!(tokens.authentication.unwrap().jwt_audiences, ["a", "b"]);
    for list in [r#"["http://a/b"]"#, r#"["http://a""#] {
        assert!(options(&format!("ALLOWED_ORIGINS={list}")).is_none(), "{list}");
    }
}
