//! Dead letters: write-behind items that a backend has rejected. They stay in memory and in the journals, and do not
//! block other items.
//!
//! An item that is too large is retried only on request. Other items are retried with exponential backoff, because a
//! full backend may accept them later. A new write of the key starts afresh. The list is not replicated, so a new
//! primary discovers the rejections again.

use std::{
    collections::{BTreeMap, HashMap},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use ringhold_backends::Error;
use ringhold_engine::{Engine, RecordLocation, Unwritten};
use ringhold_model::{NamespaceId, Version, config::Backend, wire::DeadLetter};

/// Backoff after the first rejection. It doubles with each further attempt.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The write-behind items that a backend has rejected, by record location and key. The map needs no size limit, because
/// each entry is an unflushed record, and their number is limited.
#[derive(Debug, Default)]
pub(crate) struct DeadLetters(Mutex<BTreeMap<(RecordLocation, Box<str>), Rejection>>);

#[derive(Clone, Debug)]
struct Rejection {
    row: Version,
    bytes: u64,
    reason: String,
    attempts: u32,
    /// Time of the first rejection, in milliseconds since the Unix epoch.
    since_ms: u64,
    /// Time of the next retry. `None` if the item is retried only on request.
    next: Option<Instant>,
}

impl DeadLetters {
    /// Returns whether a record should be flushed now: it is not a dead letter, or its retry is due.
    pub(super) fn is_due(&self, record: &Unwritten) -> bool {
        let letters = self.0.lock();
        if letters.is_empty() {
            return true;
        }
        let known = letters.get(&(record.location, record.block.key().into()));
        known.is_none_or(|letter| letter.row != record.row || letter.next.is_some_and(|next| next <= Instant::now()))
    }

    /// Records a rejection and schedules the retry. Returns true if this is the first rejection of this write.
    pub(super) fn add(&self, record: &Unwritten, error: &Error, wall_ms: u64) -> bool {
        let mut letters = self.0.lock();
        let name = (record.location, record.block.key().into());
        let known = letters.get(&name).filter(|letter| letter.row == record.row);
        let (attempts, since_ms) = known.map_or((1, wall_ms), |letter| (letter.attempts + 1, letter.since_ms));
        let pause = PAUSE_MIN.saturating_mul(1 << (attempts - 1).min(6)).min(PAUSE_MAX);
        let next = (!matches!(error, Error::TooLarge { .. })).then(|| Instant::now() + pause);
        let (row, bytes, reason) = (record.row, record.block.value().len() as u64, error.to_string());
        letters.insert(name, Rejection { row, bytes, reason, attempts, since_ms, next });
        attempts == 1
    }

    pub(super) fn remove(&self, record: &Unwritten) {
        let mut letters = self.0.lock();
        if !letters.is_empty() {
            letters.remove(&(record.location, record.block.key().into()));
        }
    }

    pub(crate) fn counts(&self, engine: &Engine) -> HashMap<Backend, u64> {
        let mut counts = HashMap::new();
        for (location, _) in self.current(engine).keys() {
            *counts.entry(location.backend).or_default() += 1;
        }
        counts
    }

    pub(crate) fn list(&self, engine: &Engine, namespace: NamespaceId, max: usize) -> Vec<DeadLetter> {
        let current = self.current(engine);
        let letters = current.into_iter().filter(|((location, _), _)| location.namespace == namespace);
        let letter = |((location, key), letter): ((RecordLocation, Box<str>), Rejection)| DeadLetter {
            backend: location.backend,
            key: key.into(),
            bytes: letter.bytes,
            reason: letter.reason,
            attempts: letter.attempts,
            since_ms: letter.since_ms,
            is_given_up: letter.next.is_none(),
        };
        letters.take(max).map(letter).collect()
    }

    /// Schedules an immediate retry of a namespace's dead letters, or only that of `key`. Returns how many were
    /// scheduled.
    pub(crate) fn replay(&self, engine: &Engine, namespace: NamespaceId, key: Option<&str>) -> u64 {
        drop(self.current(engine));
        let mut count = 0;
        for ((location, name), letter) in self.0.lock().iter_mut() {
            if location.namespace == namespace && key.is_none_or(|key| key == &**name) {
                letter.next = Some(Instant::now());
                count += 1;
            }
        }
        count
    }

    /// Returns the locations and keys of a namespace's dead letters, or only that of `key`.
    pub(super) fn names(
        &self,
        engine: &Engine,
        namespace: NamespaceId,
        key: Option<&str>,
    ) -> Vec<(RecordLocation, Box<str>)> {
        let is_meant = |(location, name): &(RecordLocation, Box<str>)| {
            location.namespace == namespace && key.is_none_or(|key| key == &**name)
        };
        self.current(engine).into_keys().filter(is_meant).collect()
    }

    /// Returns the dead letters (rejected write-behind items) that are still unflushed and whose primary is still this
    /// node. Removes all others from the list.
    fn current(&self, engine: &Engine) -> BTreeMap<(RecordLocation, Box<str>), Rejection> {
        let letters = self.0.lock().clone();
        let is_current = |(name, letter): (&(RecordLocation, Box<str>), &Rejection)| {
            engine.leads(name.0) && engine.names_journal_row(name.0, &name.1, letter.row)
        };
        let (current, gone): (BTreeMap<_, _>, BTreeMap<_, _>) =
            letters.into_iter().partition(|(name, letter)| is_current((name, letter)));
        if !gone.is_empty() {
            self.0.lock().retain(|name, letter| gone.get(name).is_none_or(|gone| gone.row != letter.row));
        }
        current
    }
}
