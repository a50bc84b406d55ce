//! Stores the rows of staged changes, commits them in the engine, and cleans up after those that fail.

use std::collections::{BTreeMap, HashSet};

use futures_util::future::join_all;
use ringhold_backends::{Maker, Row, WriteKind};
use ringhold_engine::{Executed, KeyWrite, Outcome, Overwrite, Presence, StagedChange};
use ringhold_model::{
    Version,
    value::{Kind, Stub, Tier},
    wire::{Action, Fault, NewRecord, PointOp},
};

use super::{
    Serving,
    durability::DiskWait,
    fate::{after_removal, finds_no_room},
    plan::{Intent, Locks, WritePath},
};

/// A staged change on its way to the table.
pub(super) struct Staged<'a> {
    /// The last of the writes that share it.
    last: KeyWrite<'a>,
    change: StagedChange,
    intent: Intent,
    outcome: Outcome,
}

/// The step that a change needs in the store before its commit.
enum Before<'a> {
    Nothing,
    Put(Row),
    /// The key's row is removed, and this room is reserved until the commit.
    Remove(Option<Overwrite<'a>>),
}

impl<'a> Staged<'a> {
    pub(super) fn new(last: KeyWrite<'a>, change: StagedChange) -> Self {
        let intent = change.plain().map_or(Intent::Remove, |block| Intent::Store(block.strategy()));
        Self { last, change, intent, outcome: Outcome::Failed(Fault::Unknown) }
    }

    /// Returns what a new primary needs to complete the change from its row.
    fn maker(&self) -> Maker {
        let kind = match self.last.op.action {
            Action::Swap { .. } => WriteKind::Set,
            Action::Increment { .. } => WriteKind::Increment,
            Action::Touch { .. } => WriteKind::Touch,
            _ => WriteKind::Results(self.change.encoded_results().into()),
        };
        Maker { router: self.last.frame.router, n: self.last.op.action.n().unwrap_or_default(), kind }
    }
}

impl Serving<'_> {
    /// Stores and commits changes of distinct keys, whose request locks the caller holds. Returns the outcomes of each one's writes.
    pub(super) async fn commit(&self, mut all: Vec<Staged<'_>>) -> Vec<Vec<Outcome>> {
        let (mut by_path, mut unchanged) = (BTreeMap::<WritePath, Vec<&mut Staged<'_>>>::new(), Vec::new());
        for staged in &mut all {
            match staged.change.has_effect() {
                true => by_path.entry(self.write_path(staged.last.op, staged.intent)).or_default().push(staged),
                false => unchanged.push(staged),
            }
        }
        let outcomes = self.commit_in_engine(&mut unchanged, &[]).await;
        unchanged.into_iter().zip(outcomes).for_each(|(staged, outcome)| staged.outcome = outcome);
        for (path, mut changes) in by_path {
            self.commit_on(path, &mut changes).await;
            // Unwritten values cannot be evicted. A write that finds no room among them is written through, which needs none.
            changes.retain(|staged| path == WritePath::LocalBehind && finds_no_room(&staged.outcome));
            if !changes.is_empty() && !self.deadline.has_passed() {
                self.commit_on(WritePath::Tiers, &mut changes).await;
            }
        }
        all.into_iter().map(|staged| staged.change.into_outcomes(staged.outcome)).collect()
    }

    async fn commit_on(&self, path: WritePath, changes: &mut [&mut Staged<'_>]) {
        let ops: Vec<PointOp<'_>> = changes.iter().map(|staged| staged.last.op.clone()).collect();
        let outcomes = match self.try_commit_on(path, &ops, changes).await {
            Ok(outcomes) => outcomes,
            Err(fault) => vec![Outcome::Failed(fault); ops.len()],
        };
        // A change has its effect even if its last write has only read, or was refused.
        self.after_writes(&ops, path, outcomes.iter().map(|outcome| !matches!(outcome, Outcome::Failed(_))));
        for (staged, outcome) in changes.iter_mut().zip(outcomes) {
            if staged.intent == Intent::Remove && self.space.waits_for_disks(path) {
                self.awaited.lock().add(staged.last.op.hash, DiskWait::Removed);
            }
            staged.outcome = outcome;
        }
    }

    async fn try_commit_on(
        &self,
        path: WritePath,
        ops: &[PointOp<'_>],
        changes: &mut [&mut Staged<'_>],
    ) -> Result<Vec<Outcome>, Fault> {
        self.note_tiers(path).await?;
        let (held, needed) = (self.space.locks(WritePath::Behind), self.space.locks(path));
        let _locks = self.lock_rows(ops, Locks { local_row: needed.local_row && !held.local_row, ..needed }).await?;
        let stamps: Vec<Version> = ops.iter().map(|op| self.tiering.stores.next_stamp(op.epoch)).collect();
        let mut failures: Vec<Option<Outcome>> = vec![None; ops.len()];
        let (mut rows, mut removals, mut reserved) = (Vec::new(), Vec::new(), Vec::new());
        for (at, staged) in changes.iter_mut().enumerate() {
            match self.prepare_change(staged, stamps[at], path) {
                Ok(Before::Nothing) => {}
                Ok(Before::Put(row)) => rows.push((at, row)),
                Ok(Before::Remove(room)) => {
                    reserved.extend(room);
                    removals.push(at);
                }
                Err(fault) => failures[at] = Some(Outcome::Failed(fault)),
            }
        }
        let mut kept = self.put_rows(ops, rows, &mut failures).await;
        let removed = self.remove_first((ops, path), &stamps, removals, &mut failures).await;
        let mut outcomes = self.commit_in_engine(changes, &failures).await;
        if path == WritePath::Tiers {
            self.commit_uncached(changes, &stamps, &kept, &mut outcomes).await;
        }
        for at in kept
            .iter()
            .filter(|at| changes[**at].intent == Intent::Remove && !matches!(outcomes[**at], Outcome::Failed(_)))
        {
            let tier = if path.is_in_tiers() { Tier::Both } else { Tier::Backend };
            self.engine.discard_row(
                self.location(&ops[*at]),
                ops[*at].key,
                Stub::new(stamps[*at], tier, Kind::Json, b"null"),
            );
        }
        // A committed change needs its row even if its last write has only read, or has found its condition unmet.
        kept.retain(|at| matches!(outcomes[*at], Outcome::Failed(_)));
        let mut outcomes: Vec<Option<Outcome>> = outcomes.into_iter().map(Some).collect();
        removed.into_iter().for_each(|at| after_removal(&mut outcomes[at]));
        self.clean_up((ops, path), &stamps, &kept, &mut outcomes).await;
        Ok(outcomes.into_iter().flatten().collect())
    }

    /// Checks that a change can take its path, and gives its record the form that it has there.
    fn prepare_change(&self, staged: &mut Staged<'_>, stamp: Version, path: WritePath) -> Result<Before<'_>, Fault> {
        let (op, now) = (staged.last.op, self.tiering.base.clock.now());
        let plan = self.plan(op, staged.intent, path);
        self.before_write(op, plan);
        let Some(plain) = staged.change.plain().cloned() else {
            // An intent records its removal already, and a full store would refuse a row for that.
            return Ok(match path.has_row() && op.action.decided_transaction().is_none() {
                true => Before::Put(self.removal_row(op, stamp, staged.maker(), path)?),
                false if plan.removes_row => Before::Remove(None),
                false => Before::Nothing,
            });
        };
        let record = NewRecord { ttl: staged.change.ttl(now), ..plain.record() };
        match path {
            WritePath::Memory if !plan.removes_row => return Ok(Before::Nothing),
            WritePath::Memory => {
                let loses_item = matches!(self.presence(op), Presence::InTiers(_));
                let room = loses_item.then(|| self.engine.reserve_for_change(staged.last, &staged.change, now));
                return Ok(Before::Remove(room.transpose()?));
            }
            WritePath::Disk => self.check_disk()?,
            WritePath::Behind | WritePath::LocalBehind => {
                self.check_behind(op).and_then(|()| self.check_row_fits(op, &record))?
            }
            WritePath::Shared | WritePath::Tiers => {}
        }
        self.engine.keep_as(staged.last, &mut staged.change, path.kept(stamp, record.data_type, record.value), now)?;
        if path.has_row() {
            self.row(op, &record, stamp, Some(staged.maker()), path).map(Before::Put)
        } else {
            Ok(Before::Nothing)
        }
    }

    /// Commits the changes that have no failure yet, and waits for their replicas.
    async fn commit_in_engine(&self, changes: &mut [&mut Staged<'_>], failures: &[Option<Outcome>]) -> Vec<Outcome> {
        let commit = |(at, staged): (usize, &mut &mut Staged<'_>)| {
            let executed = match failures.get(at) {
                Some(Some(failure)) => Executed { outcomes: vec![failure.clone()], commit: None },
                _ => self.engine.commit_change(staged.last, &mut staged.change, self.tiering.base.clock.now()),
            };
            self.settled(executed)
        };
        let commits: Vec<_> = changes.iter_mut().enumerate().map(commit).collect();
        join_all(commits).await.into_iter().flatten().collect()
    }

    /// Commits the changes whose rows are `kept` again without their cached values, if those found no room. Memory is then
    /// full of replicas that only other primaries can evict.
    async fn commit_uncached(
        &self,
        changes: &mut [&mut Staged<'_>],
        stamps: &[Version],
        kept: &HashSet<usize>,
        outcomes: &mut [Outcome],
    ) {
        for (at, staged) in changes.iter_mut().enumerate() {
            let lacks_room = kept.contains(&at) && finds_no_room(&outcomes[at]);
            let Some(plain) = staged.change.plain().filter(|_| lacks_room) else { continue };
            let ((form, _), now) =
                (WritePath::Tiers.kept(stamps[at], plain.data_type(), plain.value()), self.tiering.base.clock.now());
            if self.engine.keep_as(staged.last, &mut staged.change, (form, &[]), now).is_ok() {
                let committed = self.settled(self.engine.commit_change(staged.last, &mut staged.change, now)).await;
                committed.into_iter().for_each(|outcome| outcomes[at] = outcome);
            }
        }
    }
}
