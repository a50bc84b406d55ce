//! Writes that do not need the current value, such as sets and deletes. They update the row, then the engine's table,
//! and then clean up after failures.

use std::{collections::HashSet, time::Duration};

use ringhold_backends::{Home, Maker, Put, Row, RowKey, Stamp, WriteKind, row::body_of};
use ringhold_engine::{Item, Outcome, Overwrite, Prepared, RecordLocation};
use ringhold_model::{
    MembershipId, RouterId, Version,
    wire::{Action, Fault, NewRecord, PointOp, REPLY_BYTES_MAX, Ttl},
};
use tokio::time::Instant;

use super::{
    Serving,
    fate::{Fate, after_removal, fate},
    rows::staged,
    write_path::WritePath,
};
use crate::tiering::fault_of;

/// The time before the deadline from which no further round begins, because one that is cut off may have removed rows.
const ROUND_TIME: Duration = Duration::from_millis(500);

impl Serving<'_> {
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
                outcomes.resize_with(ops.len(), || Outcome::Failed(Fault::ReplyFull { max: REPLY_BYTES_MAX as u64 }));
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
    pub(super) async fn write_some(&self, mut ops: &[PointOp<'_>], write_path: WritePath) -> Vec<Outcome> {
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
                (Prepared::Go(_), Action::Set { .. }) if write_path.is_behind() => {
                    outcomes[at] = self.check_behind(&ops[at]).err().map(Outcome::Failed);
                }
                (Prepared::Go(ttl_ms), Action::Set { record, .. }) if write_path.has_row() => {
                    if let Action::Set { record, .. } = &mut staged[at].action
                        && record.ttl.is_kept()
                    {
                        // Resolve "keep the TTL" to a number now. The old record may be removed while the row is being
                        // written, and the new record must still expire with its row.
                        record.ttl = ttl_ms.map_or(Ttl::Never, Ttl::Millis).or_keep();
                    }
                    match self.row(&ops[at], record, stamps[at], (ttl_ms, write_path)) {
                        Some(row) => rows.push((at, row)),
                        None => outcomes[at] = Some(Outcome::Failed(Fault::Malformed)),
                    }
                }
                (Prepared::Go(_), _) if write_path == WritePath::Memory && !self.leaves_row(&ops[at]) => {}
                // The key has become a stored item while this write waited for its lock. The retry reads its value first.
                (Prepared::Go(_), Action::Increment { .. } | Action::Swap { .. } | Action::Touch { .. })
                    if self.is_in_tiers(&ops[at]) == Some(true) =>
                {
                    outcomes[at] = Some(Outcome::Failed(Fault::Busy));
                }
                (Prepared::Go(_), _) => match self.reserve_overwrite(&ops[at], None) {
                    Ok(room) => {
                        reserved.extend(room);
                        removals.push(at);
                    }
                    Err(Fault::Overloaded | Fault::Busy | Fault::OverQuota(_)) if !reserved.is_empty() => {
                        ops = &ops[..at];
                        outcomes.truncate(at);
                        break;
                    }
                    Err(fault) => outcomes[at] = Some(Outcome::Failed(fault)),
                },
                (Prepared::Known, _) => {}
            }
        }
        let kept = self.put_rows(rows, &mut outcomes).await;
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
    pub(super) fn reserve_overwrite(
        &self,
        op: &PointOp<'_>,
        former: Option<&Item>,
    ) -> Result<Option<Overwrite<'_>>, Fault> {
        if !matches!(op.action, Action::Set { .. } | Action::Swap { .. }) || self.is_in_tiers(op) != Some(true) {
            return Ok(None);
        }
        self.engine.reserve_overwrite(self.request, op, former, self.tiering.base.clock.now()).map(Some)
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
            (Action::Set { n, record }, Outcome::Failed(Fault::Overloaded)) => {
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
        let peek = PointOp { action: Action::Peek, ..op.clone() };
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
    pub(super) async fn put_rows(&self, rows: Vec<(usize, Row)>, outcomes: &mut [Option<Outcome>]) -> HashSet<usize> {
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
                Put::Refused(error) => outcomes[at] = Some(failed(error)),
            }
        }
        kept
    }

    pub(super) fn row(
        &self,
        op: &PointOp<'_>,
        record: &NewRecord<'_>,
        number: Version,
        (ttl_ms, write_path): (Option<u64>, WritePath),
    ) -> Option<Row> {
        let (stamp, wall_ms) = (self.stamp(number), self.tiering.base.clock.now().wall_ms);
        let location =
            RecordLocation { namespace: self.request.namespace, backend: self.request.backend, hash: op.hash };
        let home = self.engine.home(location).map(|(generation, since)| Home {
            namespace: location.namespace,
            generation,
            since: if self.store.is_shared() { MembershipId(0) } else { since },
        });
        let maker = maker(self.request.router, &op.action);
        let body = body_of((op.key, stamp), record, (maker, home), (wall_ms, ttl_ms))?;
        // A local store would judge the TTL by this machine's clock, which may be wrong.
        let ttl_ms = ttl_ms.filter(|_| self.store.is_shared());
        Some(Row { key: self.key(op.key, write_path.is_in_tiers()), stamp, ttl_ms, body })
    }
}

fn maker(router: RouterId, action: &Action<'_>) -> Option<Maker> {
    let (n, kind) = match *action {
        Action::Get
        | Action::Peek
        | Action::Pick(_)
        | Action::Latest
        | Action::PeekLatest
        | Action::Claim { .. }
        | Action::Query(_)
        | Action::Run { .. }
        | Action::Transact { .. }
        | Action::Delete { .. }
        | Action::Edit { .. } => return None,
        Action::Set { n, .. } | Action::Swap { n, .. } => (n, WriteKind::Set),
        Action::Increment { n, .. } => (n, WriteKind::Increment),
        Action::Touch { n, .. } => (n, WriteKind::Touch),
    };
    Some(Maker { router, n, kind })
}
