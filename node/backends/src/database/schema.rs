//! Creates and migrates the tables in numbered steps. A lock serializes nodes that start at the same time.

use super::{
    dialect::Dialect,
    refusal::{is_denied, is_missing_table, text},
    session::Session,
};
use crate::error::Error;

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
            Self::Postgres => "BEGIN; SET LOCAL lock_timeout = '60s'; SELECT pg_advisory_xact_lock(8243108311474103)",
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

/// Checks the server's version, and creates or migrates the tables. If they are already current, no privilege to create
/// tables is needed. `note_error` gets the database's own error.
///
/// # Errors
/// Always `Down`, which tells the caller that none of its rows was written.
pub(super) async fn prepare(
    session: &mut Session,
    dialect: Dialect,
    note_error: impl Fn(&sqlx::Error),
) -> Result<(), Error> {
    let down = |error| {
        note_error(&error);
        Error::Down(text(error))
    };
    dialect.check(&server_version(session, dialect).await.map_err(down)?)?;
    // The subquery fails if only the table of the items is missing.
    match version(session, "WHERE NOT EXISTS (SELECT 1 FROM ringhold_items WHERE 1 = 0)").await {
        Ok(version) if version == dialect.steps().len() => return Ok(()),
        Err(error) if !is_missing_table(&error) && !is_denied(&error) => return Err(down(error)),
        _ => {}
    }
    migrate(session, dialect).await.map_err(|error| match error {
        sqlx::Error::Database(_) if dialect != Dialect::Sqlite => Error::Down(format!(
            "the tables ringhold_items and ringhold_schema cannot be used or created: {}; restore them with their \
             grants, or grant CREATE to the user of DATABASE_URL",
            text(error)
        )),
        error => down(error),
    })
}

async fn migrate(session: &mut Session, dialect: Dialect) -> sqlx::Result<()> {
    let steps = dialect.steps();
    session.all(dialect.lock()).await?;
    session.all("CREATE TABLE IF NOT EXISTS ringhold_schema (version BIGINT PRIMARY KEY)").await?;
    let version = version(session, "").await?;
    if version > steps.len() {
        let text = format!("its tables are of version {version}, and this node knows them up to {}", steps.len());
        return Err(sqlx::Error::Configuration(text.into()));
    }
    // The recorded steps are repeated, because their tables may have been dropped since.
    for (done, &step) in steps.iter().enumerate() {
        session.all(step).await?;
        if done >= version {
            session.all(&format!("INSERT INTO ringhold_schema (version) VALUES ({})", done + 1)).await?;
        }
    }
    session.all(dialect.unlock()).await.map(drop)
}

/// Returns the number of migration steps that have been applied.
async fn version(session: &mut Session, filter: &str) -> sqlx::Result<usize> {
    let row = session.one(&format!("SELECT COALESCE(MAX(version), 0) FROM ringhold_schema {filter}")).await?;
    let version: i64 = row.get(0)?;
    Ok(usize::try_from(version).unwrap_or(0))
}

async fn server_version(session: &mut Session, dialect: Dialect) -> sqlx::Result<String> {
    let ask = match dialect {
        Dialect::Sqlite => return Ok(String::new()),
        Dialect::Postgres => "SELECT current_setting('server_version')",
        Dialect::MySql => "SELECT CAST(VERSION() AS CHAR)",
    };
    session.one(ask).await?.get::<&str>(0).map(str::to_owned)
}
