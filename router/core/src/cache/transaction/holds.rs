//! The first phase of a commit on holds: acquiring the keys and staging steps at their owners, or releasing them (rule
//! S6).
//!
//! All keys of a batch are requested at once. If another transaction holds one of them, this transaction keeps only the keys that
//! precede it in a global order, and then waits for it. No transaction waits while holding a later key, so there is no
//! deadlock.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use ringhold_model::{
    Epoch, Version,
    wire::{Action, Fault, HOLD_MS, Pick, Step},
};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{
    Abort, ISOLATED_KEYS_MAX, KeyIndex, Transaction,
    attempt::Method,
    send::{BATCH_KEYS_MIN, Op, chunk_length, step_bytes},
};
use crate::cache::{Applied, Failure, OwnedOutcome, Reason, WhenHeld};

/// How long after their last renewal the router relies on its holds. The rest of their lifetime is left for the commit
/// to arrive.
const RELIED_ON: Duration = Duration::from_millis(HOLD_MS - 500);
/// The age at which holds are renewed before the next round trip.
const RENEWED_AFTER: Duration = Duration::from_millis(700);
/// The duration of a round trip after which an attempt stops renewing its holds, so that one slow node cannot keep keys
/// on other nodes blocked.
const STALLED_AFTER: Duration = Duration::from_millis(500);
/// The maximum age of the holds at which an attempt that has stopped renewing them may start another round trip. The
/// rest of their lifetime is left for the commit.
const UNRENEWED_MAX: Duration = Duration::from_millis(HOLD_MS / 2);
/// How long an attempt may hold some of its first keys without having all of them. Renewals do not extend it.
const ACQUIRING_MAX: Duration = Duration::from_millis(HOLD_MS);
/// The timeout of a release. If the release is lost, the hold expires.
const RELEASE_WAIT: Duration = Duration::from_secs(1);

/// The holds of one attempt.
#[derive(Debug)]
pub(super) struct Holds {
    id: u64,
    /// The keys that are held, or may be held because their request got no response.
    pub(super) keys: BTreeMap<KeyIndex, Held>,
    /// The number of leading keys of the transaction that have been acquired, unless their namespace is missing.
    acquired: usize,
    /// The time at which the oldest hold was granted or renewed.
    renewed_at: Instant,
    /// The time at which the oldest hold was granted.
    granted_at: Instant,
    has_stalled: bool,
    /// Whether a stalled round trip had more operations than the smallest batch.
    pub(super) had_slow_batch: bool,
}

/// The router's record of one hold.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) hash: u64,
    /// The epoch of the key's range when the hold was requested. A hold ends with its epoch.
    pub(super) epoch: Epoch,
    /// The time at which the owner last responded to a step on the key.
    pub(super) responded_at: Instant,
    /// Whether a write may have been staged on the key.
    pub(super) is_written: bool,
}

impl Holds {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self {
            id: rand::random(),
            keys: BTreeMap::new(),
            acquired: 0,
            renewed_at: now,
            granted_at: now,
            has_stalled: false,
            had_slow_batch: false,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(super) fn op<'a>(&self, key: KeyIndex, acquires: bool, step: Step<'a>) -> Op<'a> {
        (key, Action::Transact { n: 0, transaction: self.id, acquires, step: Box::new(step) })
    }
}

impl Transaction<'_> {
    /// Executes steps at the owners of declared keys, in order for each key, and returns their outcomes. Nothing is
    /// visible before the commit. Below
    /// [`Cache::commits_atomically`](crate::cache::Cache::commits_atomically), this needs
    /// [`Isolation::Required`](super::Isolation::Required). A read fails with
    /// [`Fault::ReplyFull`] if it does not fit into the response; every other failure aborts the attempt.
    ///
    /// # Errors
    /// The attempt has ended, and nothing was written.
    pub async fn stage(&mut self, steps: &[(KeyIndex, Step<'_>)]) -> Result<Vec<OwnedOutcome>, Abort> {
        self.prepare().await?;
        self.require_namespaces(steps)?;
        if self.is_large(steps.iter().map(|(_, step)| step_bytes(step)).sum()) {
            self.check_fit(steps)?;
        }
        let chunk = |steps: &[(KeyIndex, Step<'_>)]| chunk_length(steps, |(_, step)| step_bytes(step));
        let are_new = steps.iter().all(|(key, _)| key.0 >= self.holds.acquired) && !self.is_dry_run();
        if are_new && self.method == Method::AtOwners && (chunk(steps) == steps.len() || has_distinct_keys(steps)) {
            return self.acquire(steps).await;
        }
        self.acquire(&[]).await?;
        let mut outcomes = Vec::with_capacity(steps.len());
        while outcomes.len() < steps.len() {
            let rest = &steps[outcomes.len()..];
            if !outcomes.is_empty() {
                self.extend_deadline();
            }
            self.renew().await?;
            let count = chunk(rest).min(self.reduced_batch_keys.map_or(usize::MAX, |keys| 2 * keys));
            let ops: Vec<_> =
                rest[..count].iter().map(|(key, step)| self.holds.op(*key, false, step.clone())).collect();
            outcomes.append(&mut self.round_trip(&ops, WhenHeld::Fail).await?);
        }
        Ok(outcomes)
    }

    /// Acquires all declared keys that are not held yet, checks the versions of the watched keys, and executes `steps`
    /// in the same round trip.
    pub(super) async fn acquire(&mut self, steps: &[(KeyIndex, Step<'_>)]) -> Result<Vec<OwnedOutcome>, Abort> {
        if self.watched.iter().any(|(key, seen)| seen.is_some() && self.keys.namespace_id(*key).is_none()) {
            return Err(Abort::WatchLost);
        }
        let may_wait = self.holds.is_empty();
        let mut outcomes = vec![OwnedOutcome::Miss; steps.len()];
        let missing = self.missing_in_order();
        let mut places: Vec<usize> = (0..steps.len()).collect();
        places.sort_by_key(|at| steps[*at].0);
        let places_of = |key: KeyIndex| {
            let from = places.partition_point(|at| steps[*at].0 < key);
            places[from..].iter().copied().take_while(move |at| steps[*at].0 == key)
        };
        let (mut rest, mut when_held) = (&missing[..], WhenHeld::Fail);
        while !rest.is_empty() {
            self.renew().await?;
            let keys = &rest[..if when_held == WhenHeld::Fail { rest.len().min(self.batch_keys()) } else { 1 }];
            let keys = &keys[..chunk_length(keys, |key| places_of(*key).map(|at| step_bytes(&steps[at].1)).sum())];
            let (mut ops, mut purposes) = (Vec::new(), Vec::new());
            for key in keys {
                let watch = self.watched.iter().find(|(watched, _)| watched == key).map(|(_, version)| {
                    (Purpose::Watch(*version), Step::Read { pick: Some(Pick::Nothing), is_access: false })
                });
                let mut own = places_of(*key).map(|at| (Purpose::Step(at), steps[at].1.clone())).peekable();
                let first = if self.is_reread { Some((Purpose::Hold, Step::HoldToReread)) } else { watch };
                let bare = (first.is_none() && own.peek().is_none()).then_some((Purpose::Hold, Step::Hold));
                for (at, (purpose, step)) in first.into_iter().chain(own).chain(bare).enumerate() {
                    ops.push(self.holds.op(*key, at == 0, step));
                    purposes.push(purpose);
                }
            }
            let (was_empty, mut refused) = (self.holds.is_empty(), BTreeSet::new());
            if was_empty {
                (self.holds.renewed_at, self.holds.has_stalled) = (Instant::now(), false);
                self.holds.granted_at = self.holds.renewed_at;
            }
            self.note_requested(keys);
            let results = match was_empty && when_held != WhenHeld::Fail {
                true => self.wait_for_first(&ops).await?,
                false => self.round_trip(&ops, when_held).await?,
            };
            for (((key, _), purpose), outcome) in ops.iter().zip(purposes).zip(results) {
                match (purpose, outcome) {
                    (_, outcome) if is_held(&outcome) => _ = refused.insert(*key),
                    (Purpose::Watch(_), OwnedOutcome::Failed(failure)) => return Err(Abort::Retry(failure)),
                    (Purpose::Watch(seen), outcome) if version_of(&outcome) != seen => return Err(Abort::WatchLost),
                    (Purpose::Step(at), outcome) => outcomes[at] = outcome,
                    _ => {}
                }
            }
            refused.iter().for_each(|key| _ = self.holds.keys.remove(key));
            if refused.is_empty() && when_held == WhenHeld::Fail && rest.len() > keys.len() {
                self.extend_deadline();
            }
            match keys.iter().position(|key| refused.contains(key)) {
                None => (rest, when_held) = (&rest[keys.len()..], WhenHeld::Fail),
                Some(first) if may_wait && when_held == WhenHeld::Fail => {
                    self.release(&keys[first..]).await;
                    (rest, when_held) = (&rest[first..], WhenHeld::WaitAtOnce);
                }
                Some(_) => return Err(Abort::Retry(Failure::refused(Fault::Held))),
            }
        }
        if !self.is_dry_run() {
            self.holds.acquired = self.keys.all.len();
        }
        Ok(outcomes)
    }

    /// Returns the keys that are not held yet, in the lock order that all routers use. A dry run acquires no more keys.
    fn missing_in_order(&self) -> Vec<KeyIndex> {
        if self.holds.acquired == self.keys.all.len() || self.is_dry_run() {
            return Vec::new();
        }
        let ids = self.keys.namespaces.iter().filter_map(|namespace| namespace.id);
        ids.for_each(|id| self.cache.dispatcher.note_holds(id));
        let view = self.cache.dispatcher.view.load();
        let new = self.keys.indices().skip(self.holds.acquired);
        let mut missing: Vec<_> = new.filter(|key| self.keys.namespace_id(*key).is_some()).collect();
        missing.sort_by_cached_key(|key| {
            let id = self.keys.namespace_id(*key).unwrap_or_default();
            (id, view.hash(id, &self.keys.get(*key).text))
        });
        missing
    }

    fn note_requested(&mut self, keys: &[KeyIndex]) {
        let (view, responded_at) = (self.cache.dispatcher.view.load(), Instant::now());
        for key in keys {
            let hash = view.hash(self.keys.namespace_id(*key).unwrap_or_default(), &self.keys.get(*key).text);
            self.holds.keys.insert(*key, Held { hash, epoch: view.route(hash).epoch, responded_at, is_written: false });
        }
    }

    fn note_outcomes(&mut self, ops: &[Op<'_>], outcomes: &[OwnedOutcome]) {
        let now = Instant::now();
        for ((key, _), outcome) in ops.iter().zip(outcomes) {
            let Some(held) = self.holds.keys.get_mut(key) else { continue };
            held.responded_at = now;
            match outcome {
                OwnedOutcome::Committed { .. } => _ = self.holds.keys.remove(key),
                OwnedOutcome::Ran { has_written, .. } => held.is_written |= *has_written,
                OwnedOutcome::Deleted { found } => held.is_written |= found,
                OwnedOutcome::Hit(_) | OwnedOutcome::Miss | OwnedOutcome::Conflict(_) | OwnedOutcome::Failed(_) => {}
                _ => held.is_written = true,
            }
        }
    }

    /// Waits for the hold on one key while the transaction holds no other key. Such a wait blocks no other client, so
    /// it may last until the request's deadline.
    ///
    /// The owner deducts the wait from the hold's lifetime, so after a long wait the hold is due for renewal at once.
    async fn wait_for_first(&mut self, ops: &[Op<'_>]) -> Result<Vec<OwnedOutcome>, Abort> {
        let sent_at = Instant::now();
        let outcomes = self.send(ops, WhenHeld::WaitAtOnce, self.terms.deadline).await;
        self.holds.renewed_at = sent_at + sent_at.elapsed().saturating_sub(RENEWED_AFTER);
        self.holds.granted_at = Instant::now();
        self.note_outcomes(ops, &outcomes);
        checked(ops, outcomes)
    }

    /// Sends steps whose responses must arrive before the holds expire.
    pub(super) async fn round_trip(&mut self, ops: &[Op<'_>], when_held: WhenHeld) -> Result<Vec<OwnedOutcome>, Abort> {
        let mut deadline = Deadline::since(self.holds.renewed_at, RELIED_ON).earlier(self.terms.deadline);
        if self.holds.acquired == 0 && self.extra_round_trips.0 == 0 && !self.is_dry_run() {
            deadline = deadline.earlier(Deadline::since(self.holds.granted_at, ACQUIRING_MAX));
        }
        let sent_at = Instant::now();
        let outcomes = self.send(ops, when_held, deadline).await;
        if sent_at.elapsed() >= STALLED_AFTER {
            self.holds.has_stalled = true;
            self.holds.had_slow_batch |= ops.len() > BATCH_KEYS_MIN;
        }
        self.note_outcomes(ops, &outcomes);
        match checked(ops, outcomes) {
            Err(Abort::Failed(failure)) if deadline.has_passed() => Err(Abort::Retry(failure)),
            result => result,
        }
    }

    /// Renews the holds if they are due. A caller that computes for long between commands has to call this regularly.
    ///
    /// # Errors
    /// The attempt has ended, and nothing was written.
    pub async fn renew(&mut self) -> Result<(), Abort> {
        let now = Instant::now();
        let age = now - self.holds.renewed_at;
        if self.holds.is_empty() || age < RENEWED_AFTER {
            return Ok(());
        }
        // After a slow round trip the attempt stops renewing its holds. A transaction that is too large for one round
        // trip is exempt, because its round trips are slow even on healthy nodes.
        if self.holds.has_stalled && self.extra_round_trips.0 == 0 {
            return if age < UNRENEWED_MAX { Ok(()) } else { Err(Abort::Retry(Failure::refused(Fault::HoldLost))) };
        }
        let (keys, step) = self.renewals()?;
        for keys in keys.chunks(self.batch_keys()) {
            let ops: Vec<_> = keys.iter().map(|key| self.holds.op(*key, false, step.clone())).collect();
            self.round_trip(&ops, WhenHeld::Fail).await?;
        }
        self.holds.renewed_at = now;
        Ok(())
    }

    /// Returns the keys and the step that renew all holds. A transaction with many holds sends one step to each node.
    fn renewals(&self) -> Result<(Vec<KeyIndex>, Step<'static>), Abort> {
        if self.keys.all.len() <= if self.cache.commits_atomically() { BATCH_KEYS_MIN } else { ISOLATED_KEYS_MAX } {
            return Ok((self.holds.keys.keys().copied().collect(), Step::Hold));
        }
        let (view, mut by_node) = (self.cache.dispatcher.view.load(), BTreeMap::new());
        for (key, held) in &self.holds.keys {
            let route = view.route(held.hash);
            if route.epoch != held.epoch {
                return Err(Abort::Retry(Failure::refused(Fault::HoldLost)));
            }
            by_node.entry(route.primary).or_insert(*key);
        }
        Ok((by_node.into_values().collect(), Step::HoldAll))
    }

    /// Releases those of these keys that are held.
    async fn release(&mut self, keys: &[KeyIndex]) {
        let held: Vec<_> = keys.iter().filter(|key| self.holds.keys.remove(key).is_some()).collect();
        let deadline = Deadline::after(RELEASE_WAIT);
        for keys in held.chunks(self.batch_keys()) {
            let ops: Vec<_> = keys.iter().map(|key| self.holds.op(**key, false, Step::Release)).collect();
            self.send(&ops, WhenHeld::Fail, deadline).await;
        }
    }

    /// Releases all holds. The next attempt gets a new transaction id, so that a delayed message from this attempt
    /// cannot affect the next one.
    pub(super) async fn release_all(&mut self) {
        self.release(&self.holds.keys.keys().copied().collect::<Vec<_>>()).await;
        self.holds = Holds::new();
    }
}

/// The reason why a step is sent while a key is acquired.
enum Purpose {
    Hold,
    /// The step checks that the key has this version.
    Watch(Option<Version>),
    /// The step at this index in the list that was passed to `acquire`.
    Step(usize),
}

fn has_distinct_keys(steps: &[(KeyIndex, Step<'_>)]) -> bool {
    let mut keys: Vec<_> = steps.iter().map(|(key, _)| *key).collect();
    keys.sort_unstable();
    keys.is_sorted_by(|one, other| one < other)
}

fn is_held(outcome: &OwnedOutcome) -> bool {
    matches!(outcome, OwnedOutcome::Failed(Failure { reason: Reason::Refused(Fault::Held), .. }))
}

pub(super) const fn version_of(outcome: &OwnedOutcome) -> Option<Version> {
    if let OwnedOutcome::Hit(item) = outcome { Some(item.version) } else { None }
}

pub(super) fn failure_of(outcome: OwnedOutcome) -> Failure {
    if let OwnedOutcome::Failed(failure) = outcome {
        failure
    } else {
        Failure::unknown(Reason::Refused(Fault::Malformed))
    }
}

/// Aborts the attempt at the first failed step. Staged steps have no visible effect, so the failure is always reported
/// as not applied.
fn checked(ops: &[Op<'_>], outcomes: Vec<OwnedOutcome>) -> Result<Vec<OwnedOutcome>, Abort> {
    for ((_, action), outcome) in ops.iter().zip(&outcomes) {
        let OwnedOutcome::Failed(Failure { reason, applied }) = outcome else { continue };
        let is_repeated =
            matches!(action, Action::Transact { step, .. } if matches!(**step, Step::Read { .. } | Step::Prepare(_)));
        let is_transient = match reason {
            Reason::Refused(Fault::Held) => continue,
            Reason::Refused(Fault::ReplyFull { .. }) if is_repeated => continue,
            Reason::Refused(fault) => fault.is_declined() || matches!(fault, Fault::HoldLost | Fault::UnknownNamespace),
            _ => *applied == Applied::Unknown,
        };
        let failure = Failure::not_applied(reason.clone());
        return Err(if is_transient { Abort::Retry(failure) } else { Abort::Failed(failure) });
    }
    Ok(outcomes)
}
