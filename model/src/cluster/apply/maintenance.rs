//! Applies the commands of maintenance mode.

use crate::{
    cluster::{command::Reply, state::ClusterState},
    ids::{Incarnation, NodeId},
};

impl ClusterState {
    pub(super) fn set_maintenance(&mut self, index: u64, seconds: u32) -> Reply {
        let mut maintenance = self.maintenance.take().unwrap_or_default();
        (maintenance.seconds_left, maintenance.counted_at) = (seconds, index);
        self.maintenance = (seconds > 0).then_some(maintenance);
        Reply::Done
    }

    pub(super) fn count_maintenance(&mut self, index: u64, since: u64, seconds: u32) -> Reply {
        match self.maintenance.as_ref().filter(|maintenance| maintenance.counted_at == since) {
            Some(maintenance) => self.set_maintenance(index, maintenance.seconds_left.saturating_sub(seconds)),
            None => Reply::Moved(0),
        }
    }

    pub(super) fn note_saving(&mut self, node: NodeId, incarnation: Incarnation) -> Reply {
        let is_current = self.is_current_incarnation(node, incarnation);
        let Some(maintenance) = self.maintenance.as_mut().filter(|_| is_current) else { return Reply::Moved(0) };
        maintenance.saving.insert(node, incarnation);
        Reply::Done
    }
}
