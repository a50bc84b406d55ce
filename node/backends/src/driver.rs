//! One way to keep rows.

use std::{fmt, pin::Pin};

use bytes::Bytes;

use super::{
    error::Error,
    row::{Row, RowKey, Stamp},
};

/// What a driver's call gives.
pub type Reply<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// What became of one row of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Put {
    /// It is kept.
    Stored,
    /// A newer row of its key is there and stays.
    Outdated,
    /// The backend refused this one; its key is as it was.
    Refused(Error),
}

impl Put {
    /// What became of each. Where all were lost with the backend, that is the matter, and not the rows.
    pub(super) fn each(results: Vec<Result<Self, Error>>) -> Result<Vec<Self>, Error> {
        Ok(each(results)?.into_iter().map(|result| result.unwrap_or_else(Self::Refused)).collect())
    }
}

/// The results of a batch. Where all were lost with the backend, that is the matter, and not the rows.
pub(super) fn each<T>(results: Vec<Result<T, Error>>) -> Result<Vec<Result<T, Error>>, Error> {
    let errors = || results.iter().filter_map(|result| result.as_ref().err());
    // One that did not answer may have done it.
    let worst = errors().max_by_key(|error| matches!(error, Error::Silent(_)));
    match worst {
        Some(error) if errors().filter(|error| error.is_outage()).count() == results.len() => Err(error.clone()),
        _ => Ok(results),
    }
}

/// Some rows of a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScanPage {
    /// Key and stamp of each. A key may come more than once while others write.
    pub rows: Vec<(Box<str>, Stamp)>,
    /// What to ask with for the next page; `None`: these were the last.
    pub next: Option<String>,
}

/// Keeps rows. One implementation a file, one suite of tests for all of them.
///
/// Calls know no deadline: whoever calls gives up, and what was sent may then still be done. So every call may be repeated.
pub trait Driver: fmt::Debug + Send + Sync {
    /// True when all nodes reach the same rows. Else each node has its own, which are lost with it.
    fn is_shared(&self) -> bool {
        true
    }

    /// The bodies of rows; `None`: there is none, its time is over, or it is damaged.
    fn get<'a>(&'a self, keys: &'a [RowKey]) -> Reply<'a, Vec<Option<Bytes>>>;

    /// The same, where one that is lost keeps nobody from the others.
    fn get_each<'a>(&'a self, keys: &'a [RowKey]) -> Reply<'a, Vec<Result<Option<Bytes>, Error>>> {
        Box::pin(async move { Ok(self.get(keys).await?.into_iter().map(Ok).collect()) })
    }

    /// Keeps rows, each unless a newer one of its key is there. Keys are distinct. One result a row.
    fn put<'a>(&'a self, rows: &'a [Row]) -> Reply<'a, Vec<Put>>;

    /// Removes the rows that are not newer than the stamp given for their key. One result a row; true: it was removed.
    fn delete<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> Reply<'a, Vec<Result<bool, Error>>>;

    /// About `rows_max` rows of a namespace. Rows that stay through a whole scan come at least once.
    ///
    /// # Errors
    /// [`Error::Unlistable`] where the server cannot tell its keys.
    fn scan<'a>(&'a self, namespace: &'a str, after: Option<&'a str>, rows_max: usize) -> Reply<'a, ScanPage>;

    /// Whether it works.
    fn check(&self) -> Reply<'_, ()>;

    /// What is wrong with some of its servers, while others work.
    fn trouble(&self) -> Option<String> {
        None
    }

    /// Rows that were found damaged and set aside.
    fn damaged(&self) -> u64 {
        0
    }
}
