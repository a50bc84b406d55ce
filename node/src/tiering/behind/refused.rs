//! Items that a backend refused: they stay in memory and in the journals, are left out of what is written, and hold up no others.
//!
//! One that is too large is left alone until somebody asks for another attempt. Others, which a backend without room may take later, are
//! tried again after pauses that grow. One that is written again is another one. A node that takes a range over finds out by itself.

use std::{
    collections::{BTreeMap, HashMap},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use ringhold_backends::Error;
use ringhold_engine::{Engine, RecordLocation, Unwritten};
use ringhold_model::{NamespaceId, Version, config::Backend, wire::DeadLetter};

/// Pause after the first refusal; it doubles.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// See the module. There are never more than dirty records.
#[derive(Debug, Default)]
pub(crate) struct Refused(Mutex<BTreeMap<(RecordLocation, Box<str>), Letter>>);

#[derive(Clone, Debug)]
struct Letter {
    row: Version,
    bytes: u64,
    reason: String,
    attempts: u32,
    /// Wall clock of the first refusal, milliseconds since 1970.
    since_ms: u64,
    /// `None`: not before somebody asks for it.
    next: Option<Instant>,
}

impl Refused {
    /// Whether a record is to be given to the backend now.
    pub(super) fn may_go(&self, record: &Unwritten) -> bool {
        let letters = self.0.lock();
        if letters.is_empty() {
            return true;
        }
        let known = letters.get(&(record.location, record.block.key().into()));
        known.is_none_or(|letter| letter.row != record.row || letter.next.is_some_and(|next| next <= Instant::now()))
    }

    /// True: it was not known.
    pub(super) fn add(&self, record: &Unwritten, error: &Error, wall_ms: u64) -> bool {
        let mut letters = self.0.lock();
        let name = (record.location, record.block.key().into());
        let known = letters.get(&name).filter(|letter| letter.row == record.row);
        let (attempts, since_ms) = known.map_or((1, wall_ms), |letter| (letter.attempts + 1, letter.since_ms));
        let pause = PAUSE_MIN.saturating_mul(1 << (attempts - 1).min(6)).min(PAUSE_MAX);
        let next = (!matches!(error, Error::TooLarge { .. })).then(|| Instant::now() + pause);
        let (row, bytes, reason) = (record.row, record.block.value().len() as u64, error.to_string());
        letters.insert(name, Letter { row, bytes, reason, attempts, since_ms, next });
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
        let letter = |((location, key), letter): ((RecordLocation, Box<str>), Letter)| DeadLetter {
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

    /// Has those of a namespace, or only that of `key`, tried again at once. Says how many.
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

    /// Their records, of a namespace or only that of `key`.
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

    /// Those whose records still wait, and are led by this node; the others are forgotten.
    fn current(&self, engine: &Engine) -> BTreeMap<(RecordLocation, Box<str>), Letter> {
        let letters = self.0.lock().clone();
        let is_current = |(name, letter): (&(RecordLocation, Box<str>), &Letter)| {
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
