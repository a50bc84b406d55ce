//! Keeps the start of a restarted node from losing the rows on its disks (rule C10, decision 41).
//!
//! A node with intact rows becomes a standby of the ranges that nobody serves. One with doubtful rows delays its start instead.

use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed, time::Duration};

use ringhold_model::{
    NodeId, RangeId,
    cluster::{ClusterState, Command, Maintenance, NodeState, RangeRecord, SavedRanges},
    fail_point::FailPoint,
    wire::{Fault, Method},
};
use ringhold_rpc::Deadline;

use crate::{
    leasing::now_ms,
    presence::{Presence, PresenceRequest},
    propose::propose_own,
    runtime::CALL_MAX,
    shared::Shared,
};

/// The time that running members get to renew their leases before the node concludes that they are down.
const RENEWALS_MAX: Duration = Duration::from_secs(2);

/// The time by which a node with an outdated store waits longer than the one with the next lower id. It exceeds a commit.
const STAGGER: Duration = Duration::from_millis(500);

/// The timeout for turning maintenance mode on.
const PROPOSAL_MAX: Duration = Duration::from_secs(5);

/// The state of a node's wait across the attempts to start.
#[derive(Default)]
pub(crate) struct RowsGate {
    /// The time from which members without a lease count as down.
    settles_at: Option<Deadline>,
    /// Whether the cluster has rejected this node's start.
    pub(crate) is_rejected: bool,
    /// Whether the data plane's check has passed. Until then, no other node may leave its ranges to this one.
    can_restore: bool,
    /// The time from which a node with doubtful rows no longer expects an intact member.
    doubt_ends: Option<Deadline>,
    /// If the start that the gate has allowed makes the node a standby, the nodes in whose ranges it does not.
    pub(crate) stands_by_unless: Option<Vec<NodeId>>,
}

impl RowsGate {
    /// Returns whether the node may propose its start now. It ends the node if the data plane cannot restore its ranges.
    pub(crate) async fn is_open(&mut self, shared: &Shared, me: NodeId) -> bool {
        self.stands_by_unless = None;
        let Some(check) = shared.restore_check.get() else { return true };
        let state = shared.view.state();
        if unsaved_ranges(shared, &state, me).next().is_none() && state.standby_ranges(me).next().is_none() {
            return true;
        }
        let presence = self.ask_leader(shared, me).await;
        let state = shared.view.state();
        let Some(presence) = presence.filter(|presence| presence.applied <= state.applied) else { return false };
        let is_settled = self.settles_at.get_or_insert_with(|| Deadline::after(RENEWALS_MAX)).has_passed();

        let unserved = unsaved_ranges(shared, &state, me).filter(|(_, record)| !presence.is_served(record));
        let needed = unserved.map(|(range, _)| range).chain(state.standby_ranges(me).map(|(range, _)| range)).collect();
        let checked = check(&state, &needed);
        self.can_restore = checked.is_ok() && !self.defers_to_others(shared, &state, me);
        if let Err(reason) = checked {
            if is_settled {
                refuse(shared, reason).await;
            }
            return false;
        }
        if FailPoint::LeaveToAbsentMembers.is_set() {
            return true;
        }
        let mut awaited: BTreeSet<_> =
            unsaved_ranges(shared, &state, me).flat_map(|(_, record)| presence.awaited(record, me)).collect();
        let late = late_members(&state, me);
        // A standby that has begun to doubt its rows may still have the only ones, so it keeps them once its wait has ended.
        let vouches = !shared.doubts_rows.load(Relaxed) || (!late.is_empty() && self.can_restore);
        if vouches {
            self.stands_by_unless = (!needed.is_empty()).then(|| presence.serving.into_iter().collect());
            return awaited.is_empty() || is_settled;
        }
        awaited.extend(late.into_iter().filter(|node| !presence.has_returned(*node)));
        let obstacle = (is_settled && !awaited.is_empty()).then(|| describe_wait(&state, &awaited));
        if std::mem::replace(&mut *shared.start_obstacle.lock(), obstacle.clone()) != obstacle {
            obstacle.into_iter().for_each(|obstacle| tracing::warn!("{obstacle}"));
        }
        awaited.is_empty()
    }

    /// Returns whether this node has doubtful rows, and so must not be a range's last member (rule R9). The others then wait for
    /// it as if it were absent, and it starts first. That ends after `reset_after_s`, because they may be doubtful or gone too.
    /// An outdated store waits twice as long, so that it loses to one that is only damaged.
    fn defers_to_others(&mut self, shared: &Shared, state: &ClusterState, me: NodeId) -> bool {
        let mut timeout = Duration::from_secs(state.settings.reset_after_s.into());
        if shared.has_outdated_store.load(Relaxed) {
            // Two such nodes must not start at once, or each would give up its saved ranges for the other.
            timeout = timeout * 2
                + STAGGER * state.nodes.range(..me).filter(|(_, node)| node.state != NodeState::Gone).count() as u32;
        }
        let has_ended = self.doubt_ends.get_or_insert_with(|| Deadline::after(timeout)).has_passed();
        shared.doubts_rows.load(Relaxed) && (!has_ended || state.maintenance.is_some())
    }

    async fn ask_leader(&self, shared: &Shared, me: NodeId) -> Option<Presence> {
        let request = PresenceRequest {
            boot: shared.me().boot,
            uptime_ms: now_ms() - shared.began_ms,
            can_start: self.can_restore && !self.is_rejected,
        };
        let leader = shared.leader()?;
        if leader == me {
            return presence(shared, me, request).ok();
        }
        shared.control_channel(leader)?.call_typed(Method::Presence, &request, Deadline::after(CALL_MAX)).await.ok()
    }
}

/// Handles `Method::Presence` at the leader.
pub(crate) fn presence(shared: &Shared, caller: NodeId, request: PresenceRequest) -> Result<Presence, Fault> {
    let (_, leases) = shared.leases().ok_or(Fault::NoLeader)?;
    Ok(shared.returns.respond(caller, request, &shared.view.state(), &leases))
}

/// Returns the saved ranges that this node resumes. Their stored items are only stubs, so a node with an outdated store resumes
/// only those for which no other node has rows.
pub(crate) fn resumed(shared: &Shared, state: &ClusterState, me: NodeId) -> Option<SavedRanges> {
    let saved = shared.saved.get()?;
    if !shared.has_outdated_store.load(Relaxed) {
        return Some(saved.clone());
    }
    let mut kept = SavedRanges::new(saved.boot);
    for (range, record) in (0..=u16::MAX).map(RangeId).zip(&state.ranges) {
        if let [member] = record.in_sync[..]
            && member.node == me
            && saved.contains(range, member)
            && state.standbys(range).is_empty()
        {
            kept.insert(range, member.membership);
        }
    }
    Some(kept)
}

/// Returns the ranges in which this node is in sync, and of which it has only rows.
fn unsaved_ranges<'a>(
    shared: &'a Shared,
    state: &'a ClusterState,
    me: NodeId,
) -> impl Iterator<Item = (RangeId, &'a RangeRecord)> {
    let saved =
        resumed(shared, state, me).filter(|saved| state.nodes.get(&me).is_some_and(|node| node.boot <= saved.boot));
    (0..=u16::MAX).map(RangeId).zip(&state.ranges).filter(move |(range, record)| {
        let member = record.in_sync.iter().find(|member| member.node == me);
        member.is_some_and(|member| !saved.as_ref().is_some_and(|saved| saved.contains(*range, *member)))
    })
}

/// Describes the nodes for which `me` waits as a standby, if it is one.
pub(crate) fn describe_standby(state: &ClusterState, me: NodeId) -> Option<String> {
    let late = late_members(state, me);
    (!late.is_empty()).then(|| describe_wait(state, &late))
}

/// Returns the members of the ranges of which `me` is a standby.
fn late_members(state: &ClusterState, me: NodeId) -> BTreeSet<NodeId> {
    let records = state.standby_ranges(me).filter_map(|(range, _)| state.range(range));
    records.flat_map(|record| &record.in_sync).map(|member| member.node).collect()
}

fn describe_wait(state: &ClusterState, awaited: &BTreeSet<NodeId>) -> String {
    let nodes = awaited.iter().map(|id| format!("node {id}")).collect::<Vec<_>>().join(" and ");
    let limit = match state.maintenance {
        Some(_) => "until maintenance mode has ended".to_owned(),
        None => format!("for up to {} s (reset_after_s)", state.settings.reset_after_s),
    };
    format!("this node waits for {nodes} {limit}, and then restores their common ranges from its own disk")
}

/// Ends the node. It first turns maintenance mode on, or the others would reset its ranges before anyone has read the reason.
async fn refuse(shared: &Shared, mut reason: String) {
    let command = Command::SetMaintenance { seconds: Maintenance::DEFAULT_SECONDS };
    let seconds_left = shared.view.state().maintenance.as_ref().map_or(0, |maintenance| maintenance.seconds_left);
    if seconds_left >= Maintenance::DEFAULT_SECONDS || propose_own(shared, command, PROPOSAL_MAX).await.is_ok() {
        reason.push_str(". Maintenance mode is on for an hour or more. If it ends before this node is back, its ranges may be reset");
    }
    shared.restore_failure.get_or_init(|| reason);
    shared.cancel.cancel();
}
