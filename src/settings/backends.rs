//! Reads the settings of the external backends, and checks that the selected ones are configured.

use std::path::PathBuf;

use ringhold_model::config::Backend;
use ringhold_node::backend::{DatabaseSettings, RedisSettings, Settings};

use super::{parse, read::Reader};

const REDIS: &[&str] = &["redis", "rediss", "redis+sentinel", "rediss+sentinel"];

/// Reads the backends' addresses and paths. Records an error if `default_backend` or the write store is not configured.
pub(crate) fn backends(reader: &mut Reader<'_>, default_backend: Backend, warnings: &mut Vec<String>) -> Settings {
    let url = reader.optional("REDIS_URL", |text| parse::url(text, REDIS));
    let db = reader.integer("REDIS_DB", 0..=65_535);
    let password = reader.optional("REDIS_PASSWORD", parse::plain);
    let ca_file = reader.optional("REDIS_CA_FILE", |text| parse::plain(text).map(PathBuf::from));
    let redis = url.map(|url| RedisSettings { url, db: i64::try_from(db).unwrap_or(0), password, ca_file });
    let memcached = reader.optional("MEMCACHED_URL", servers).unwrap_or_default();
    let database = reader.parsed("DATABASE_URL", database);
    let file = reader.parsed("FILE_CACHE_PATH", |text| parse::plain(text).map(PathBuf::from));
    let redis_checked = redis.as_ref().map_or(Ok(Vec::new()), RedisSettings::check);
    for (name, checked) in [("REDIS_URL", redis_checked), ("DATABASE_URL", database.check())] {
        match checked {
            Ok(ignored) => warnings.extend(ignored),
            Err(expected) if reader.uses(name) => reader.refuse(name, &expected),
            Err(_) => {}
        }
    }
    let missing = match default_backend {
        Backend::Redis if redis.is_none() => Some("one that is configured; redis needs REDIS_URL"),
        Backend::Memcached if memcached.is_empty() => Some("one that is configured; memcached needs MEMCACHED_URL"),
        _ => None,
    };
    if let Some(expected) = missing {
        reader.refuse("CACHE_BACKEND", expected);
    }
    let write_store = reader.parsed("CACHE_WRITE_STORE", |text| {
        text.to_ascii_lowercase().parse().ok().filter(|store| *store != Backend::Memory)
    });
    if write_store == Backend::Redis && redis.is_none() {
        reader.refuse("CACHE_WRITE_STORE", "one that is configured; redis needs REDIS_URL");
    }
    if write_store == Backend::Memcached && memcached.is_empty() {
        reader.refuse("CACHE_WRITE_STORE", "one that is configured; memcached needs MEMCACHED_URL");
    }
    let behind_max = usize::try_from(reader.integer("CACHE_WRITE_BEHIND_MAX", 1..=10_000_000)).unwrap_or(usize::MAX);
    let (database, file) = (Some(database), Some(file));
    Settings { redis, memcached, database, file, write_store, behind_max, ..Settings::default() }
}

/// Parses `memcached://host:port`, with multiple servers separated by commas.
fn servers(text: &str) -> Option<Vec<String>> {
    let places = parse::url(text, &["memcached"])?;
    let places = places.strip_prefix("memcached://")?;
    let place = |text: &str| parse::host_port(text).or_else(|| parse::host(text).map(|host| format!("{host}:11211")));
    parse::list(places, place).filter(|places| !places.is_empty())
}

/// Parses a database server's URL, or `sqlite:///` followed by a path. An absolute path therefore has four slashes.
///
/// SQLAlchemy's URLs also name a Python driver, as in `postgresql+asyncpg://`, which is ignored.
fn database(text: &str) -> Option<DatabaseSettings> {
    let (scheme, rest) = text.split_once("://")?;
    let (dialect, driver) = scheme.split_once('+').unwrap_or((scheme, ""));
    // These ask for encryption, which must not be dropped silently.
    if ["ssl", "tls", "cipher"].iter().any(|word| driver.to_ascii_lowercase().contains(word)) {
        return None;
    }
    let text = &format!("{dialect}://{rest}");
    if let Some(path) = text.strip_prefix("sqlite:///") {
        let is_file = !path.is_empty() && !path.ends_with('/') && path != ":memory:" && !path.contains('?');
        return parse::plain(path).filter(|_| is_file).map(|path| DatabaseSettings::Sqlite(path.into()));
    }
    parse::url(text, &["postgres", "postgresql", "mysql", "mariadb"]).map(DatabaseSettings::Server)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_is_a_file_or_a_server() {
        let file = |path: &str| Some(DatabaseSettings::Sqlite(path.into()));
        assert_eq!(database("sqlite:///./cache.db"), file("./cache.db"));
        assert_eq!(database("sqlite:////var/lib/a b.db"), file("/var/lib/a b.db"));
        let url = "mariadb://me:secret@db:3306/cache?ssl-mode=REQUIRED";
        assert_eq!(database(url), Some(DatabaseSettings::Server(url.into())));
        for text in
            ["sqlite://", "sqlite:///", "sqlite://a.db", "sqlite:///:memory:", "sqlite:///a.db?mode=ro", "postgres://"]
        {
            assert_eq!(database(text), None, "{text}");
        }
    }

    #[test]
    fn memcached_may_be_several_servers() {
        let some = |servers: &[&str]| Some(servers.iter().map(ToString::to_string).collect());
        assert_eq!(servers("memcached://a:1,b"), some(&["a:1", "b:11211"]));
        for text in ["memcached://", "memcached://a b", "redis://a", "memcached://a/1", "memcached://a:1?tls=true"] {
            assert_eq!(servers(text), None, "{text}");
        }
    }
}
