//! Standbys: restarted nodes that have left a range which nobody serves, and still have all its rows (rule C10).
//!
//! A standby serves nothing. The range's members wait for it as for any member, so they acknowledge no write that its
//! rows would lack. A primary that serves again releases it, and if all members are lost, the standby restores the range.

use std::borrow::Cow;

use super::{
    state::{ClusterState, Member, RangeRecord},
    step::Change,
};
use crate::ids::{NodeId, RangeId};

impl ClusterState {
    /// Returns the standbys of a range, with the memberships that they had in it.
    pub fn standbys(&self, range: RangeId) -> &[Member] {
        self.standbys.get(&range).map_or(&[], Vec::as_slice)
    }

    /// Returns the ranges of which `node` is a standby.
    pub fn standby_ranges(&self, node: NodeId) -> impl Iterator<Item = (RangeId, Member)> {
        let own = move |members: &[Member]| members.iter().find(|member| member.node == node).copied();
        self.standbys.iter().filter_map(move |(range, members)| Some((*range, own(members)?)))
    }

    /// Returns the layout of a range as `node` must replicate it: for a member, it includes the standbys.
    pub fn replicated_layout(&self, range: RangeId, node: NodeId) -> Option<Cow<'_, RangeRecord>> {
        let mut record = Cow::Borrowed(self.range(range)?);
        if !self.standbys(range).is_empty() && record.has_member(node) {
            record.to_mut().in_sync.extend(self.standbys(range));
        }
        Some(record)
    }

    /// Takes a range's layout from a state that may be `newer`, without its pending member.
    pub fn adopt_alone(&mut self, range: RangeId, newer: &Self) {
        let at = usize::from(range.0);
        self.ranges[at] = RangeRecord { pending: None, ..newer.ranges[at].clone() };
        self.standbys.remove(&range);
    }

    /// Returns the removals that release the standbys of the ranges that `node` leads.
    pub fn standby_releases(&self, node: NodeId) -> impl Iterator<Item = Change> {
        let led = move |range| self.range(range).filter(|record| record.primary == Some(node));
        let all = self.standbys.iter().flat_map(|(range, members)| members.iter().map(|member| (*range, *member)));
        all.filter_map(move |(range, member)| Some(Change { range, epoch: led(range)?.epoch, member }))
    }
}
