//! Acknowledges write-behind writes from replicated memory, in namespaces with `write_behind_ack=memory`.

use ringhold_engine::{Outcome, Presence};
use ringhold_model::{config::WriteBehindAck, wire::PointOp};

use super::{Serving, WritePath, fate::finds_no_room};

impl Serving<'_> {
    /// Returns whether committed write-behind writes may be acknowledged before the disks have them.
    ///
    /// The replicas are counted after the commit, because a write also commits when its only other replica is excluded.
    pub(super) fn may_acknowledge(&self, ops: &[PointOp<'_>], is_written: impl Iterator<Item = bool>) -> bool {
        let (base, state) = (&self.tiering.base, self.tiering.base.control.state());
        if !self.space.defers_rows
            || base.is_leaving()
            || state.write_behind_ack(self.request.namespace) != WriteBehindAck::Memory
        {
            return false;
        }
        let written: Vec<_> =
            ops.iter().zip(is_written).filter_map(|(op, is_written)| is_written.then_some(op)).collect();
        let locations: Vec<_> = written.iter().map(|op| self.location(op)).collect();
        let is_replicated = !locations.is_empty()
            // A write with an expiry time in the past is a removal.
            && written.into_iter().all(|op| matches!(self.presence(op), Presence::InTiers(_)))
            && locations.iter().all(|location| self.engine.leads_with_replica(*location));
        if !is_replicated {
            return false;
        }
        let mut unsynced = self.tiering.unsynced(self.request.backend).lock();
        if !locations.iter().all(|location| self.tiering.takeovers.is_confirmed(&state, *location)) {
            unsynced.count_waits(locations.len());
            return false;
        }
        unsynced.admit(&locations, base.clock.now().mono_ms)
    }

    /// Repeats the sets to a local backend that found no room in memory, where unwritten values cannot be evicted.
    /// They are written through, which needs no room for the value. Returns whether there were any.
    pub(super) async fn write_through_if_full(
        &self,
        ops: &[PointOp<'_>],
        write_path: WritePath,
        outcomes: &mut [Outcome],
    ) -> bool {
        if write_path != WritePath::LocalBehind || !outcomes.iter().any(finds_no_room) || self.deadline.has_passed() {
            return false;
        }
        let refused = ops.iter().zip(outcomes).filter(|(_, outcome)| finds_no_room(outcome));
        let (ops, outcomes): (Vec<_>, Vec<_>) = refused.map(|(op, outcome)| (op.clone(), outcome)).unzip();
        let repeated = self.write(&ops, WritePath::Tiers, None).await;
        outcomes.into_iter().zip(repeated).for_each(|(outcome, repeated)| *outcome = repeated);
        true
    }
}
