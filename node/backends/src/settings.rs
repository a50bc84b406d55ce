//! The settings that select and locate a node's backends.

use std::{
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};

use ringhold_model::config::Backend;

/// A node's backend settings. Requests for a backend that is not configured are rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The Redis backend.
    pub redis: Option<RedisSettings>,
    /// The `host:port` addresses of the memcached servers, across which keys are sharded.
    pub memcached: Vec<String>,
    /// The SQL backend.
    pub database: Option<DatabaseSettings>,
    /// The folder of the file backend.
    pub file: Option<PathBuf>,
    /// The backend that stores the write-through and write-behind items of the `memory` backend.
    pub write_store: Backend,
    /// The path of the write-behind journal, which holds the items that shared backends have not received yet.
    pub journal: PathBuf,
    /// Maximum number of unflushed write-behind items on a node.
    pub behind_max: usize,
    /// Timeout of a call to a backend server. A timeout counts as an outage.
    pub answer_max: Duration,
}

/// The default of [`Settings::behind_max`].
pub const BEHIND_MAX: usize = 100_000;
/// The default of [`Settings::answer_max`].
const ANSWER_MAX: Duration = Duration::from_secs(2);

impl Default for Settings {
    fn default() -> Self {
        Self {
            redis: None,
            memcached: Vec::new(),
            database: None,
            file: None,
            write_store: Backend::Database,
            journal: "journal.db".into(),
            behind_max: BEHIND_MAX,
            answer_max: ANSWER_MAX,
        }
    }
}

impl Settings {
    /// Resolves relative paths against a node's data folder.
    pub fn in_folder(mut self, folder: &Path) -> Self {
        self.file = self.file.map(|path| folder.join(path));
        self.journal = folder.join(self.journal);
        if let Some(DatabaseSettings::Sqlite(path)) = &mut self.database {
            *path = folder.join(&*path);
        }
        self
    }

    /// Adds a node's name to the absolute paths, so that several nodes with the same settings do not share files.
    pub fn apart(mut self, name: &str) -> Self {
        if let Some(files) = self.file.as_mut().filter(|path| path.is_absolute()) {
            files.push(name);
        }
        if let Some(DatabaseSettings::Sqlite(path)) = &mut self.database
            && let (true, Some(file)) = (path.is_absolute(), path.file_name().map(|file| file.to_string_lossy()))
        {
            *path = path.with_file_name(format!("{name}-{file}"));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_with_the_same_settings_have_places_of_their_own() {
        let settings = |file: &str, database: &str| Settings {
            file: Some(file.into()),
            database: Some(DatabaseSettings::Sqlite(database.into())),
            ..Settings::default()
        };
        let expected =
            |file, database| Settings { journal: "/data/node-1/journal.db".into(), ..settings(file, database) };
        let own = settings("cache", "cache.db").apart("node-1").in_folder(Path::new("/data/node-1"));
        assert_eq!(own, expected("/data/node-1/cache", "/data/node-1/cache.db"));
        let own = settings("/var/cache", "/var/cache.db").apart("node-1").in_folder(Path::new("/data/node-1"));
        assert_eq!(own, expected("/var/cache/node-1", "/var/node-1-cache.db"));
    }
}

/// The location of an SQL database.
#[derive(Clone, PartialEq, Eq)]
pub enum DatabaseSettings {
    /// An SQLite file, which is created if it is missing.
    Sqlite(PathBuf),
    /// A server's URL: `postgres://[user[:password]@]host[:port][/database][?sslmode=…]`, or the same with `mysql://`
    /// or `mariadb://`.
    Server(String),
}

impl DatabaseSettings {
    /// Checks the URL without connecting, and returns warnings about the options that are ignored.
    ///
    /// # Errors
    /// The URL cannot be used. The error describes what was expected, and contains no password.
    pub fn check(&self) -> Result<Vec<String>, String> {
        match self {
            Self::Sqlite(_) => Ok(Vec::new()),
            Self::Server(url) => crate::database::ServerUrl::parse(url).map(|url| url.warnings),
        }
    }
}

impl fmt::Debug for DatabaseSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sqlite(path) => f.debug_tuple("Sqlite").field(path).finish(),
            Self::Server(_) => f.write_str("Server"),
        }
    }
}

/// The connection settings for Redis.
#[derive(Clone, PartialEq, Eq)]
pub struct RedisSettings {
    /// The URL: `redis://[user:password@]host[:port][/db]`, or `rediss://` for TLS. Several comma-separated hosts are
    /// the seeds of a Redis Cluster. With `redis+sentinel://`, the hosts are sentinels, followed by the service name:
    /// `…@host[:port][,host[:port]…]/service[/db]`.
    pub url: String,
    /// The database number, if the URL has none.
    pub db: i64,
    /// The password, if the URL has none.
    pub password: Option<String>,
    /// A PEM file with the CAs that verify the server's certificate. `None` uses the system's CAs.
    pub ca_file: Option<PathBuf>,
}

impl RedisSettings {
    /// Checks the URL without connecting, and returns warnings about the options that are ignored.
    ///
    /// # Errors
    /// The URL cannot be used. The error describes what was expected, and contains no password.
    pub fn check(&self) -> Result<Vec<String>, String> {
        crate::redis::ServersUrl::parse(&self.url, self.ca_file.is_some()).map(|url| url.options.warnings("REDIS_URL"))
    }
}

impl fmt::Debug for RedisSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisSettings").field("db", &self.db).finish_non_exhaustive()
    }
}
