//! Finds the data that only earlier releases have stored.

use std::path::{Path, PathBuf};

use sqlx::{ConnectOptions, sqlite::SqliteConnectOptions};

/// Returns the SQLite file that the first release created instead of `file`, if only that one exists. That release did
/// not escape a `%` in the path, so sqlx decoded it.
pub(crate) fn misplaced_sqlite_file(file: &Path) -> Option<PathBuf> {
    let decoded = SqliteConnectOptions::from_url(&SqliteConnectOptions::new().filename(file).to_url_lossy()).ok()?;
    (!file.exists() && decoded.get_filename().exists()).then(|| decoded.get_filename().to_owned())
}
