//! The one path of all writes that read a stored item first: increments, swaps, TTL changes, edits of structures, programs
//! and the commits of transactions.
//!
//! Under the keys' locks, it works in rounds. Each loads the values that only rows have, stages the next writes of every key,
//! and has them stored and committed (`commit`).

use std::collections::HashMap;

use ringhold_backends::RowKey;
use ringhold_engine::{Execution, Item, KeyWrite, Outcome, Presence, reply_bytes};
use ringhold_model::wire::{Action, Fault, PointFrame, PointOp, Step};
use tokio::time::Instant;

use super::{
    Serving, WritePath,
    commit::Staged,
    durability::has_written,
    fault_behind, is_write,
    plan::Intent,
    rows::{filled, peek},
    sharing::{TakenRequest, Turn},
};

/// A round takes no further key once its values have this many bytes, because it holds about three copies of each.
const ROUND_BYTES_MAX: u64 = 8 << 20;

/// The writes to one key, in order, and the outcomes of the first ones.
#[derive(Default)]
struct Queue<'a> {
    writes: Vec<KeyWrite<'a>>,
    outcomes: Vec<Outcome>,
    /// The writes before this position share no change, because they have been refused together.
    alone_until: usize,
}

impl<'a> Queue<'a> {
    fn open(&self) -> &[KeyWrite<'a>] {
        &self.writes[self.outcomes.len()..]
    }

    /// Returns the writes that may share the next change.
    fn next(&self) -> &[KeyWrite<'a>] {
        if self.outcomes.len() < self.alone_until { &self.open()[..1] } else { self.open() }
    }

    /// Records the outcomes of a change, unless it was refused for a size that only some of its writes may have caused.
    fn finish_change(&mut self, outcomes: Vec<Outcome>) {
        match outcomes[..] {
            [_, .., Outcome::Failed(Fault::TooLarge { .. } | Fault::OverQuota(_))] => {
                self.alone_until = self.outcomes.len() + outcomes.len();
            }
            _ => self.advance(outcomes),
        }
    }

    /// Records the outcomes of the next writes. After one that will be retried, the others of its request fail too.
    fn advance(&mut self, outcomes: impl IntoIterator<Item = Outcome>) {
        self.outcomes.extend(outcomes);
        let Some(fault) = self.outcomes.last().and_then(fault_behind) else { return };
        let frame = self.writes[self.outcomes.len() - 1].frame;
        let count = self.open().iter().take_while(|write| std::ptr::eq(write.frame, frame)).count();
        self.outcomes.extend(std::iter::repeat_n(Outcome::Failed(fault), count));
    }
}

/// Returns how many of the first keys, whose values have these sizes, one round takes.
fn round_len(sizes: impl Iterator<Item = u64>) -> usize {
    let mut total = 0;
    let fits = |size: &u64| {
        total += size;
        total - size < ROUND_BYTES_MAX
    };
    sizes.take_while(fits).count()
}

impl Serving<'_> {
    /// Executes changes and steps of transactions. Those that have not begun by `decline_at` are declined.
    pub(super) async fn change(
        &self,
        ops: &[PointOp<'_>],
        execution: Execution,
        decline_at: Option<Instant>,
    ) -> Vec<Outcome> {
        let (locks, others) = match self.await_turn(ops).await {
            Turn::Own(locks, others) => (locks, others),
            Turn::Over(outcomes) => return outcomes,
        };
        let (frame, other_requests) = (self.request.with_ops(()), others.requests());
        let (mut queues, mut by_key) = (Vec::<Queue<'_>>::new(), HashMap::new());
        let mut places = Vec::with_capacity(ops.len());
        for op in ops {
            let at = *by_key.entry(op.key).or_insert(queues.len());
            if at == queues.len() {
                queues.push(Queue::default());
            }
            queues[at].writes.push(KeyWrite { frame: &frame, op, spent: &self.spent });
            places.push(at);
        }
        for TakenRequest { frame, ops, spent } in &other_requests {
            queues[0].writes.extend(ops.iter().map(|op| KeyWrite { frame, op, spent }));
        }
        self.run_rounds(&mut queues, &frame, &execution, decline_at).await;
        let mut outcomes: Vec<_> = queues.into_iter().map(|queue| queue.outcomes.into_iter()).collect();
        let own = places.into_iter().filter_map(|at| outcomes[at].next()).collect();
        drop(other_requests);
        others.respond(&mut outcomes[0], self.awaited.lock().keys.get(&ops[0].hash).copied());
        drop(locks);
        own
    }

    async fn run_rounds(
        &self,
        queues: &mut [Queue<'_>],
        own: &PointFrame<()>,
        execution: &Execution,
        decline_at: Option<Instant>,
    ) {
        for round in 0.. {
            let mut open: Vec<&mut Queue<'_>> = queues.iter_mut().filter(|queue| !queue.open().is_empty()).collect();
            if open.is_empty() {
                return;
            }
            if round > 0 && (self.deadline.has_passed() || decline_at.is_some_and(|at| at <= Instant::now())) {
                for queue in open {
                    let is_own = std::ptr::eq(queue.open()[0].frame, own) && decline_at.is_some();
                    let fault = if is_own { Fault::OutOfTime } else { Fault::Busy };
                    queue.advance([Outcome::Failed(fault)]);
                }
                continue;
            }
            let now = self.tiering.base.clock.now();
            let ops = open.iter().map(|queue| queue.open()[0].op);
            open.truncate(round_len(ops.map(|op| self.engine.value_size(self.location(op), op.key, now))));
            let loaded = self.load_for_staging(&open.iter().map(|queue| queue.open()[0].op).collect::<Vec<_>>()).await;
            let (mut staged, mut owners) = (Vec::new(), Vec::new());
            for (at, (queue, loaded)) in open.iter_mut().zip(loaded).enumerate() {
                match self.stage(queue.next(), loaded, execution).await {
                    Ok(change) => {
                        staged.push(change);
                        owners.push(at);
                    }
                    Err(outcomes) => queue.advance(outcomes),
                }
            }
            for (at, outcomes) in owners.into_iter().zip(self.commit(staged).await) {
                open[at].finish_change(outcomes);
            }
        }
    }

    /// Stages the next writes of a key. `Err` has their outcomes if there is nothing to store or commit.
    async fn stage<'w>(
        &self,
        writes: &[KeyWrite<'w>],
        loaded: Result<Option<Item>, Fault>,
        execution: &Execution,
    ) -> Result<Staged<'w>, Vec<Outcome>> {
        let failed = |fault| vec![Outcome::Failed(fault)];
        let (loaded, first, now) = (loaded.map_err(failed)?, writes[0], self.tiering.base.clock.now());
        if !is_write(&first.op.action) {
            let steps = writes.iter().map(|write| write.op).take_while(|op| !is_write(&op.action));
            let request = self.request_with(steps.cloned().collect());
            let execution = execution.for_part().after(first.spent);
            let outcomes = self.settled(self.engine.execute_steps(&request, execution, loaded.as_slice(), now)).await;
            first.spent.add_reply_bytes(reply_bytes(&outcomes));
            return Err(outcomes);
        }
        match self.engine.stage_change(writes, loaded.as_slice(), now).map_err(failed)? {
            Some(change) => Ok(Staged::new(writes[change.write_count() - 1], change)),
            None => Err(vec![self.repeat(first).await]),
        }
    }

    /// Returns the outcome of a write that has been applied before. Its first attempt may not have reached the disks.
    async fn repeat(&self, KeyWrite { frame, op, .. }: KeyWrite<'_>) -> Outcome {
        let intent = match self.presence(op) {
            Presence::InTiers(strategy) => Intent::Store(Some(strategy)),
            Presence::Plain => Intent::Store(None),
            _ => Intent::Remove,
        };
        let plan = self.plan(op, intent, self.write_path(op, intent));
        self.before_write(op, plan);
        let outcomes = self.execute(&frame.with_ops(vec![op.clone()])).await;
        self.after_writes(std::slice::from_ref(op), plan.path, outcomes.iter().map(has_written));
        match (outcomes.into_iter().next(), &op.action) {
            // A failed primary had applied this swap, and the value that it replaced was lost with that primary.
            (Some(Outcome::Stored { .. }), Action::Swap { .. }) | (None, _) => Outcome::Failed(Fault::Unknown),
            (Some(outcome), _) => outcome,
        }
    }

    /// Loads the value that each operation needs, if only its row has it. The steps under a hold have theirs already, but a
    /// repeated commit must find the row that a failed primary has written for it.
    async fn load_for_staging(&self, ops: &[&PointOp<'_>]) -> Vec<Result<Option<Item>, Fault>> {
        let stub = |op: &&PointOp<'_>| {
            let needs_value = match &op.action {
                Action::Transact { acquires: false, step, .. } => self.request.retry && matches!(**step, Step::Commit),
                action => !action.is_blind_step(),
            };
            needs_value.then(|| self.engine.stub_of(self.location(op), op.key, self.tiering.base.clock.now()))?
        };
        let stubs: Vec<Option<Item>> = ops.iter().map(stub).collect();
        let key = |item: &Item| self.key(item.block.key(), item.block.is_in_tiers());
        let keys: Vec<RowKey> = stubs.iter().flatten().map(key).collect();
        let mut bodies =
            if keys.is_empty() { Vec::new() } else { self.store.get_each(&keys, self.deadline).await }.into_iter();
        let mut loaded = Vec::with_capacity(ops.len());
        for (op, stub) in ops.iter().zip(stubs) {
            let Some((item, body)) = stub.and_then(|item| Some((item, bodies.next()?))) else {
                loaded.push(Ok(None));
                continue;
            };
            let stamp = self.stamp(item.block.stub().map(|stub| stub.stamp).unwrap_or_default());
            let found = match body.map(|body| filled(self.store, &item, &body?, stamp)) {
                Ok(Some(found)) => Outcome::Hit(found),
                Ok(None) => self.reconcile(op, &item).await.unwrap_or_else(Outcome::Failed),
                Err(error) => self.read_elsewhere(op, &item, error).await,
            };
            loaded.push(match found {
                Outcome::Hit(item) => self.engine.for_staging(self.location(op), item).map(Some),
                Outcome::Failed(fault) => Err(fault),
                _ => Ok(None),
            });
        }
        loaded
    }

    /// Reads an item again whose row does not match its stub. That completes an interrupted write, which may be the caller's own.
    async fn reconcile(&self, op: &PointOp<'_>, stub: &Item) -> Result<Outcome, Fault> {
        if self.space.is_shared || stub.block.is_in_tiers() {
            return self.current(&peek(op)).await;
        }
        match self.space.locks(WritePath::Behind).local_row {
            true => self.local_key(op).read_locked(self.store, self.deadline).await,
            false => self.local_key(op).read(self.store, self.deadline).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_takes_a_bounded_size_of_values_but_at_least_one() {
        for (size, count) in [(100, 1_000), (1 << 20, 8), (32 << 20, 1)] {
            assert_eq!(round_len(std::iter::repeat_n(size, 1_000)), count, "{size}");
        }
    }
}
