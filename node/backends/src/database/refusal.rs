//! Classifies database errors: an outage, a refusal of all statements, or a rejection of particular rows.

use sqlx::{error::DatabaseError, mysql::MySqlDatabaseError};

use super::dialect::Dialect;
use crate::error::Error;

/// The SQLSTATE classes that affect every statement, such as a missing permission, a missing table, a full disk or a
/// read-only replica.
const GLOBAL_SQLSTATES: [&str; 12] = ["0A", "25", "28", "3D", "3F", "40", "42", "53", "55", "57", "58", "70"];
/// The MySQL and MariaDB error numbers that affect every statement but have no specific SQLSTATE: disk full (1021,
/// 1114), disk error (1030), lock wait timeout (1205) and read-only (1290, 1836).
const GLOBAL_MYSQL_ERRORS: [u16; 6] = [1021, 1030, 1114, 1205, 1290, 1836];
/// The SQLite errors that are caused by a row: SQLITE_TOOBIG, SQLITE_CONSTRAINT and SQLITE_MISMATCH. All others concern
/// the whole file.
const SQLITE_ROW_ERRORS: [u32; 3] = [18, 19, 20];

pub(super) fn failed(error: sqlx::Error, dialect: Dialect) -> Error {
    match &error {
        sqlx::Error::Database(refusal) if is_end_of_connection(refusal.code().as_deref()) => Error::Silent(text(error)),
        sqlx::Error::Database(refusal) if is_row_error(refusal.as_ref(), dialect) => Error::Unfit(text(error)),
        sqlx::Error::Database(_)
        | sqlx::Error::Encode(_)
        | sqlx::Error::Decode(_)
        | sqlx::Error::ColumnDecode { .. } => Error::Refused(text(error)),
        _ => Error::Silent(text(error)),
    }
}

/// Returns the database's own message, without sqlx's prefix.
pub(super) fn text(error: sqlx::Error) -> String {
    match error {
        sqlx::Error::Database(refusal) => refusal.message().to_owned(),
        sqlx::Error::Io(error) => error.to_string(),
        sqlx::Error::Configuration(error) => error.to_string(),
        error => error.to_string(),
    }
}

/// Returns whether the statement was rolled back because of a deadlock or serialization failure.
pub(super) fn is_conflict(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(|refusal| refusal.code());
    matches!(code.as_deref(), Some("40001" | "40P01"))
}

/// Returns whether an SQLSTATE means that the server is shutting down or closing the connection.
fn is_end_of_connection(code: Option<&str>) -> bool {
    code.is_some_and(|code| code.starts_with("08") || code.starts_with("57P"))
}

/// Returns whether the error is caused by particular rows of the statement, so that other rows would be accepted. An
/// unknown error counts as a row error, which makes the caller retry the rows separately.
fn is_row_error(refusal: &dyn DatabaseError, dialect: Dialect) -> bool {
    let code = refusal.code().unwrap_or_default();
    if dialect == Dialect::Sqlite {
        return code.parse().is_ok_and(|code: u32| SQLITE_ROW_ERRORS.contains(&(code & 0xff)));
    }
    let number = refusal.try_downcast_ref::<MySqlDatabaseError>().map_or(0, MySqlDatabaseError::number);
    !GLOBAL_SQLSTATES.iter().any(|class| code.starts_with(class)) && !GLOBAL_MYSQL_ERRORS.contains(&number)
}
