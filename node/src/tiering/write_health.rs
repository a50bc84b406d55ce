//! Tracks whether a backend that responds also takes writes.
//!
//! A health check normally stores nothing, so it does not find a full disk. After a real write has failed, the checks
//! therefore store and delete a row of the same size until that works. The result is only reported; no request is
//! rejected because of it.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use ringhold_backends::{Driver, Error, Put, Row, RowKey, Stamp};
use ringhold_model::{ClusterId, Epoch, Version};
use ringhold_rpc::Deadline;
use xxhash_rust::xxh3::xxh3_64;

/// How long a refusal is reported even if other writes succeed, as they do if only one of several servers is full.
const REFUSAL_HOLD: Duration = Duration::from_secs(4);
/// The folder of the probe row, which no namespace can have.
pub(super) const PROBE_FOLDER: &str = "@health";
/// Maximum size of the probe row, and its TTL in case it cannot be deleted.
const PROBE_BYTES_MAX: usize = 64 << 10;
const PROBE_TTL: Duration = Duration::from_secs(6);

#[derive(Debug, Default)]
pub(super) struct WriteHealth(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    reason: Option<String>,
    /// The size of the row to probe with, if no write has succeeded since the last one that failed.
    probe_bytes: Option<usize>,
    refused_at: Option<Instant>,
}

impl WriteHealth {
    /// Returns why writes fail, or `None` if they work.
    pub(super) fn reason(&self) -> Option<String> {
        self.0.lock().reason.clone()
    }

    /// Records the outcome of a real write.
    pub(super) fn record(&self, rows: &[Row], puts: &Result<Vec<Put>, Error>) {
        let mut state = self.0.lock();
        match puts {
            Err(error) => rows.iter().take(1).for_each(|row| state.failed(row, error)),
            Ok(puts) => rows.iter().zip(puts).for_each(|(row, put)| match put {
                Put::Stored => state.probe_bytes = None,
                Put::Outdated => {}
                Put::Refused(error) => state.failed(row, error),
            }),
        }
    }

    /// Checks whether writes work. It bypasses the circuit breaker, so that its failures do not block reads.
    pub(super) async fn check(&self, driver: &dyn Driver, deadline: Deadline) {
        let probe_bytes = self.0.lock().probe_bytes;
        let checks = async {
            driver.check_writes().await?;
            match probe_bytes {
                Some(bytes) => probe(driver, bytes).await,
                None => Ok(()),
            }
        };
        let checked = tokio::time::timeout(deadline.remaining(), checks).await;
        let mut state = self.0.lock();
        match checked {
            Err(_) => state.reason = Some("a test write timed out; it may be locked or overloaded".into()),
            Ok(Err(error)) => state.reason = Some(error.to_string()),
            Ok(Ok(())) if state.refused_at.is_some_and(|at| at.elapsed() < REFUSAL_HOLD) => {}
            // A write that failed during this check is looked into by the next one.
            Ok(Ok(())) => {
                *state = State { probe_bytes: state.probe_bytes.filter(|_| probe_bytes.is_none()), ..State::default() }
            }
        }
    }
}

impl State {
    fn failed(&mut self, row: &Row, error: &Error) {
        let probe_bytes = Some(row.body.len());
        match error {
            Error::Refused(reason) => {
                *self = Self { reason: Some(reason.clone()), probe_bytes, refused_at: Some(Instant::now()) };
            }
            // These may concern only this row or this call. The probe decides whether they are reported.
            Error::Unfit(_) | Error::Silent(_) => self.probe_bytes = self.probe_bytes.or(Some(0)),
            Error::Down(_) | Error::TooLarge { .. } | Error::Unreadable(_) | Error::Unlistable => {}
        }
    }
}

/// Stores a row of about `bytes` bytes outside all namespaces, and deletes it again.
pub(super) async fn probe(driver: &dyn Driver, bytes: usize) -> Result<(), Error> {
    let key = RowKey { namespace: PROBE_FOLDER.into(), key: "probe".into() };
    let stamp = Stamp { cluster: ClusterId(0), number: Version { epoch: Epoch(0), seq: 0 } };
    let mut row = Row::tombstone(key.clone(), stamp, PROBE_TTL);
    // The padding must not be compressible, or it would need no room.
    let padding =
        (row.body.len()..bytes.min(PROBE_BYTES_MAX)).step_by(8).flat_map(|at| xxh3_64(&at.to_le_bytes()).to_le_bytes());
    row.body = row.body.iter().copied().chain(padding).collect();
    if let Some(Put::Refused(error)) = driver.put(&[row]).await?.pop() {
        return Err(error);
    }
    driver.delete(&[(key, stamp)]).await?.into_iter().try_for_each(|deleted| deleted.map(drop))
}
