//! Serves single-key operations on external backends and on two-tier items. The engine orders the operations and
//! decides which items exist; the backend only stores the values.
//!
//! A write holds its key's lock from before the backend call until all replicas have the stub (rule S5). The row is
//! written first, so that a stub never refers to a missing value. If the stub is then not committed, the row is an
//! orphan.
//!
//! A read fetches the stub and then its row. If the row has a different stamp, the read retries under the key's lock
//! and reconciles the two.
//!
//! Reading order: this file → `plan`, `checks` (where a value is stored) → `write` (set and delete) → `fate` → `change`,
//! `commit`, `sharing` (all other writes) → `prepare` → `durability` → `memory_ack` → `read` → `rows` → `page` (scans) → `load`
//! (reloading cached values) → `local` → `index_rebuild` → `due_fields`.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use parking_lot::Mutex;
use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::{Deferred, Engine, Executed, Execution, Outcome, Spent, reply_bytes};
use ringhold_model::{
    ClusterId, Version,
    config::{Backend, Strategy},
    wire::{Action, Fault, PointOp, PointRequest, Step},
};
use ringhold_rpc::Deadline;
use tokio::{sync::MutexGuard, time::Instant};

mod change;
mod checks;
mod commit;
mod due_fields;
mod durability;
mod fate;
mod index_rebuild;
mod load;
mod local;
mod memory_ack;
mod page;
mod plan;
mod prepare;
mod read;
mod rows;
mod sharing;
mod write;

pub(super) use self::sharing::WaitingChanges;
use self::{
    checks::intent_of,
    durability::Awaited,
    plan::{Locks, Space, WritePath},
};
pub(crate) use self::{
    due_fields::remove_due_fields,
    page::{ExternalPage, Notes},
};
use super::Tiering;
use crate::{
    execution::{
        Terms,
        slices::{self, Uncommitted},
    },
    tiering::Store,
};

/// The context of a point request that is being served.
struct Serving<'a> {
    tiering: &'a Tiering,
    engine: &'a Engine,
    store: &'a Store,
    request: &'a PointRequest<'a>,
    namespace: Arc<str>,
    cluster: ClusterId,
    deadline: Deadline,
    terms: Terms,
    space: Space,
    awaited: Mutex<Awaited<'a>>,
    /// The reply bytes and the script time used so far. Another request adds to them when it executes this one's writes.
    spent: Arc<Spent>,
}

/// The way in which an operation is served. Adjacent operations that take the same way form a batch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Read,
    /// A set or delete, which does not need the current value.
    Write(WritePath),
    /// Any other write that involves a backend, or a transaction's first step on such a key.
    Change,
    /// The step that prepares a transaction's write to such a key.
    Prepare,
    /// An operation that the engine executes by itself.
    Memory,
}

/// Returns whether the action applies a write, as opposed to reading a key or staging a write under a hold.
pub(crate) fn is_write(action: &Action<'_>) -> bool {
    match action {
        Action::Transact { step, .. } => step.is_commit(),
        Action::Claim { .. } => false,
        action => !action.is_read(),
    }
}

/// Serves a point request that involves an external backend, and returns its outcomes.
pub(crate) async fn call(
    tiering: &Tiering,
    engine: &Engine,
    mut request: PointRequest<'_>,
    (terms, start): (Terms, Instant),
) -> Vec<Outcome> {
    // The strategy is stored with each item, so that a write-through or write-behind item keeps it when the config
    // changes.
    let strategy = engine.config_strategy(request.namespace, request.backend).filter(|own| own.is_in_tiers());
    if let Some(strategy) = strategy {
        request.ops.iter_mut().for_each(|op| name_strategy(&mut op.action, strategy));
    }
    match serving(tiering, engine, &request, terms) {
        Ok(serving) => serving.run(terms.decline_at(&request, start)).await,
        Err(fault) => request.ops.iter().map(|_| Outcome::Failed(fault.clone())).collect(),
    }
}

/// Completes the outcomes of in-memory reads by loading evicted cached values from the backend.
pub(crate) async fn load(
    tiering: &Tiering,
    engine: &Engine,
    request: &PointRequest<'_>,
    outcomes: &mut [Outcome],
    terms: Terms,
) -> Result<(), Fault> {
    let serving = serving(tiering, engine, request, terms)?;
    serving.spent.set_reply_bytes(reply_bytes(outcomes));
    serving.complete_reads(&request.ops, outcomes).await;
    Ok(())
}

/// Returns the fault for the operations that follow one with this outcome on the same key, or `None` if they may be executed.
fn fault_behind(outcome: &Outcome) -> Option<Fault> {
    match outcome {
        Outcome::Failed(Fault::Unknown) => Some(Fault::Busy),
        outcome => Deferred::fault_behind(outcome),
    }
}

fn name_strategy(action: &mut Action<'_>, strategy: Strategy) {
    if let Action::Set { record, .. } | Action::Swap { record, .. } | Action::Increment { record, .. } = action {
        record.strategy.get_or_insert(strategy);
    }
}

fn serving<'a>(
    tiering: &'a Tiering,
    engine: &'a Engine,
    request: &'a PointRequest<'a>,
    terms: Terms,
) -> Result<Serving<'a>, Fault> {
    let state = tiering.base.control.state();
    let store = tiering.stores.require(request.backend)?;
    let namespace = tiering.stores.name_of(request.namespace, &state).ok_or(Fault::UnknownNamespace)?;
    let space = Space {
        is_memory: request.backend == Backend::Memory,
        is_shared: store.is_shared(),
        restores_rows: store.can_rebuild_index(),
        defers_rows: engine.defers_rows(request.namespace),
    };
    Ok(Serving {
        tiering,
        engine,
        store,
        request,
        namespace,
        cluster: state.cluster,
        deadline: terms.deadline,
        terms,
        space,
        awaited: Mutex::default(),
        spent: Arc::default(),
    })
}

impl Serving<'_> {
    /// Executes the operations in order, batching adjacent operations that take the same route. Those that have not begun by
    /// `decline_at` are declined.
    async fn run(&self, decline_at: Option<Instant>) -> Vec<Outcome> {
        let unsure = match self.complete_index().await {
            Ok(unsure) => unsure,
            Err(fault) => return self.request.ops.iter().map(|_| Outcome::Failed(fault.clone())).collect(),
        };
        let mut outcomes: Vec<Outcome> = Vec::with_capacity(self.request.ops.len());
        // The keys on which an operation has failed and will be retried. Later operations on those keys fail too, so
        // that the retry applies them in order.
        let mut blocked: HashMap<u64, Fault> = HashMap::new();
        let (mut rest, mut replied) = (&self.request.ops[..], 0);
        let mut superseded = self.engine.superseded(self.request);
        while let Some(first) = rest.first() {
            if let Some(outcome) = superseded.remove(&outcomes.len()) {
                outcomes.push(outcome);
                rest = &rest[1..];
                continue;
            }
            if !outcomes.is_empty() && decline_at.is_some_and(|at| at <= Instant::now()) {
                let declined = Fault::OutOfTime;
                outcomes
                    .extend(rest.iter().map(|op| Outcome::Failed(blocked.get(&op.hash).unwrap_or(&declined).clone())));
                break;
            }
            let route = self.route(first);
            let is_alone = blocked.contains_key(&first.hash) || !superseded.is_empty();
            let (part, after) = rest.split_at(if is_alone { 1 } else { self.batch_len(rest, route, &blocked) });
            let done = match blocked.get(&first.hash) {
                Some(fault) => vec![Outcome::Failed(fault.clone())],
                None if route == Route::Read => self.read(part).await,
                None if route == Route::Prepare => self.prepare(part).await,
                None => self.write_in_turn(part, route, decline_at).await,
            };
            blocked.extend(part.iter().zip(&done).filter_map(|(op, outcome)| Some((op.hash, fault_behind(outcome)?))));
            replied += reply_bytes(&done);
            self.spent.set_reply_bytes(replied);
            outcomes.extend(done);
            rest = after;
        }
        for at in unsure {
            if matches!(outcomes[at], Outcome::Miss | Outcome::Ran { .. }) && self.request.ops[at].action.is_read() {
                // A miss on a replica with an incomplete index proves nothing. This error makes the router retry at the
                // primary, which looks the key up in the backend.
                outcomes[at] = Outcome::Failed(Fault::NotCommitted);
            }
        }
        self.await_disks(&mut outcomes).await;
        outcomes
    }

    fn route(&self, op: &PointOp<'_>) -> Route {
        let is_stored = |strategy: Option<Strategy>| {
            strategy.is_some_and(|strategy| strategy.is_in_tiers())
                || self.engine.involves_backend(self.location(op), op.key)
        };
        match &op.action {
            Action::Set { .. } | Action::Delete { .. } => Route::Write(self.write_path(op, intent_of(op))),
            Action::Swap { record, .. } | Action::Increment { record, .. } if is_stored(record.strategy) => {
                Route::Change
            }
            Action::Transact { acquires, .. } if (*acquires || is_write(&op.action)) && is_stored(None) => {
                Route::Change
            }
            Action::Touch { .. } | Action::Edit { .. } | Action::Run { .. } if is_stored(None) => Route::Change,
            Action::Transact { step, .. } if matches!(**step, Step::Prepare(_)) && is_stored(None) => Route::Prepare,
            Action::Transact { .. } => Route::Memory,
            action if is_write(action) => Route::Memory,
            _ => Route::Read,
        }
    }

    /// Returns how many leading operations form one batch: they take the same route, their keys are not blocked by a
    /// failure, and sets and deletes have distinct keys.
    fn batch_len(&self, ops: &[PointOp<'_>], route: Route, blocked: &HashMap<u64, Fault>) -> usize {
        let mut seen = HashSet::new();
        let is_one = |op: &&PointOp<'_>| {
            let continues_hold = op.action.continues_transaction() && !is_write(&op.action);
            !blocked.contains_key(&op.hash)
                && (self.route(op) == route || (route == Route::Change && continues_hold))
                && (!matches!(route, Route::Write(_)) || seen.insert(op.hash))
        };
        ops.iter().take_while(is_one).count().max(1)
    }

    /// Executes a batch of writes, and repeats those whose keys a transaction holds when it is their turn.
    async fn write_in_turn<'o>(&self, ops: &[PointOp<'o>], route: Route, decline_at: Option<Instant>) -> Vec<Outcome> {
        let attempt = |ops: Vec<PointOp<'o>>, execution| async move {
            let outcomes = match route {
                Route::Change => self.change(&ops, execution, decline_at).await,
                Route::Write(path) => self.write_directly(&ops, path, execution, decline_at).await,
                _ => self.write_directly(&ops, WritePath::Memory, execution, decline_at).await,
            };
            Uncommitted { outcomes, commits: Vec::new() }
        };
        let first = attempt(ops.to_vec(), Execution::with(self.terms.options).after(&self.spent)).await;
        self.tiering
            .executor
            .waiting
            .finish_with(&self.tiering.executor, self.engine, ops, first, self.terms, attempt)
            .await
    }

    /// Acquires the locks of the keys for a write on this path. Fails at the deadline, for example if another
    /// request holds a lock and is stuck on a hanging backend.
    async fn lock(&self, ops: &[PointOp<'_>], write_path: WritePath) -> Result<Vec<MutexGuard<'_, ()>>, Fault> {
        let lock = self.tiering.request_locks.lock(ops.iter().map(|op| op.hash));
        let mut locks =
            tokio::time::timeout(self.deadline.remaining(), lock).await.map_err(|_| Fault::BehindSlowBackend)?;
        locks.extend(self.lock_rows(ops, self.space.locks(write_path)).await?);
        Ok(locks)
    }

    /// Acquires further locks of keys whose request lock the caller holds.
    async fn lock_rows(&self, ops: &[PointOp<'_>], wanted: Locks) -> Result<Vec<MutexGuard<'_, ()>>, Fault> {
        let (stores, hashes) = (&self.tiering.stores, || ops.iter().map(|op| op.hash));
        let lock = async {
            let mut locks = if wanted.local_row { stores.lock(hashes()).await } else { Vec::new() };
            if wanted.flush && self.engine.has_behind() {
                locks.extend(stores.lock_rows(hashes()).await);
            }
            locks
        };
        tokio::time::timeout(self.deadline.remaining(), lock).await.map_err(|_| Fault::BehindSlowBackend)
    }

    async fn execute_one(&self, op: PointOp<'_>) -> Outcome {
        self.execute(&self.request_with(vec![op])).await.pop().unwrap_or(Outcome::Failed(Fault::Malformed))
    }

    /// Executes a request in the engine and waits until its writes are committed.
    async fn execute(&self, request: &PointRequest<'_>) -> Vec<Outcome> {
        slices::execute(&self.tiering.executor, self.engine, request, Execution::with(self.terms.options))
            .await
            .settled()
            .await
    }

    /// Executes operations that may wait for held keys. The caller must not hold the keys' locks.
    async fn execute_in_turn(&self, ops: &[PointOp<'_>]) -> Vec<Outcome> {
        let request = self.request_with(ops.to_vec());
        let executed = slices::execute(
            &self.tiering.executor,
            self.engine,
            &request,
            Execution::with(self.terms.options).after(&self.spent),
        )
        .await;
        self.tiering.executor.waiting.finish(&self.tiering.executor, self.engine, &request, executed, self.terms).await
    }

    async fn settled(&self, Executed { mut outcomes, commit }: Executed) -> Vec<Outcome> {
        if let Some(commit) = commit {
            commit.await.settle(&mut outcomes);
        }
        outcomes
    }

    /// Returns a copy of the request with other operations. If the items are in a shared backend, the copy requires the
    /// primary, because only the primary orders that backend's writes.
    fn request_with<'b>(&self, ops: Vec<PointOp<'b>>) -> PointRequest<'b> {
        let PointRequest { view, namespace, backend, router, lowest_open, retry, any_copy, .. } = *self.request;
        let any_copy = any_copy && (backend == Backend::Memory || !self.store.is_shared());
        PointRequest { view, namespace, backend, router, lowest_open, retry, any_copy, ops }
    }

    fn key(&self, key: &str, in_tiers: bool) -> RowKey {
        let folder = self.tiering.stores.folder(&self.namespace, self.request.backend, in_tiers);
        RowKey { namespace: folder, key: key.into() }
    }

    fn stamp(&self, number: Version) -> Stamp {
        Stamp { cluster: self.cluster, number }
    }
}
