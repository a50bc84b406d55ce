//! What the databases say differently.

use crate::{error::Error, version::Oldest};

/// The SQL of a database. What is asked for stands in `statement`, the tables in `schema`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    Sqlite,
    Postgres,
    /// Also MariaDB.
    MySql,
}

impl Dialect {
    pub(super) fn of(url: &str) -> Option<Self> {
        match url.split_once("://")?.0 {
            "sqlite" => Some(Self::Sqlite),
            "postgres" | "postgresql" => Some(Self::Postgres),
            "mysql" | "mariadb" => Some(Self::MySql),
            _ => None,
        }
    }

    /// Whether a server of this version may be used.
    ///
    /// # Errors
    /// `Down`: it is too old.
    pub(super) fn check(self, version: &str) -> Result<(), Error> {
        let oldest = match self {
            Self::Sqlite => return Ok(()),
            // `ON CONFLICT`.
            Self::Postgres => ("PostgreSQL", [9, 5, 0]),
            Self::MySql if version.contains("MariaDB") => ("MariaDB", [5, 5, 0]),
            // Milliseconds.
            Self::MySql => ("MySQL", [5, 6, 4]),
        };
        Oldest { server: oldest.0, version: oldest.1, setting: "DATABASE_URL" }.check(version)
    }

    /// Its own wall clock in milliseconds. Rows end by it, so that the clocks of nodes do not matter.
    pub(super) const fn now_ms(self) -> &'static str {
        match self {
            Self::Sqlite => "CAST(unixepoch('subsec') * 1000 AS INTEGER)",
            Self::Postgres => "CAST(extract(epoch FROM clock_timestamp()) * 1000 AS BIGINT)",
            Self::MySql => "CAST(UNIX_TIMESTAMP(NOW(3)) * 1000 AS SIGNED)",
        }
    }

    /// What stands for the value with this number, from 1 on.
    pub(super) fn placeholder(self, number: usize) -> String {
        match self {
            Self::Postgres => format!("${number}"),
            Self::Sqlite | Self::MySql => "?".to_owned(),
        }
    }

    /// Whether a change can tell which rows it met.
    pub(super) const fn has_returning(self) -> bool {
        !matches!(self, Self::MySql)
    }

    /// How many may write at a time. SQLite has one writer, and lets those that wait starve.
    pub(super) const fn writers_max(self) -> usize {
        match self {
            Self::Sqlite => 1,
            Self::Postgres | Self::MySql => super::connections::CONNECTIONS_MAX,
        }
    }
}
