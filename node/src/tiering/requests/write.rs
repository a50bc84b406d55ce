//! Sets and deletes, which do not need the current value. They update the row, then the engine's table,
//! and then clean up after failures.

use std::{collections::HashSet, time::Duration};

use ringhold_backends::{Error, Maker, Put, Row, RowKey, Stamp, WriteKind};
use ringhold_engine::{Execution, Outcome, Overwrite, Prepared, Presence};
use ringhold_model::{
    Version,
    wire::{Action, Fault, NewRecord, PointOp},
};
use tokio::time::Instant;

use super::{
    Serving,
    checks::intent_of,
    durability::has_written,
    fate::{Fate, after_removal, fate, finds_no_room},
    is_write,
    plan::WritePath,
    rows::staged,
};
use crate::{execution::slices, tiering::fault_of};

/// The time before the deadline from which no further round begins, because one that is cut off may have removed rows.
const ROUND_TIME: Duration = Duration::from_millis(500);

impl Serving<'_> {
    /// Executes writes that need no staging by the node: sets and deletes of distinct keys, or anything in memory.
    pub(super) async fn write_directly(
        &self,
        ops: &[PointOp<'_>],
        mut path: WritePath,
        execution: Execution,
        decline_at: Option<Instant>,
    ) -> Vec<Outcome> {
        let mut removes_row = false;
        for op in ops.iter().filter(|op| is_write(&op.action)) {
            let plan = self.plan(op, intent_of(op), path);
            removes_row |= plan.removes_row && matches!(op.action, Action::Set { .. } | Action::Delete { .. });
            self.before_write(op, plan);
        }
        let mut outcomes = match path {
            WritePath::Disk => self.write_local(ops).await,
            WritePath::Memory if !removes_row => {
                slices::execute(&self.tiering.executor, self.engine, &self.request_with(ops.to_vec()), execution)
                    .await
                    .settled()
                    .await
            }
            _ => self.write(ops, path, decline_at).await,
        };
        if self.write_through_if_full(ops, path, &mut outcomes).await {
            path = WritePath::Tiers;
        }
        self.after_writes(ops, path, outcomes.iter().map(has_written));
        outcomes
    }

    /// Executes writes of distinct keys, in as many rounds as their room requires. Those that have not begun by `decline_at`
    /// are declined.
    pub(super) async fn write(
        &self,
        ops: &[PointOp<'_>],
        write_path: WritePath,
        decline_at: Option<Instant>,
    ) -> Vec<Outcome> {
        let mut outcomes = self.write_some(ops, write_path).await;
        while outcomes.len() < ops.len() {
            if decline_at.is_some_and(|at| at <= Instant::now()) {
                outcomes.resize_with(ops.len(), || Outcome::Failed(Fault::OutOfTime));
            } else if self.deadline.remaining() < ROUND_TIME {
                outcomes.resize_with(ops.len(), || Outcome::Failed(Fault::Busy));
            } else {
                outcomes.extend(self.write_some(&ops[outcomes.len()..], write_path).await);
            }
        }
        outcomes
    }

    /// Executes the first writes, at least one, and returns their outcomes. It stops at an overwrite of a stored item for
    /// which the earlier ones have left no room.
    async fn write_some(&self, mut ops: &[PointOp<'_>], write_path: WritePath) -> Vec<Outcome> {
        let locks = match self.note_tiers(write_path).await {
            Ok(()) => self.lock(ops, write_path).await,
            Err(fault) => Err(fault),
        };
        let _locks = match locks {
            Ok(locks) => locks,
            Err(fault) => return ops.iter().map(|_| Outcome::Failed(fault.clone())).collect(),
        };
        let stamps: Vec<Version> = ops.iter().map(|op| self.tiering.stores.next_stamp(op.epoch)).collect();
        let mut staged: Vec<PointOp<'_>> =
            ops.iter().zip(&stamps).map(|(op, stamp)| staged(op, *stamp, write_path)).collect();
        let prepared = self.engine.prepare(&self.request_with(staged.clone()), self.tiering.base.clock.now());
        let mut outcomes: Vec<Option<Outcome>> = ops.iter().map(|_| None).collect();
        let (mut rows, mut removals, mut reserved) = (Vec::new(), Vec::new(), Vec::new());
        for (at, prepared) in prepared.into_iter().enumerate() {
            match (prepared, &ops[at].action) {
                (Prepared::Told(outcome), _) => outcomes[at] = Some(outcome),
                (Prepared::Go(ttl), Action::Set { record, .. }) if write_path.is_behind() => {
                    let record = NewRecord { ttl, ..record.clone() };
                    let checked = self.check_behind(&ops[at]).and_then(|()| self.check_row_fits(&ops[at], &record));
                    outcomes[at] = checked.err().map(Outcome::Failed);
                }
                (Prepared::Go(ttl), Action::Set { n, record }) if write_path.has_row() => {
                    if let Action::Set { record, .. } = &mut staged[at].action
                        && record.ttl.is_kept()
                    {
                        // Resolve "keep the TTL" to a number now. The old record may be removed while the row is being
                        // written, and the new record must still expire with its row.
                        record.ttl = ttl.or_keep();
                    }
                    let maker = Maker { router: self.request.router, n: *n, kind: WriteKind::Set };
                    match self.row(&ops[at], &NewRecord { ttl, ..record.clone() }, stamps[at], Some(maker), write_path)
                    {
                        Ok(row) => rows.push((at, row)),
                        Err(fault) => outcomes[at] = Some(Outcome::Failed(fault)),
                    }
                }
                (Prepared::Go(_), _) if !self.plan(&ops[at], intent_of(&ops[at]), write_path).removes_row => {}
                (Prepared::Go(_), _) => match self.reserve_overwrite(&ops[at]) {
                    Ok(room) => {
                        reserved.extend(room);
                        removals.push(at);
                    }
                    Err(Fault::NoRoom | Fault::MakingRoom | Fault::Busy | Fault::OverQuota(_))
                        if !reserved.is_empty() =>
                    {
                        ops = &ops[..at];
                        outcomes.truncate(at);
                        break;
                    }
                    Err(fault) => outcomes[at] = Some(Outcome::Failed(fault)),
                },
                (Prepared::Known, _) => {}
            }
        }
        let kept = self.put_rows(ops, rows, &mut outcomes).await;
        let removed = self.remove_first((ops, write_path), &stamps, removals, &mut outcomes).await;
        let going: Vec<usize> = (0..ops.len()).filter(|at| outcomes[*at].is_none()).collect();
        let request = self.request_with(going.iter().map(|at| staged[*at].clone()).collect());
        let mut done = self.execute(&request).await;
        if write_path == WritePath::Tiers {
            self.keep_uncached(&request.ops, &mut done).await;
        }
        for (at, outcome) in going.into_iter().zip(done) {
            outcomes[at] = Some(outcome);
        }
        removed.into_iter().for_each(|at| after_removal(&mut outcomes[at]));
        self.clean_up((ops, write_path), &stamps, &kept, &mut outcomes).await;
        outcomes.into_iter().map(|outcome| outcome.unwrap_or(Outcome::Failed(Fault::Unknown))).collect()
    }

    /// Reserves the room for a write whose key's row is removed first, if the write stores a value over a stored item.
    fn reserve_overwrite(&self, op: &PointOp<'_>) -> Result<Option<Overwrite<'_>>, Fault> {
        if !matches!(op.action, Action::Set { .. }) || !matches!(self.presence(op), Presence::InTiers(_)) {
            return Ok(None);
        }
        self.engine.reserve_overwrite(self.request, op, self.tiering.base.clock.now()).map(Some)
    }

    /// Removes rows before the engine removes their records, so that a restart of all nodes cannot restore the items.
    /// Returns the indexes of the writes whose rows are gone, and sets the outcome of the others to the failure.
    pub(super) async fn remove_first(
        &self,
        (ops, write_path): (&[PointOp<'_>], WritePath),
        stamps: &[Version],
        mut removals: Vec<usize>,
        outcomes: &mut [Option<Outcome>],
    ) -> Vec<usize> {
        let row = |at: &usize| (self.key(ops[*at].key, write_path != WritePath::Shared), self.stamp(stamps[*at]));
        let removed = self.remove_rows(removals.iter().map(row).collect()).await;
        for (at, removed) in removals.iter().zip(removed) {
            outcomes[*at] = removed.err().map(Outcome::Failed);
        }
        removals.retain(|at| outcomes[*at].is_none());
        removals
    }

    /// Retries the write-through sets that found no room in memory, which is full of replicas that only other primaries
    /// can evict. The retry stores only the stub, without a cached value.
    async fn keep_uncached(&self, ops: &[PointOp<'_>], done: &mut [Outcome]) {
        let uncached = |(at, outcome): (usize, &Outcome)| match (&ops[at].action, outcome) {
            (Action::Set { n, record }, _) if finds_no_room(outcome) => {
                let action = Action::Set { n: *n, record: NewRecord { value: &[], ..record.clone() } };
                Some((at, PointOp { action, ..ops[at].clone() }))
            }
            _ => None,
        };
        let uncached: Vec<(usize, PointOp<'_>)> = done.iter().enumerate().filter_map(uncached).collect();
        if !uncached.is_empty() {
            let request = self.request_with(uncached.iter().map(|(_, op)| op.clone()).collect());
            for ((at, _), outcome) in uncached.iter().zip(self.execute(&request).await) {
                done[*at] = outcome;
            }
        }
    }

    /// Removes the rows of writes that the engine rejected, and marks uncertain outcomes as `Unknown`. `kept` holds the
    /// indexes of the writes whose rows were stored.
    pub(super) async fn clean_up(
        &self,
        (ops, write_path): (&[PointOp<'_>], WritePath),
        stamps: &[Version],
        kept: &HashSet<usize>,
        outcomes: &mut [Option<Outcome>],
    ) {
        let mut gone = Vec::new();
        for (at, outcome) in outcomes.iter_mut().enumerate().filter(|(at, _)| kept.contains(at)) {
            if outcome.as_mut().is_some_and(|outcome| fate(outcome, || self.has_record(&ops[at])) == Fate::Remove) {
                gone.push(at);
            }
        }
        let row = |at: &usize| (self.key(ops[*at].key, write_path.is_in_tiers()), self.stamp(stamps[*at]));
        let removed = self.remove_rows(gone.iter().map(row).collect()).await;
        // A row that could not be removed is an orphan until a sweep deletes it. If all nodes restart before then, the
        // row is restored, so the write's outcome is unknown.
        for (at, _) in gone.into_iter().zip(removed).filter(|(_, removed)| removed.is_err()) {
            outcomes[at] = Some(Outcome::Failed(Fault::Unknown));
        }
    }

    /// Returns whether the key may have a record. The caller must hold the key's lock.
    fn has_record(&self, op: &PointOp<'_>) -> bool {
        let peek = PointOp { action: Action::PeekLatest, ..op.clone() };
        let found = self.engine.execute(&self.request_with(vec![peek]), self.tiering.base.clock.now()).outcomes;
        !matches!(found[..], [Outcome::Miss])
    }

    /// Removes rows and returns one result per row.
    async fn remove_rows(&self, rows: Vec<(RowKey, Stamp)>) -> Vec<Result<(), Fault>> {
        let removed = self.store.remove_each(&rows, self.deadline).await;
        let fault = |error| fault_of(self.store.backend(), error, true);
        removed.into_iter().map(|removed| removed.map(drop).map_err(fault)).collect()
    }

    /// Writes rows to the backend. Returns the indexes of the writes whose rows were stored, and sets the outcome of
    /// the others to the failure.
    pub(super) async fn put_rows(
        &self,
        ops: &[PointOp<'_>],
        rows: Vec<(usize, Row)>,
        outcomes: &mut [Option<Outcome>],
    ) -> HashSet<usize> {
        let (positions, rows): (Vec<usize>, Vec<Row>) = rows.into_iter().unzip();
        if rows.is_empty() {
            return HashSet::new();
        }
        let failed = |error| Outcome::Failed(fault_of(self.store.backend(), error, true));
        let puts = match self.tiering.put_items(self.store, &rows, self.deadline).await {
            Ok(puts) => puts,
            Err(error) => rows.iter().map(|_| Put::Refused(error.clone())).collect(),
        };
        let mut kept = HashSet::new();
        for (at, put) in positions.into_iter().zip(puts) {
            match put {
                Put::Stored => {
                    kept.insert(at);
                }
                // The backend has a newer row, so another node must have become the primary. `Busy` makes the router
                // retry.
                Put::Outdated => outcomes[at] = Some(Outcome::Failed(Fault::Busy)),
                Put::Refused(error) => {
                    if let (Error::Unfit(_), Some(transaction)) = (&error, ops[at].action.decided_transaction()) {
                        tracing::warn!(%error, "the backend rejects an item of a committed transaction, which is evicted instead");
                        self.engine.void_intent(ops[at].hash, transaction);
                    }
                    outcomes[at] = Some(failed(error));
                }
            }
        }
        kept
    }
}
