//! Transactions without holds, below [`ATOMIC_COMMITS`](ringhold_model::FeatureLevel::ATOMIC_COMMITS): each key gets one write, on the condition that it still has the version that the
//! commands have read.
//!
//! After a conflict the commands run again, although some keys may already be written. For those keys the buffer keeps
//! the state from before the transaction. The commands therefore compute the same writes for them, and these writes are
//! not sent again.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Weak},
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use ringhold_model::{
    Version,
    fail_point::FailPoint,
    wire::{Action, Condition, Conflict, Fault, Pick},
};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use super::{
    Abort, KeyIndex, Transaction,
    buffer::Fetch,
    holds::{failure_of, version_of},
    send::{Op, action_bytes, chunk_length},
    write::Write,
};
use crate::cache::{Applied, Failure, OwnedOutcome, Reason, WhenHeld};

/// Per-key locks that make a worker's transactions retry one at a time after a conflict, instead of all at once.
#[derive(Debug, Default)]
pub(in crate::cache) struct KeyLocks(Mutex<HashMap<u64, Weak<AsyncMutex<()>>>>);

/// The state of a transaction without holds, over all its attempts.
#[derive(Debug, Default)]
pub(super) struct Conditional {
    /// The writes that were applied, with the version that each left.
    written: HashMap<KeyIndex, (Write, Option<Version>)>,
    pub(super) are_watched_checked: bool,
    /// The key of the last conflict.
    contended: Option<KeyIndex>,
    lock: Option<OwnedMutexGuard<()>>,
}

impl Conditional {
    pub(super) fn has_written(&self) -> bool {
        !self.written.is_empty()
    }

    fn is_written(&self, key: KeyIndex) -> bool {
        self.written.contains_key(&key)
    }
}

/// Returns the condition that a key still has this version, or is still missing.
pub(super) fn as_seen(version: Option<Version>) -> Option<Condition> {
    let condition = version.map_or(Condition::Absent, |version| Condition::OneOf(vec![version]));
    (!FailPoint::OverwriteUnseen.is_set()).then_some(condition)
}

/// Returns the failure of a transaction that times out because other clients keep changing a key.
pub(super) fn contention() -> Failure {
    Failure::not_applied(Reason::Contended)
}

impl Transaction<'_> {
    /// Returns whether later attempts must reuse the state in which this key was first read. This applies to keys that
    /// are already written. Once any key is written it also applies to watched keys, because it is then too late to
    /// abort for a changed watch.
    pub(super) fn is_pinned(&self, key: KeyIndex) -> bool {
        self.conditional.is_written(key)
            || (self.conditional.has_written() && self.watched.iter().any(|(watched, _)| *watched == key))
    }

    pub(super) fn abort_of(failure: Failure) -> Abort {
        match failure.reason {
            Reason::Refused(Fault::UnknownNamespace) => Abort::Retry(failure),
            _ => Abort::Failed(failure),
        }
    }

    /// Fetches keys without holds, in as many round trips as needed.
    pub(super) async fn fetch_directly(&mut self, fetches: &[Fetch]) -> Result<Vec<OwnedOutcome>, Abort> {
        let ops: Vec<Op<'_>> =
            fetches.iter().flat_map(|fetch| fetch.actions().map(|action| (fetch.key, action))).collect();
        let mut outcomes = self.send_in_chunks(&ops).await;
        for outcome in &mut outcomes {
            if let OwnedOutcome::Failed(failure) = outcome {
                failure.applied = Applied::No;
            }
        }
        Ok(outcomes)
    }

    async fn send_in_chunks(&mut self, ops: &[Op<'_>]) -> Vec<OwnedOutcome> {
        let mut outcomes: Vec<OwnedOutcome> = Vec::with_capacity(ops.len());
        while outcomes.len() < ops.len() {
            let rest = &ops[outcomes.len()..];
            if outcomes.last().is_some_and(|last| !matches!(last, OwnedOutcome::Failed(_))) {
                self.extend_deadline();
            }
            let chunk = &rest[..chunk_length(rest, |(_, action)| action_bytes(action))];
            outcomes.append(&mut self.send(chunk, WhenHeld::Wait, self.terms.deadline).await);
        }
        outcomes
    }

    /// Checks the versions of the watched keys before anything is written. A watched key that is also written is
    /// checked again by its write's condition.
    pub(super) async fn check_watched(&mut self) -> Result<(), Abort> {
        if !self.conditional.are_watched_checked {
            let ops: Vec<Op<'_>> = self.watched.iter().map(|(key, _)| (*key, Action::Pick(Pick::Nothing))).collect();
            for (outcome, (_, seen)) in self.send_in_chunks(&ops).await.into_iter().zip(&self.watched) {
                match outcome {
                    OwnedOutcome::Failed(failure) => return Err(Self::abort_of(Failure::not_applied(failure.reason))),
                    outcome if version_of(&outcome) != *seen => return Err(Abort::WatchLost),
                    _ => {}
                }
            }
            self.conditional.are_watched_checked = true;
        }
        Ok(())
    }

    /// Sends the buffered writes in commit waves (groups of writes that are sent together), so that the destination of
    /// a `RENAME` or similar command is written before its source. Within each wave, the watched keys are written
    /// first.
    pub(super) fn commit_conditionally(&mut self) -> BoxFuture<'_, Result<(), Abort>> {
        Box::pin(async move {
            self.check_watched().await?;
            // A watched key may have changed between `check_watched` and the moment at which a command read it.
            let has_changed = |(key, seen): &(KeyIndex, _)| self.buffer.base(*key).is_some_and(|base| base != *seen);
            if !self.conditional.has_written() && self.watched.iter().any(has_changed) {
                return Err(Abort::WatchLost);
            }
            let mut writes: BTreeMap<KeyIndex, Write> = self.buffer.writes().into_iter().collect();
            for (key, _) in self.conditional.written.iter().filter(|(key, _)| self.buffer.base(**key) == Some(None)) {
                // An earlier attempt created this key, but the current attempt does not write it, so remove it again.
                writes.entry(*key).or_insert(Write::Remove);
            }
            if self.conditional.written.keys().any(|key| !writes.contains_key(key)) {
                return Err(Abort::Failed(contention()));
            }
            let watched: HashMap<KeyIndex, Option<Version>> = self.watched.iter().copied().collect();
            let mut waves = BTreeMap::<(u8, bool), Vec<(KeyIndex, Write)>>::new();
            for (key, write) in writes {
                match self.conditional.written.get(&key) {
                    Some((earlier, _)) if *earlier == write => {}
                    _ => waves
                        .entry((self.keys.get(key).wave, !watched.contains_key(&key)))
                        .or_default()
                        .push((key, write)),
                }
            }
            for wave in waves.into_values() {
                self.create_namespaces(&wave).await?;
                self.write_wave(wave, &watched).await?;
            }
            Ok(())
        })
    }

    async fn create_namespaces(&mut self, writes: &[(KeyIndex, Write)]) -> Result<(), Abort> {
        for (key, _) in writes.iter().filter(|(_, write)| matches!(write, Write::Put { .. })) {
            let at = self.keys.get(*key).namespace;
            let namespace = &mut self.keys.namespaces[at];
            if namespace.id.is_none() {
                namespace.id =
                    Some(self.cache.make_namespace(&namespace.name, self.terms.deadline).await.map_err(Abort::Failed)?);
            }
        }
        Ok(())
    }

    async fn write_wave(
        &mut self,
        wave: Vec<(KeyIndex, Write)>,
        watched: &HashMap<KeyIndex, Option<Version>>,
    ) -> Result<(), Abort> {
        let outcomes = {
            let tags: Vec<_> = wave.iter().map(|(_, write)| write.tags()).collect();
            let op = |((key, write), tags)| -> Op<'_> {
                let own = self.conditional.written.get(key).map(|(_, version)| *version);
                let seen = own.or_else(|| watched.get(key).copied()).or_else(|| self.buffer.base(*key));
                (*key, Write::action(write, Vec::as_slice(tags), seen.and_then(as_seen).into_iter().collect()))
            };
            let ops: Vec<Op<'_>> = wave.iter().map(|(key, write)| (key, write)).zip(&tags).map(op).collect();
            self.send_in_chunks(&ops).await
        };
        let mut abort = None;
        for ((key, write), outcome) in wave.into_iter().zip(outcomes) {
            let version = match outcome {
                OwnedOutcome::Stored { version, .. } | OwnedOutcome::Touched { version, .. } => Some(version),
                OwnedOutcome::Edited { version, length, .. } => (length > 0).then_some(version),
                OwnedOutcome::Deleted { found: true } => None,
                OwnedOutcome::Deleted { found: false } | OwnedOutcome::Miss => continue,
                OwnedOutcome::Conflict(Conflict::Unmet { .. }) => {
                    self.conditional.contended = Some(key);
                    let ended = match (self.conditional.is_written(key), watched.contains_key(&key)) {
                        (true, _) => Abort::Failed(contention()),
                        (false, true) => Abort::WatchLost,
                        (false, false) => Abort::Retry(contention()),
                    };
                    abort = Some(worse(abort, ended));
                    continue;
                }
                other => {
                    abort = Some(worse(abort, Self::abort_of(failure_of(other))));
                    continue;
                }
            };
            self.conditional.written.insert(key, (write, version));
        }
        abort.map_or(Ok(()), Err)
    }

    /// Acquires this worker's lock for the key of the last conflict, so that transactions on that key retry one at a
    /// time. Returns `false` if the transaction already has such a lock, or has had no conflict.
    pub(super) async fn take_key_lock(&mut self) -> bool {
        let Some(key) = self.conditional.contended.filter(|_| self.conditional.lock.is_none()) else { return false };
        let dispatcher = &self.cache.dispatcher;
        let hash =
            dispatcher.view.load().hash(self.keys.namespace_id(key).unwrap_or_default(), &self.keys.get(key).text);
        let lock = {
            let mut locks = dispatcher.key_locks.0.lock();
            locks.get(&hash).and_then(Weak::upgrade).unwrap_or_else(|| {
                locks.retain(|_, lock| lock.strong_count() > 0);
                let lock = Arc::default();
                locks.insert(hash, Arc::downgrade(&lock));
                lock
            })
        };
        self.conditional.lock = tokio::time::timeout_at(self.terms.deadline.instant(), lock.lock_owned()).await.ok();
        true
    }
}

/// Returns the more severe of two aborts, which is the one to report to the client.
fn worse(known: Option<Abort>, new: Abort) -> Abort {
    let rank = |abort: &Abort| match abort {
        Abort::Retry(_) => 0,
        Abort::WatchLost => 1,
        Abort::Failed(failure) => 2 + u8::from(failure.applied == Applied::Unknown),
    };
    known.filter(|known| rank(known) >= rank(&new)).unwrap_or(new)
}
