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
//! Reading order: this file → `write_path` (where a value is stored) → `write` → `fate` → `change` (read-modify-write)
//! → `read` → `rows` → `page` (scans) → `load` (reloading cached values) → `local` → `memory_ack` →
//! `index_rebuild`.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::{Deferred, Engine, Executed, Execution, Outcome};
use ringhold_model::{
    ClusterId, Version,
    config::{Backend, Strategy},
    wire::{Action, Fault, PointOp, PointRequest, REPLY_BYTES_MAX, Step},
};
use ringhold_rpc::Deadline;
use tokio::{sync::MutexGuard, time::Instant};

mod change;
mod fate;
mod index_rebuild;
mod load;
mod local;
mod memory_ack;
mod page;
mod read;
mod rows;
mod write;
mod write_path;

pub(crate) use self::page::{ExternalPage, Notes};
use self::write_path::WritePath;
use super::Tiering;
use crate::{
    execution::{Terms, slices},
    tiering::{Store, local::Removal},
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
    /// See [`Engine::defers_rows`].
    defers_rows: bool,
}

/// The class of an operation. Only adjacent operations of the same class are batched.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Read,
    Write,
    /// A write that depends on the current value.
    Change,
    /// A program or a step of a transaction. The engine refuses to run it on a key that is stored in a backend.
    Program,
}

impl Class {
    fn of(action: &Action<'_>) -> Self {
        match action {
            Action::Get
            | Action::Peek
            | Action::Pick(_)
            | Action::Latest
            | Action::PeekLatest
            | Action::Claim { .. }
            | Action::Query(_) => Self::Read,
            Action::Set { .. } | Action::Delete { .. } | Action::Edit { .. } => Self::Write,
            Action::Increment { .. } | Action::Swap { .. } | Action::Touch { .. } => Self::Change,
            Action::Run { .. } | Action::Transact { .. } => Self::Program,
        }
    }
}

/// Returns whether the action applies the writes of a script, a Redis command or a transaction.
pub(crate) fn ends_program(action: &Action<'_>) -> bool {
    match action {
        Action::Transact { step, .. } => matches!(**step, Step::Commit),
        action => matches!(action, Action::Run { .. }),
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
    serving(tiering, engine, request, terms)?.complete_reads(&request.ops, outcomes).await;
    Ok(())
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
    let defers_rows = engine.defers_rows(request.namespace);
    Ok(Serving {
        tiering,
        engine,
        store,
        request,
        namespace,
        cluster: state.cluster,
        deadline: terms.deadline,
        terms,
        defers_rows,
    })
}

impl Serving<'_> {
    /// Executes the operations in order, batching adjacent operations of the same class. Those that have not begun by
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
        // The indexes of writes that must be durable before the response. They are synced together at the end of the
        // request.
        let (mut late, mut any_leaves_row, mut removals) = (Vec::new(), false, Vec::new());
        let mut rest = &self.request.ops[..];
        let mut superseded = self.engine.superseded(self.request);
        while let Some(first) = rest.first() {
            if let Some(outcome) = superseded.remove(&outcomes.len()) {
                outcomes.push(outcome);
                rest = &rest[1..];
                continue;
            }
            if !outcomes.is_empty() && decline_at.is_some_and(|at| at <= Instant::now()) {
                let declined = Fault::ReplyFull { max: REPLY_BYTES_MAX as u64 };
                outcomes
                    .extend(rest.iter().map(|op| Outcome::Failed(blocked.get(&op.hash).unwrap_or(&declined).clone())));
                break;
            }
            let write_path = self.write_path(first);
            let is_alone = blocked.contains_key(&first.hash) || !superseded.is_empty();
            let count = if is_alone { 1 } else { self.batch_len(rest, write_path, &blocked) };
            let (part, after) = rest.split_at(count);
            let is_write = matches!(Class::of(&first.action), Class::Write | Class::Change);
            let mut leaves_row = is_write && part.iter().any(|op| self.leaves_local_row(op, write_path));
            if leaves_row {
                removals.extend(self.begin_removals(part));
            } else {
                let mut writes = part.iter().filter(|op| is_write || ends_program(&op.action));
                leaves_row = writes.any(|op| self.follows_removal(op, write_path));
            }
            let mut done = match (Class::of(&first.action), write_path) {
                _ if blocked.contains_key(&first.hash) => vec![Outcome::Failed(Fault::clone(&blocked[&first.hash]))],
                (Class::Program, _) => self.execute_in_turn(part).await,
                (Class::Read, _) => self.read(part).await,
                (_, WritePath::Disk) => self.write_local(part).await,
                (Class::Write, WritePath::Memory) if !part.iter().any(|op| self.leaves_row(op)) => {
                    self.execute_in_turn(part).await
                }
                (Class::Write, _) => self.write(part, write_path, decline_at).await,
                (Class::Change, _) => vec![self.change(first, write_path).await],
            };
            let is_early = write_path.is_behind()
                && !self.write_through_if_full(part, write_path, &mut done).await
                && self.may_acknowledge(part, &done);
            // Another request may have stored the key between the check above and this write.
            leaves_row |= is_write && !write_path.is_behind() && part.iter().any(|op| self.has_dropped_local_row(op));
            if leaves_row
                || (write_path == WritePath::Disk && is_write)
                || (write_path.is_behind() && !is_early)
                || (write_path == WritePath::Tiers && !self.store.is_shared())
            {
                late.extend(outcomes.len()..outcomes.len() + part.len());
                any_leaves_row |= leaves_row;
            }
            blocked.extend(part.iter().zip(&done).filter_map(|(op, outcome)| match outcome {
                Outcome::Failed(Fault::Unknown) => Some((op.hash, Fault::Busy)),
                outcome => Some((op.hash, Deferred::fault_behind(outcome)?)),
            }));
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
        self.finish_late(late, &mut outcomes, any_leaves_row).await;
        if !outcomes.iter().any(|outcome| matches!(outcome, Outcome::Failed(Fault::Unknown))) {
            removals.into_iter().for_each(Removal::confirm);
        }
        outcomes
    }

    /// Waits until the writes at the indexes `late` are durable.
    async fn finish_late(&self, late: Vec<usize>, outcomes: &mut [Outcome], leaves_row: bool) {
        let ops: Vec<PointOp<'_>> = late.iter().map(|at| self.request.ops[*at].clone()).collect();
        let mut done: Vec<Outcome> =
            late.iter().map(|at| std::mem::replace(&mut outcomes[*at], Outcome::Miss)).collect();
        self.wait_until_durable(&ops, &mut done, leaves_row).await;
        late.into_iter().zip(done).for_each(|(at, outcome)| outcomes[at] = outcome);
    }

    /// Acquires the write locks of the keys. Fails with `Overloaded` at the deadline, for example if another request
    /// holds a lock and is stuck on a hanging backend.
    async fn lock(&self, ops: &[PointOp<'_>], write_path: WritePath) -> Result<Vec<MutexGuard<'_, ()>>, Fault> {
        let hashes = || ops.iter().map(|op| op.hash);
        let lock = async {
            let mut locks = self.tiering.request_locks.lock(hashes()).await;
            // Such a request changes no row itself, so it need not wait while the key's previous value is synced.
            if write_path.is_behind() && self.defers_rows {
                return locks;
            }
            locks.extend(self.tiering.stores.lock(hashes()).await);
            if !write_path.is_behind() && self.engine.has_behind() {
                locks.extend(self.tiering.stores.lock_rows(hashes()).await);
            }
            locks
        };
        tokio::time::timeout(self.deadline.remaining(), lock).await.map_err(|_| Fault::Overloaded)
    }

    /// Returns how many leading operations form one batch: they have the same class and write path, their keys are not
    /// blocked by a failure, and writes have distinct keys.
    fn batch_len(&self, ops: &[PointOp<'_>], write_path: WritePath, blocked: &HashMap<u64, Fault>) -> usize {
        let (class, mut seen) = (Class::of(&ops[0].action), HashSet::new());
        let is_one = |op: &&PointOp<'_>| {
            class != Class::Change
                && Class::of(&op.action) == class
                && !blocked.contains_key(&op.hash)
                && (seen.insert(op.hash) || class == Class::Read)
                && self.write_path(op) == write_path
        };
        ops.iter().take_while(is_one).count().max(1)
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
        let executed =
            slices::execute(&self.tiering.executor, self.engine, &request, Execution::with(self.terms.options)).await;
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
