//! Which backends a node has, and where.

use std::{
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};

use ringhold_model::config::Backend;

/// What is `None` is not configured, and refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// A Redis server.
    pub redis: Option<RedisSettings>,
    /// `host:port` of memcached servers, by which keys are divided.
    pub memcached: Vec<String>,
    /// An SQL database.
    pub database: Option<DatabaseSettings>,
    /// Folder of the files.
    pub file: Option<PathBuf>,
    /// Which of them has the items of memory that are in two tiers.
    pub write_store: Backend,
    /// What backends that all nodes share do not have yet.
    pub journal: PathBuf,
    /// Most items of that kind that a node holds.
    pub behind_max: usize,
    /// Longest wait for an answer of a server; then it counts as away.
    pub answer_max: Duration,
}

/// See [`Settings::behind_max`].
pub const BEHIND_MAX: usize = 100_000;
/// See [`Settings::answer_max`].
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
    /// The same with relative paths in a node's data folder.
    pub fn in_folder(mut self, folder: &Path) -> Self {
        self.file = self.file.map(|path| folder.join(path));
        self.journal = folder.join(self.journal);
        if let Some(DatabaseSettings::Sqlite(path)) = &mut self.database {
            *path = folder.join(&*path);
        }
        self
    }

    /// The same for one of several nodes with the same settings, by its name: what lies outside of their folders is each one's own, too.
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

/// Which SQL database.
#[derive(Clone, PartialEq, Eq)]
pub enum DatabaseSettings {
    /// SQLite in this file, which is made when it is missing.
    Sqlite(PathBuf),
    /// `postgres://[user[:password]@]host[:port][/database][?sslmode=…]`, or the same with `mysql://` or `mariadb://`.
    Server(String),
}

impl fmt::Debug for DatabaseSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sqlite(path) => f.debug_tuple("Sqlite").field(path).finish(),
            Self::Server(_) => f.write_str("Server"),
        }
    }
}

/// How Redis is reached.
#[derive(Clone, PartialEq, Eq)]
pub struct RedisSettings {
    /// `redis://[user:password@]host[:port][/db]`; `rediss://` with TLS. Several hosts with commas between are some of a cluster's.
    /// With `redis+sentinel://`, sentinels and what they call the servers: `…@host[:port][,host[:port]…]/service[/db]`.
    pub url: String,
    /// Number of the database, where the URL names none.
    pub db: i64,
    /// Password, where the URL has none.
    pub password: Option<String>,
    /// Authorities that its certificate is held against, PEM; `None`: those of the system.
    pub ca_file: Option<PathBuf>,
}

impl fmt::Debug for RedisSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisSettings").field("db", &self.db).finish_non_exhaustive()
    }
}
