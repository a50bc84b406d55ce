//! What an error of a database means.

use sqlx::{error::DatabaseError, mysql::MySqlDatabaseError};

use super::dialect::Dialect;
use crate::error::Error;

/// Beginnings of SQLSTATE: no statement of this kind would do now. The user may not, the tables are not there, the disk is full, the server
/// is a replica.
const OF_ALL: [&str; 12] = ["0A", "25", "28", "3D", "3F", "40", "42", "53", "55", "57", "58", "70"];
/// The same of MySQL and MariaDB, where SQLSTATE does not tell: no room on the disk (1021, 1114), an error of the disk (1030), too long a
/// wait for others (1205), read-only (1290, 1836).
const OF_ALL_IN_MYSQL: [u16; 6] = [1021, 1030, 1114, 1205, 1290, 1836];
/// SQLITE_TOOBIG, SQLITE_CONSTRAINT and SQLITE_MISMATCH: all others are of the file.
const OF_ROWS_IN_SQLITE: [u32; 3] = [18, 19, 20];

pub(super) fn failed(error: sqlx::Error, dialect: Dialect) -> Error {
    match &error {
        sqlx::Error::Database(refusal) if is_end_of_connection(refusal.code().as_deref()) => Error::Silent(text(error)),
        sqlx::Error::Database(refusal) if is_of_rows(refusal.as_ref(), dialect) => Error::Unfit(text(error)),
        sqlx::Error::Database(_)
        | sqlx::Error::Encode(_)
        | sqlx::Error::Decode(_)
        | sqlx::Error::ColumnDecode { .. } => Error::Refused(text(error)),
        _ => Error::Silent(text(error)),
    }
}

/// What the database says, without what sqlx puts around it.
pub(super) fn text(error: sqlx::Error) -> String {
    match error {
        sqlx::Error::Database(refusal) => refusal.message().to_owned(),
        sqlx::Error::Io(error) => error.to_string(),
        sqlx::Error::Configuration(error) => error.to_string(),
        error => error.to_string(),
    }
}

/// SQLSTATE: of statements that waited for each other one was rolled back whole.
pub(super) fn was_broken_off(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(|refusal| refusal.code());
    matches!(code.as_deref(), Some("40001" | "40P01"))
}

/// SQLSTATE: the server ends, or ends the connection.
fn is_end_of_connection(code: Option<&str>) -> bool {
    code.is_some_and(|code| code.starts_with("08") || code.starts_with("57P"))
}

/// Whether others than the rows of the statement would be taken. What is not known counts as that: then each row is tried alone.
fn is_of_rows(refusal: &dyn DatabaseError, dialect: Dialect) -> bool {
    let code = refusal.code().unwrap_or_default();
    if dialect == Dialect::Sqlite {
        return code.parse().is_ok_and(|code: u32| OF_ROWS_IN_SQLITE.contains(&(code & 0xff)));
    }
    let number = refusal.try_downcast_ref::<MySqlDatabaseError>().map_or(0, MySqlDatabaseError::number);
    !OF_ALL.iter().any(|class| code.starts_with(class)) && !OF_ALL_IN_MYSQL.contains(&number)
}
