//! Calls on single keys of backends outside: the engine says what exists and orders, the backend keeps the bytes.
//!
//! The same for records in two tiers, which memory has too, whatever their backend: `write_path` tells them apart, `load` brings back what memory
//! let go of.
//!
//! A write holds its key's lock from before the backend is told until copies hold the stub. The row goes first, so that a stub never
//! names bytes that are not there; if the stub does not come to be, nobody names the row. A read takes the stub, then the row that
//! it names; where the row is another one, it looks again under the key's lock, and brings the two together (`read`). What depends on the value
//! that is there is in `change`.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use bytes::Bytes;
use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::{Deferred, Engine, Executed, Outcome};
use ringhold_model::{
    ClusterId, Version,
    config::{Backend, Strategy},
    wire::{Action, Fault, PointOp, PointRequest, decode},
};
use ringhold_rpc::Deadline;
use tokio::sync::MutexGuard;

mod change;
mod fate;
mod index_rebuild;
mod load;
mod local;
mod read;
mod rows;
mod write;
mod write_path;

pub(crate) use self::rows::fill;
use self::write_path::{Left, WritePath};
use crate::{
    rpc::{
        Node,
        point::{self, Terms},
        times::Job,
    },
    tiering::Store,
};

/// A frame that is being served.
struct Serving<'a> {
    node: &'a Node,
    engine: &'a Engine,
    store: &'a Store,
    request: &'a PointRequest<'a>,
    namespace: Arc<str>,
    cluster: ClusterId,
    deadline: Deadline,
    terms: Terms,
}

/// What the operations of a part of a frame have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Read,
    Write,
    /// A write that depends on the value that is there.
    Change,
    /// A program or a step of a transaction. The engine declines it if a backend has the key.
    Program,
}

impl Class {
    fn of(action: &Action<'_>) -> Self {
        match action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest | Action::Claim { .. } | Action::Query(_) => {
                Self::Read
            }
            Action::Set { .. } | Action::Delete { .. } | Action::Edit { .. } => Self::Write,
            Action::Increment { .. } | Action::Swap { .. } | Action::Touch { .. } => Self::Change,
            Action::Run { .. } | Action::Transact { .. } => Self::Program,
        }
    }
}

/// Answers a frame on a backend outside.
pub(crate) async fn call(node: Arc<Node>, body: Bytes, terms: Terms) -> Result<Vec<u8>, Fault> {
    let Terms { deadline, level, .. } = terms;
    let mut request: PointRequest<'_> = decode(&body).map_err(|_| Fault::Malformed)?;
    let engine = node.caught_up(request.view, deadline).await?;
    let (job, written) = (Job::of(&request, level), node.writing.begin());
    // Whether an item is in two tiers is its own: it stays so when the config says otherwise.
    let strategy = engine.config_strategy(request.namespace, request.backend).filter(|own| own.is_in_tiers());
    if let Some(strategy) = strategy {
        request.ops.iter_mut().for_each(|op| name_strategy(&mut op.action, strategy));
    }
    let mut outcomes = match serving(&node, engine, &request, terms) {
        Ok(serving) => serving.run().await,
        Err(fault) => request.ops.iter().map(|_| Outcome::Failed(fault.clone())).collect(),
    };
    let reply = point::encoded(&node, job, &mut outcomes);
    drop(written);
    reply
}

/// Loads the values that only a backend has into the outcomes of reads in memory.
pub(crate) async fn load(
    node: &Node,
    engine: &Engine,
    request: &PointRequest<'_>,
    outcomes: &mut [Outcome],
    terms: Terms,
) -> Result<(), Fault> {
    serving(node, engine, request, terms)?.load(&request.ops, outcomes).await;
    Ok(())
}

fn name_strategy(action: &mut Action<'_>, strategy: Strategy) {
    if let Action::Set { record, .. } | Action::Swap { record, .. } | Action::Increment { record, .. } = action {
        record.strategy.get_or_insert(strategy);
    }
}

fn serving<'a>(
    node: &'a Node,
    engine: &'a Engine,
    request: &'a PointRequest<'a>,
    terms: Terms,
) -> Result<Serving<'a>, Fault> {
    let state = node.control.state();
    let store = node.stores.for_use(request.backend)?;
    let namespace = node.stores.name_of(request.namespace, &state).ok_or(Fault::UnknownNamespace)?;
    Ok(Serving { node, engine, store, request, namespace, cluster: state.cluster, deadline: terms.deadline, terms })
}

impl Serving<'_> {
    /// In order, but all at once what neighbours of one class do to different keys.
    async fn run(&self) -> Vec<Outcome> {
        let unsure = match self.complete_index().await {
            Ok(unsure) => unsure,
            Err(fault) => return self.request.ops.iter().map(|_| Outcome::Failed(fault.clone())).collect(),
        };
        let mut outcomes: Vec<Outcome> = Vec::with_capacity(self.request.ops.len());
        // Keys with an operation that will be sent again: later ones on them wait for it.
        let mut held = HashMap::new();
        // What has to outlive all nodes before it is told, which is seen to at once for the whole frame.
        let (mut late, mut all_left) = (Vec::new(), Left::default());
        let mut rest = &self.request.ops[..];
        let mut superseded = self.engine.superseded(self.request);
        while let Some(first) = rest.first() {
            if let Some(outcome) = superseded.remove(&outcomes.len()) {
                outcomes.push(outcome);
                rest = &rest[1..];
                continue;
            }
            let write_path = self.write_path(first);
            let is_alone = held.contains_key(&first.hash) || !superseded.is_empty();
            let count = if is_alone { 1 } else { self.together(rest, write_path, &held) };
            let (part, after) = rest.split_at(count);
            let left = if matches!(Class::of(&first.action), Class::Read | Class::Program) {
                Left::default()
            } else {
                self.left(part, write_path)
            };
            let done = match (Class::of(&first.action), write_path) {
                _ if held.contains_key(&first.hash) => vec![Outcome::Failed(Fault::clone(&held[&first.hash]))],
                (Class::Program, _) => self.execute_in_turn(part).await,
                (Class::Read, _) => self.read(part).await,
                (_, WritePath::Disk) => self.write_here(part).await,
                (Class::Write, WritePath::Memory) if !part.iter().any(|op| self.leaves_row(op)) => {
                    self.execute_in_turn(part).await
                }
                (Class::Write, _) => self.write(part, write_path).await,
                (Class::Change, _) => vec![self.change(first, write_path).await],
            };
            if left.is_any()
                || write_path == WritePath::Behind
                || (write_path == WritePath::Tiers && !self.store.is_shared())
            {
                late.extend(outcomes.len()..outcomes.len() + part.len());
                all_left = all_left.and(left);
            }
            held.extend(part.iter().zip(&done).filter_map(|(op, outcome)| match outcome {
                Outcome::Failed(Fault::Unknown) => Some((op.hash, Fault::Busy)),
                outcome => Some((op.hash, Deferred::fault_behind(outcome)?)),
            }));
            outcomes.extend(done);
            rest = after;
        }
        for at in unsure {
            if matches!(outcomes[at], Outcome::Miss | Outcome::Ran { .. }) && self.request.ops[at].action.is_read() {
                // The router asks the primary, which looks the key up in the backend.
                outcomes[at] = Outcome::Failed(Fault::NotCommitted);
            }
        }
        if !late.is_empty() {
            let ops: Vec<PointOp<'_>> = late.iter().map(|at| self.request.ops[*at].clone()).collect();
            let mut done: Vec<Outcome> =
                late.iter().map(|at| std::mem::replace(&mut outcomes[*at], Outcome::Miss)).collect();
            self.outlive(&ops, &mut done, all_left).await;
            late.into_iter().zip(done).for_each(|(at, outcome)| outcomes[at] = outcome);
        }
        outcomes
    }

    /// Keeps others from writing to the keys. Who waits behind a backend that hangs gives up in time.
    async fn lock(&self, ops: &[PointOp<'_>], write_path: WritePath) -> Result<Vec<MutexGuard<'_, ()>>, Fault> {
        let hashes = || ops.iter().map(|op| op.hash);
        let lock = async {
            let mut order = self.node.stores.lock(hashes()).await;
            if write_path != WritePath::Behind && self.engine.has_behind() {
                order.extend(self.node.stores.lock_rows(hashes()).await);
            }
            order
        };
        tokio::time::timeout(self.deadline.remaining(), lock).await.map_err(|_| Fault::Overloaded)
    }

    /// How many operations from the first on are of one class, on different keys, kept in the same way, and held up by nothing.
    fn together(&self, ops: &[PointOp<'_>], write_path: WritePath, held: &HashMap<u64, Fault>) -> usize {
        let (class, mut seen) = (Class::of(&ops[0].action), HashSet::new());
        let is_one = |op: &&PointOp<'_>| {
            class != Class::Change
                && Class::of(&op.action) == class
                && !held.contains_key(&op.hash)
                && (seen.insert(op.hash) || class == Class::Read)
                && self.write_path(op) == write_path
        };
        ops.iter().take_while(is_one).count().max(1)
    }

    async fn one(&self, op: PointOp<'_>) -> Outcome {
        self.execute(&self.part(vec![op])).await.pop().unwrap_or(Outcome::Failed(Fault::Malformed))
    }

    /// Executes, and waits until copies hold it.
    async fn execute(&self, request: &PointRequest<'_>) -> Vec<Outcome> {
        self.settled(self.engine.execute(request, self.node.clock.now())).await
    }

    /// Executes operations that may wait for held keys. The caller must not hold the keys' locks.
    async fn execute_in_turn(&self, ops: &[PointOp<'_>]) -> Vec<Outcome> {
        let request = self.part(ops.to_vec());
        let executed = self.engine.execute(&request, self.node.clock.now());
        self.node.waiting.finish(self.engine, &self.node.clock, &request, executed, self.terms).await
    }

    async fn settled(&self, Executed { mut outcomes, commit }: Executed) -> Vec<Outcome> {
        if let Some(commit) = commit {
            commit.await.settle(&mut outcomes);
        }
        outcomes
    }

    /// The frame with other operations. Of a backend that all nodes share the primary alone answers: only it orders what the backend
    /// is told. What is in memory copies answer too.
    fn part<'b>(&self, ops: Vec<PointOp<'b>>) -> PointRequest<'b> {
        let PointRequest { view, namespace, backend, router, lowest_open, retry, any_copy, .. } = *self.request;
        let any_copy = any_copy && (backend == Backend::Memory || !self.store.is_shared());
        PointRequest { view, namespace, backend, router, lowest_open, retry, any_copy, ops }
    }

    fn key(&self, key: &str, in_tiers: bool) -> RowKey {
        let folder = self.node.stores.folder(&self.namespace, self.request.backend, in_tiers);
        RowKey { namespace: folder, key: key.into() }
    }

    fn stamp(&self, number: Version) -> Stamp {
        Stamp { cluster: self.cluster, number }
    }
}
