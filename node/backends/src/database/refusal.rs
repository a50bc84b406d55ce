//! Classifies database errors: an outage, a refusal of all statements, or a rejection of particular rows.

use std::io::ErrorKind;

use rusqlite::ErrorCode;
use sqlx::{error::DatabaseError, mysql::MySqlDatabaseError};

use super::dialect::Dialect;
use crate::{error::Error, url_options::tls_remedy};

/// The SQLSTATE classes that affect every statement, such as a missing permission, a missing table, a full disk or a
/// read-only replica.
const GLOBAL_SQLSTATES: [&str; 12] = ["0A", "25", "28", "3D", "3F", "40", "42", "53", "55", "57", "58", "70"];
/// The MySQL and MariaDB error numbers that affect every statement but have no specific SQLSTATE: disk full (1021,
/// 1114), disk error (1030) and read-only (1290, 1836).
const GLOBAL_MYSQL_ERRORS: [u16; 5] = [1021, 1030, 1114, 1290, 1836];
/// The SQLite errors that are caused by a row. All others concern the whole file.
const SQLITE_ROW_ERRORS: [ErrorCode; 3] = [ErrorCode::TooBig, ErrorCode::ConstraintViolation, ErrorCode::TypeMismatch];
/// The SQLite errors of a damaged file.
const SQLITE_CORRUPTION: [ErrorCode; 2] = [ErrorCode::DatabaseCorrupt, ErrorCode::NotADatabase];

pub(super) fn failed(error: sqlx::Error) -> Error {
    match &error {
        _ if is_lock_timeout(&error) => Error::Down(text(error)),
        // The server's own statement timeout has ended the statement. A smaller batch may succeed.
        _ if has_code(&error, &["57014", "70100"], &[3024]) => Error::Silent(text(error)),
        sqlx::Error::Database(refusal) if is_end_of_connection(refusal.code().as_deref()) => Error::Silent(text(error)),
        sqlx::Error::Database(refusal) if is_row_error(refusal.as_ref()) => Error::Unfit(text(error)),
        _ if has_sqlite_code(&error, &SQLITE_ROW_ERRORS) => Error::Unfit(text(error)),
        _ if is_rejection(&error) => Error::Refused(text(error)),
        sqlx::Error::Encode(_) | sqlx::Error::Decode(_) | sqlx::Error::ColumnDecode { .. } => {
            Error::Refused(text(error))
        }
        _ => Error::Silent(text(error)),
    }
}

/// Describes a failed attempt to connect, with the setting and the remedy.
pub(super) fn not_connected(error: sqlx::Error, dialect: Dialect) -> Error {
    if dialect == Dialect::Sqlite {
        return Error::Down(text(error));
    }
    let remedy = match &error {
        _ if has_code(&error, &["3D000"], &[1049]) => "create the database, or name one that exists",
        _ if has_code(&error, &["28000", "28P01"], &[1044]) => "check the user, the password and the TLS options",
        sqlx::Error::Io(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
            "make the files that it names readable for the node"
        }
        sqlx::Error::Configuration(_) | sqlx::Error::Tls(_) => {
            "check the TLS options; a client certificate needs sslcert and an unencrypted sslkey, both as PEM"
        }
        _ => "check that the server at this address accepts connections",
    };
    let reason = text(error);
    // For users who cannot replace the server's certificate.
    let way_out = if reason.contains("CaUsedAsEndEntity") {
        "; or, to encrypt without verifying the server, set sslmode=require and use no CA file"
    } else if reason.contains("UnsupportedCertVersion") {
        "; or, to connect without encryption, set sslmode=disable"
    } else {
        ""
    };
    Error::Down(format!("{reason} (DATABASE_URL: {}{way_out})", tls_remedy(&reason).unwrap_or(remedy)))
}

/// Returns the database's own message, without sqlx's prefix.
pub(super) fn text(error: sqlx::Error) -> String {
    match error {
        sqlx::Error::Database(refusal) => refusal.message().to_owned(),
        sqlx::Error::Io(error) => error.to_string(),
        sqlx::Error::Configuration(error) | sqlx::Error::AnyDriverError(error) => error.to_string(),
        error => error.to_string(),
    }
}

/// Returns whether the statement was rolled back because of a deadlock or serialization failure.
pub(super) fn is_conflict(error: &sqlx::Error) -> bool {
    has_code(error, &["40001", "40P01"], &[])
}

/// Returns whether the statement was rolled back because it waited too long for a lock.
pub(super) fn is_lock_timeout(error: &sqlx::Error) -> bool {
    has_code(error, &["55P03"], &[1205])
}

/// Returns whether the database itself has refused the statement, so that the connection still works.
pub(super) fn is_rejection(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some() || of_sqlite(error).is_some()
}

/// Returns whether an error of SQLite means that its file is damaged.
pub(super) fn is_corruption(error: &sqlx::Error) -> bool {
    has_sqlite_code(error, &SQLITE_CORRUPTION) || matches!(error, sqlx::Error::Decode(_))
}

pub(super) fn is_missing_table(error: &sqlx::Error) -> bool {
    // SQLite has no error code for this.
    has_code(error, &["42P01", "42S02"], &[])
        || of_sqlite(error).is_some_and(|error| error.to_string().starts_with("no such table"))
}

fn of_sqlite(error: &sqlx::Error) -> Option<&rusqlite::Error> {
    if let sqlx::Error::AnyDriverError(error) = error { error.downcast_ref() } else { None }
}

fn has_sqlite_code(error: &sqlx::Error, codes: &[ErrorCode]) -> bool {
    of_sqlite(error).and_then(rusqlite::Error::sqlite_error_code).is_some_and(|code| codes.contains(&code))
}

/// Returns whether the user lacks a privilege for the statement, or the server does not implement it.
pub(super) fn is_denied(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(|refusal| refusal.code());
    code.is_some_and(|code| code.starts_with("42") || code.starts_with("0A"))
}

pub(super) fn has_code(error: &sqlx::Error, sqlstates: &[&str], mysql_numbers: &[u16]) -> bool {
    error.as_database_error().is_some_and(|refusal| {
        refusal.code().is_some_and(|code| sqlstates.contains(&&*code))
            || refusal.try_downcast_ref::<MySqlDatabaseError>().is_some_and(|own| mysql_numbers.contains(&own.number()))
    })
}

/// Returns whether an SQLSTATE means that the server is shutting down or closing the connection.
fn is_end_of_connection(code: Option<&str>) -> bool {
    code.is_some_and(|code| code.starts_with("08") || code.starts_with("57P"))
}

/// Returns whether the error is caused by particular rows of the statement, so that other rows would be accepted. An
/// unknown error counts as a row error, which makes the caller retry the rows separately.
fn is_row_error(refusal: &dyn DatabaseError) -> bool {
    let code = refusal.code().unwrap_or_default();
    let number = refusal.try_downcast_ref::<MySqlDatabaseError>().map_or(0, MySqlDatabaseError::number);
    !GLOBAL_SQLSTATES.iter().any(|class| code.starts_with(class)) && !GLOBAL_MYSQL_ERRORS.contains(&number)
}
