//! Recognises that a database server has restarted or was replaced, or that its table was restored.

use super::{dialect::Dialect, record::Record};

/// One run of a server with one table.
#[derive(Debug)]
pub(super) struct Incarnation {
    name: String,
    /// MySQL's start time and uptime, in seconds. The start time is calculated, so it can be off by one.
    started: i64,
    uptime: i64,
}

impl Incarnation {
    /// Returns the SQL whose rows [`Self::parse`] reads. It needs no privilege.
    pub(super) const fn query(dialect: Dialect) -> Option<&'static str> {
        match dialect {
            Dialect::Sqlite => None,
            // Crash recovery keeps the postmaster, but resets the statistics.
            Dialect::Postgres => Some(
                "SELECT concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), \
                 extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), pg_relation_filenode('ringhold_items'))",
            ),
            Dialect::MySql => Some(
                "SELECT CAST(CONCAT_WS(' ', @@server_id, MAX(CREATE_TIME)) AS CHAR), CAST(UNIX_TIMESTAMP() AS SIGNED) \
                 FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'ringhold_items'; \
                 SHOW GLOBAL STATUS LIKE 'Uptime'",
            ),
        }
    }

    pub(super) fn parse(rows: &[Record]) -> Option<Self> {
        let name = rows.first()?.get::<&str>(0).ok()?.to_owned();
        let [first, status] = rows else { return Some(Self { name, started: 0, uptime: 0 }) };
        let uptime: i64 = status.get::<&str>(1).ok()?.parse().ok()?;
        Some(Self { name, started: first.get::<i64>(1).ok()? - uptime, uptime })
    }

    pub(super) fn continues(&self, earlier: &Self) -> bool {
        self.name == earlier.name && self.started.abs_diff(earlier.started) <= 1 && self.uptime >= earlier.uptime
    }
}
