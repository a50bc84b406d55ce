//! Checks against real servers that no value travels with less protection than its URL asks for.

use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    process::Command,
};

use rcgen::generate_simple_self_signed;
use ringhold_harness::{
    fleet::Fleet,
    resp::Client,
    server::{Server, database_at, redis_at},
};
use ringhold_node::backend::{DatabaseSettings, Driver, RedisSettings, database::Database, redis::Redis};

async fn connect(url: String) -> Result<(), String> {
    Database::new(&DatabaseSettings::Server(url)).unwrap().check().await.map_err(|error| error.to_string())
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn postgres_is_verified_as_far_as_the_url_asks() {
    let mut server = Server::postgres().await;
    let (url, data) =
        (format!("postgres://postgres:s3cret@{}/postgres", server.address), server.folder.path().join("data"));
    for option in ["ssl=true", "requiressl=1", "sslMode=REQUIRED", "channel_binding=require"] {
        let error = connect(format!("{url}?{option}")).await.expect_err(option);
        assert!(error.contains("DATABASE_URL: turn TLS on") && !error.contains("s3cret"), "{error}");
    }
    let [own, other] = [(); 2].map(|()| generate_simple_self_signed(["db.example".to_owned()]).unwrap());
    for (name, text) in [
        ("server.crt", own.cert.pem()),
        ("server.key", own.signing_key.serialize_pem()),
        ("other.crt", other.cert.pem()),
    ] {
        fs::write(data.join(name), text).unwrap();
        fs::set_permissions(data.join(name), fs::Permissions::from_mode(0o600)).unwrap();
        chown(data.join(name), Some(data.metadata().unwrap().uid()), None).unwrap();
    }
    server.kill();
    server.arguments(&["-l"]);
    server.restart().await;
    let named = format!("{url}?host=db.example&hostaddr={}", server.address.ip());
    let with =
        |mode: &str, ca: &str| connect(format!("{named}&sslmode={mode}&sslrootcert={}", data.join(ca).display()));
    assert_eq!(with("require", "server.crt").await, Ok(()));
    let utf16 = format!("\u{feff}{}", own.cert.pem()).encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    fs::write(data.join("utf16.crt"), utf16).unwrap();
    assert_eq!(with("require", "utf16.crt").await, Ok(()));
    assert!(with("require", "other.crt").await.unwrap_err().contains("name the CA"));
    assert!(with("prefer", "other.crt").await.unwrap_err().contains("name the CA"));
    // The system's CAs are trusted too, so every mode that verifies also checks the host name.
    for mode in ["require", "verify-ca", "verify-full"] {
        let unnamed = format!("{url}?sslmode={mode}&sslrootcert={}", data.join("server.crt").display());
        assert!(connect(unnamed).await.unwrap_err().contains("use a host name"), "{mode}");
    }
    // A node that trusts nothing but the CA file need not check the name.
    let ca = data.join("server.crt").display().to_string();
    let mut fleet = Fleet::prepare(1);
    let settings = [("DATABASE_URL", format!("{url}?sslmode=verify-ca&sslrootcert={ca}")), ("SSL_CERT_FILE", ca)];
    fleet.members[0].environment.extend(settings.map(|(name, value)| (name.to_owned(), value)));
    fleet.start_nodes(&[0]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    fleet.api().post("/api/cache/set", &serde_json::json!({"key": "k", "value": 1, "backend": "database"})).await.ok();
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn the_tables_are_created_in_the_schema_that_the_url_names() {
    let server = Server::postgres().await;
    let url = format!("postgres://postgres@{}/postgres", server.address);
    assert!(connect(format!("{url}?schema=Shop")).await.is_err(), "the schema does not exist yet");
    let psql = |sql: &str| server.psql().args(["-At", "-c", sql]).output().unwrap().stdout;
    psql("CREATE SCHEMA \"Shop\"");
    assert_eq!(connect(format!("{url}?schema=Shop")).await, Ok(()));
    assert_eq!(
        psql("SELECT schemaname FROM pg_tables WHERE tablename = 'ringhold_items' AND schemaname <> 'public'"),
        b"Shop\n"
    );
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn redis_without_tls_is_not_used_if_an_option_asks_for_tls() {
    let server = Server::redis().await;
    let driver =
        |option: &str| Redis::new(&redis_at(&format!("redis://{}?{option}", server.address)).redis.unwrap()).unwrap();
    assert_eq!(driver("timeout=5").check().await, Ok(()));
    assert!(driver("ssl=true").check().await.is_err());
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_database_of_a_redis_url_is_used_wherever_it_is_named() {
    let server = Server::redis().await;
    for (rest, db) in [("?db=3", 3), ("/0", 0), ("", 5)] {
        let settings = RedisSettings { db: 5, ..redis_at(&format!("redis://{}{rest}", server.address)).redis.unwrap() };
        let driver = Redis::new(&settings).unwrap();
        assert_eq!(driver.check().await, Ok(()));
        let clients = Client::connect(server.address).await.call("CLIENT LIST").await;
        let mut others = clients.split("id=").filter(|client| !client.contains("cmd=client"));
        assert!(others.any(|client| client.contains(&format!(" db={db} "))), "{rest}: {clients}");
    }
}

/// The first two certificates come from OpenSSL's defaults, and `psql` accepts them.
#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn the_remedies_for_an_unusable_certificate_work() {
    const REQUEST: &str = "openssl req -new -nodes -subj /CN=localhost -keyout server.key";
    const EXTENSIONS: &str = "-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:";
    let mut server = Server::postgres().await;
    let url = format!("postgres://postgres@localhost:{}/postgres", server.address.port());
    let data = server.folder.path().join("data");
    let verified = format!("sslmode=verify-full&sslrootcert={}/server.crt", data.display());
    server.settings = database_at(format!("{url}?sslmode=disable"));
    server.arguments(&["-l"]);
    for (create, options, way_out) in [
        ("-x509", verified.as_str(), Some("sslmode=require")),
        (
            "-out request && openssl x509 -req -in request -signkey server.key",
            "sslmode=prefer",
            Some("sslmode=disable"),
        ),
        (&format!("-x509 {EXTENSIONS}localhost"), &verified, None),
    ] {
        let script = format!("{REQUEST} {create} -out server.crt && chown --reference=. server.*");
        assert!(Command::new("sh").args(["-c", &script]).current_dir(&data).output().unwrap().status.success());
        server.kill();
        server.restart().await;
        match (connect(format!("{url}?{options}")).await, way_out) {
            (Err(error), Some(way_out)) => {
                assert!(error.contains(EXTENSIONS) && error.contains(way_out), "{error}");
                assert_eq!(connect(format!("{url}?{way_out}")).await, Ok(()));
            }
            // Newer versions of OpenSSL always add extensions.
            (Ok(()), None | Some("sslmode=disable")) => {}
            other => panic!("{create}: {other:?}"),
        }
    }
}
