//! The rows that a statement returns, from a server or from SQLite.

use sqlx::{Row as _, any::AnyRow};

/// One row of a result.
pub(super) enum Record {
    Server(AnyRow),
    Sqlite(Vec<Cell>),
}

/// A value from SQLite. In a damaged file, any column can have any type, and text need not be UTF-8.
pub(super) enum Cell {
    Number(i64),
    Text(Vec<u8>),
    Bytes(Vec<u8>),
    Other,
}

/// A type that a column can have.
pub(super) trait Column<'r>: sqlx::Decode<'r, sqlx::Any> + sqlx::Type<sqlx::Any> {
    fn of(cell: &'r Cell) -> Option<Self>;
}

impl Record {
    /// Returns a column, if it has this type.
    pub(super) fn get<'r, T: Column<'r>>(&'r self, at: usize) -> sqlx::Result<T> {
        match self {
            Self::Server(row) => row.try_get(at),
            Self::Sqlite(cells) => {
                let invalid = || sqlx::Error::Decode(format!("column {at} has a value of another type").into());
                cells.get(at).and_then(T::of).ok_or_else(invalid)
            }
        }
    }
}

impl Column<'_> for i64 {
    fn of(cell: &Cell) -> Option<Self> {
        if let Cell::Number(number) = cell { Some(*number) } else { None }
    }
}

impl<'r> Column<'r> for &'r str {
    fn of(cell: &'r Cell) -> Option<Self> {
        if let Cell::Text(text) = cell { str::from_utf8(text).ok() } else { None }
    }
}

impl<'r> Column<'r> for &'r [u8] {
    fn of(cell: &'r Cell) -> Option<Self> {
        if let Cell::Bytes(bytes) = cell { Some(bytes) } else { None }
    }
}
