//! The differences between the supported SQL databases.

use crate::{error::Error, version::MinVersion};

/// An SQL dialect. The queries are in `statement`, and the table definitions in `schema`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    Sqlite,
    Postgres,
    /// MySQL or MariaDB.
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

    /// Checks that the server's version is supported.
    ///
    /// # Errors
    /// `Down` if the server is too old.
    pub(super) fn check(self, version: &str) -> Result<(), Error> {
        let oldest = match self {
            Self::Sqlite => return Ok(()),
            // The first version with `ON CONFLICT`.
            Self::Postgres => ("PostgreSQL", [9, 5, 0]),
            Self::MySql if version.contains("MariaDB") => ("MariaDB", [5, 5, 0]),
            // The first version with fractional seconds.
            Self::MySql => ("MySQL", [5, 6, 4]),
        };
        MinVersion { server: oldest.0, version: oldest.1, setting: "DATABASE_URL" }.check(version)
    }

    /// Returns the SQL expression for the server's current time in milliseconds. Rows expire by that clock, so the
    /// nodes' clocks do not matter. SQLite has no server.
    pub(super) const fn now_ms(self) -> Option<&'static str> {
        match self {
            Self::Sqlite => None,
            Self::Postgres => Some("CAST(extract(epoch FROM clock_timestamp()) * 1000 AS BIGINT)"),
            Self::MySql => Some("CAST(UNIX_TIMESTAMP(NOW(3)) * 1000 AS SIGNED)"),
        }
    }

    /// Returns the placeholder for the bound parameter with this 1-based number.
    pub(super) fn placeholder(self, number: usize) -> String {
        match self {
            Self::Postgres => format!("${number}"),
            Self::Sqlite | Self::MySql => "?".to_owned(),
        }
    }

    /// Returns whether the dialect supports `RETURNING`.
    pub(super) const fn has_returning(self) -> bool {
        !matches!(self, Self::MySql)
    }

    /// Returns the maximum number of concurrent writers. SQLite allows only one, and would starve the others. On a
    /// server, one connection stays free for reads while writes are blocked.
    pub(super) const fn writers_max(self) -> usize {
        match self {
            Self::Sqlite => 1,
            Self::Postgres | Self::MySql => super::connections::CONNECTIONS_MAX - 1,
        }
    }
}
