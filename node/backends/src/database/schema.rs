//! Creates and migrates the tables in numbered steps. A lock serializes nodes that start at the same time.

use sqlx::{AnyConnection, Executor, Row, raw_sql};

use super::dialect::Dialect;

const SQLITE: &[&str] = &["CREATE TABLE IF NOT EXISTS ringhold_items (
    id BLOB PRIMARY KEY, namespace TEXT NOT NULL, item_key TEXT NOT NULL,
    stamp TEXT NOT NULL, expires_at INTEGER NOT NULL, body BLOB NOT NULL)"];

const POSTGRES: &[&str] = &["CREATE TABLE IF NOT EXISTS ringhold_items (
    id BYTEA PRIMARY KEY, namespace TEXT NOT NULL, item_key TEXT NOT NULL,
    stamp TEXT COLLATE \"C\" NOT NULL, expires_at BIGINT NOT NULL, body BYTEA NOT NULL)"];

const MYSQL: &[&str] = &["CREATE TABLE IF NOT EXISTS ringhold_items (
    id VARBINARY(32) PRIMARY KEY, namespace VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    item_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
    stamp CHAR(48) CHARACTER SET ascii COLLATE ascii_bin NOT NULL, expires_at BIGINT NOT NULL, body LONGBLOB NOT NULL
    ) ENGINE = InnoDB"];

impl Dialect {
    /// Returns the migration steps. Each is one idempotent statement, because MySQL does not roll back an interrupted
    /// migration.
    const fn steps(self) -> &'static [&'static str] {
        match self {
            Self::Sqlite => SQLITE,
            Self::Postgres => POSTGRES,
            Self::MySql => MYSQL,
        }
    }

    /// Returns the SQL that takes the migration lock, which is held until `unlock` or the end of the connection.
    const fn lock(self) -> &'static str {
        match self {
            Self::Sqlite => "PRAGMA journal_mode = WAL; BEGIN IMMEDIATE",
            Self::Postgres => "BEGIN; SELECT pg_advisory_xact_lock(8243108311474103)",
            Self::MySql => "SELECT GET_LOCK('ringhold_schema', 60)",
        }
    }

    const fn unlock(self) -> &'static str {
        match self {
            Self::Sqlite | Self::Postgres => "COMMIT",
            Self::MySql => "SELECT RELEASE_LOCK('ringhold_schema')",
        }
    }
}

/// Migrates the tables to the current version. If they are already current, no privilege to create tables is needed.
pub(super) async fn prepare(connection: &mut AnyConnection, dialect: Dialect) -> sqlx::Result<()> {
    let steps = dialect.steps();
    if version(connection).await.is_ok_and(|version| version == steps.len()) {
        return Ok(());
    }
    connection.execute(raw_sql(dialect.lock())).await?;
    connection.execute("CREATE TABLE IF NOT EXISTS ringhold_schema (version BIGINT PRIMARY KEY)").await?;
    let version = version(connection).await?;
    if version > steps.len() {
        let text = format!("its tables are of version {version}, and this node knows them up to {}", steps.len());
        return Err(sqlx::Error::Configuration(text.into()));
    }
    for (done, &step) in steps.iter().enumerate().skip(version) {
        connection.execute(raw_sql(step)).await?;
        let note = format!("INSERT INTO ringhold_schema (version) VALUES ({})", done + 1);
        connection.execute(raw_sql(sqlx::AssertSqlSafe(note))).await?;
    }
    connection.execute(raw_sql(dialect.unlock())).await.map(drop)
}

/// Returns the number of migration steps that have been applied.
async fn version(connection: &mut AnyConnection) -> sqlx::Result<usize> {
    let row = connection.fetch_one("SELECT COALESCE(MAX(version), 0) FROM ringhold_schema").await?;
    let version: i64 = row.try_get(0)?;
    Ok(usize::try_from(version).unwrap_or(0))
}

pub(super) async fn server_version(connection: &mut AnyConnection, dialect: Dialect) -> sqlx::Result<String> {
    let ask = match dialect {
        Dialect::Sqlite => return Ok(String::new()),
        Dialect::Postgres => "SELECT current_setting('server_version')",
        Dialect::MySql => "SELECT CAST(VERSION() AS CHAR)",
    };
    connection.fetch_one(ask).await?.try_get(0)
}

/// Initializes a new connection. Returns the server's size limit for a statement with its parameters, in bytes.
pub(super) async fn begin(connection: &mut AnyConnection, dialect: Dialect) -> sqlx::Result<u64> {
    if dialect != Dialect::MySql {
        // Only MySQL has a configurable limit. For the others, use SQLite's maximum size of a value, which is close to
        // PostgreSQL's.
        return Ok(1_000_000_000);
    }
    // Turn autocommit on explicitly. On a server that has it off by default, all writes would be rolled back when the
    // connection closes.
    connection.execute("SET autocommit = 1").await?;
    let row = connection.fetch_one("SELECT CAST(@@max_allowed_packet AS SIGNED)").await?;
    let bytes: i64 = row.try_get(0)?;
    Ok(u64::try_from(bytes).unwrap_or(0))
}
