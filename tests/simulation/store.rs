//! A backend whose rows survive the crashes of the nodes, and which can be sick.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_node::backend::{CallFuture, DiskSpace, Driver, Error, Put, Row, RowKey, RowPage, ScanPage, Stamp};

use crate::determinism::now_ms;

/// The longest delay of a store that is not slow.
pub(crate) const USUAL_DELAY_MS: u64 = 15;

/// The rows, each with the simulated time at which it expires.
type Rows = BTreeMap<RowKey, (Row, u64)>;

/// A node's disk or a shared server. All clones have the same rows.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    rows: Arc<Mutex<Rows>>,
    health: Arc<Mutex<Health>>,
    is_shared: bool,
    /// The longest delay before a call takes effect, and again before its response.
    delay_ms: u64,
}

/// The ways in which a store half works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sickness {
    /// No call ends.
    Stalls,
    /// Every call fails.
    Fails,
    /// There is no room for new rows.
    IsFull,
    /// One bit of every item's value flips, once.
    DamagesRows,
    /// All rows vanish, once.
    LosesRows,
}

#[derive(Debug, Default)]
struct Health {
    sickness: Option<Sickness>,
    setbacks: u64,
}

impl Store {
    pub(crate) fn on_disk(delay_ms: u64) -> Self {
        Self { rows: Arc::default(), health: Arc::default(), is_shared: false, delay_ms }
    }

    pub(crate) fn shared() -> Self {
        Self { is_shared: true, ..Self::on_disk(USUAL_DELAY_MS) }
    }

    /// Returns the driver for a new process, which knows nothing of earlier setbacks.
    pub(crate) fn open(&self) -> Self {
        self.health.lock().setbacks = 0;
        self.clone()
    }

    pub(crate) fn fall_sick(&self, sickness: Sickness) {
        let (mut rows, mut health) = (self.rows.lock(), self.health.lock());
        health.sickness = Some(sickness);
        if sickness == Sickness::LosesRows {
            rows.clear();
            health.setbacks += 1;
        }
        let items = rows.values_mut().filter(|(row, _)| !row.key.namespace.is_empty());
        for (row, _) in items.filter(|_| sickness == Sickness::DamagesRows) {
            // The value is the row's last field.
            let mut body = row.body.to_vec();
            body[row.body.len() - 2] ^= 1;
            row.body = body.into();
        }
    }

    /// Ends the sickness. Damage that no read has found by now is reported, so that it is repaired before the next fault.
    pub(crate) fn recover(&self) {
        let mut health = self.health.lock();
        health.setbacks += u64::from(health.sickness.take() == Some(Sickness::DamagesRows));
    }

    fn is(&self, sickness: Sickness) -> bool {
        self.health.lock().sickness == Some(sickness)
    }

    /// Runs `call` between two random delays, so that a crash can come before its effect, or between that and its response.
    fn call<'a, T: Send>(&'a self, call: impl FnOnce(&mut Rows) -> T + Send + 'a) -> CallFuture<'a, T> {
        let delay = move || tokio::time::sleep(Duration::from_millis(rand::random_range(1..self.delay_ms)));
        Box::pin(async move {
            delay().await;
            while self.is(Sickness::Stalls) {
                delay().await;
            }
            if self.is(Sickness::Fails) {
                return Err(Error::Down("input/output error".to_owned()));
            }
            self.rows.lock().retain(|_, (_, expires_ms)| now_ms() < *expires_ms);
            let result = call(&mut self.rows.lock());
            delay().await;
            Ok(result)
        })
    }
}

fn has_newer(rows: &Rows, key: &RowKey, stamp: Stamp) -> bool {
    rows.get(key).is_some_and(|(there, _)| stamp.is_older_than(there.stamp))
}

impl Driver for Store {
    fn is_shared(&self) -> bool {
        self.is_shared
    }

    fn get<'a>(&'a self, keys: &'a [RowKey]) -> CallFuture<'a, Vec<Option<Bytes>>> {
        self.call(|rows| keys.iter().map(|key| Some(rows.get(key)?.0.body.clone())).collect())
    }

    fn put<'a>(&'a self, new: &'a [Row]) -> CallFuture<'a, Vec<Put>> {
        self.call(|rows| {
            let put = |row: &Row| {
                if has_newer(rows, &row.key, row.stamp) {
                    return Put::Outdated;
                }
                rows.insert(row.key.clone(), (row.clone(), row.ttl_ms.map_or(u64::MAX, |ttl_ms| now_ms() + ttl_ms)));
                Put::Stored
            };
            new.iter().map(put).collect()
        })
    }

    fn delete<'a>(&'a self, old: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.call(|rows| {
            old.iter().map(|(key, stamp)| Ok(!has_newer(rows, key, *stamp) && rows.remove(key).is_some())).collect()
        })
    }

    fn scan<'a>(&'a self, folder: &'a str, after: Option<&'a str>, rows_max: usize) -> CallFuture<'a, ScanPage> {
        self.call(move |rows| {
            let found =
                rows.iter().filter(|(key, _)| &*key.namespace == folder && Some(&*key.key) > after).take(rows_max);
            let rows: Vec<_> = found.map(|(key, (row, _))| (key.key.clone(), row.stamp)).collect();
            ScanPage { next: rows.get(rows_max - 1).map(|(key, _)| key.to_string()), rows }
        })
    }

    fn delete_unchanged<'a>(&'a self, old: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.call(|rows| {
            let delete = |(key, stamp): &(RowKey, Stamp)| {
                Ok(rows.get(key).is_some_and(|(there, _)| there.stamp == *stamp) && rows.remove(key).is_some())
            };
            old.iter().map(delete).collect()
        })
    }

    /// Returns a single page, because a run has few keys.
    fn scan_all<'a>(&'a self, _: Option<&'a str>, _: usize) -> CallFuture<'a, RowPage> {
        self.call(|rows| RowPage {
            rows: rows.iter().map(|(key, (row, _))| (key.clone(), row.stamp)).collect(),
            next: None,
        })
    }

    fn space(&self) -> CallFuture<'_, Option<DiskSpace>> {
        Box::pin(async { Ok(self.is(Sickness::IsFull).then(|| DiskSpace::with_free_bytes(0))) })
    }

    fn setbacks(&self) -> u64 {
        self.health.lock().setbacks
    }

    fn check(&self) -> CallFuture<'_, ()> {
        self.call(|_| ())
    }
}
