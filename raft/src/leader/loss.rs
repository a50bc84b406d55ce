//! Removes nodes without a lease from their ranges, and resets ranges that have lost all members (rules L7, L9 and C6).

use ringhold_model::{
    NodeId,
    cluster::{Change, Command, NodeState, RangeRecord, Restart},
};

use super::{
    contact::Contact,
    facts::{Assignment, Facts},
};

/// Returns a `NodeDown` for each node that certainly holds no lease and is not just [away](Facts::is_away). The command
/// is left out if it would change no range, which can happen because an in-sync member is never removed from a range
/// that has no other live member (rule L7).
pub(super) fn downs(facts: &Facts<'_>) -> Vec<Command> {
    let alive = facts.leases.alive();
    let is_alive = |id: NodeId| alive.iter().any(|(living, _)| *living == id);
    let mut commands = Vec::new();
    for (id, standing) in &facts.leases.nodes {
        let node = facts.state.nodes.get(id).filter(|node| node.state != NodeState::Gone);
        let is_current = node.is_some_and(|node| node.incarnation == Some(standing.incarnation));
        let is_down = is_current && !facts.leases.may_hold(*id) && !facts.is_away(*id);
        if is_down && facts.state.ranges.iter().any(|record| would_change(record, *id, is_alive)) {
            commands.push(Command::NodeDown { node: *id, incarnation: standing.incarnation, alive: alive.clone() });
        }
    }
    commands
}

/// Returns a `NodeDown` for each node that has been absent for `reset_after_s` from a range whose other members include a
/// restarted node that has `returned`, and none with a lease (rule C10).
pub(super) fn late_members(facts: &Facts<'_>, contact: &Contact) -> Vec<Command> {
    let returned = &contact.returned;
    let incarnation = |id: &NodeId| Some((*id, facts.state.nodes.get(id)?.incarnation?));
    let is_late = |id: &&NodeId| {
        !returned.is_empty()
&& contact.is_lost(facts, **id)
&& facts.state.ranges.iter().any(|record| would_change(record, **id, |other| returned.contains(&other)))
// The ordinary `NodeDown` comes first, so that a range with a live member gets that one as its primary.
&& !facts.state.ranges.iter().any(|record| would_change(record, **id, |other| facts.leases.holds(other)))
    };
    let alive = || returned.iter().filter_map(incarnation).collect();
    let late = facts.leases.nodes.keys().filter(is_late).filter_map(incarnation);
    late.map(|(node, incarnation)| Command::NodeDown { node, incarnation, alive: alive() }).collect()
}

/// Returns the members that primaries are waiting for and that certainly hold no lease (rule L9). Only
/// requests from live primaries count: if the primary has died, the member that it was waiting for may have the last
/// replica.
pub(super) fn exclusions(facts: &Facts<'_>) -> Vec<Change> {
    let mut excluded = Vec::new();
    for (by, standing) in facts.leases.nodes.iter().filter(|(_, standing)| standing.holds) {
        for change in standing.waits_for.iter().filter(|change| !facts.leases.may_hold(change.member.node)) {
            let record = facts.state.range(change.range).filter(|record| record.epoch == change.epoch);
            if record.is_some_and(|record| record.primary == Some(*by) && record.in_sync.contains(&change.member)) {
                excluded.push(*change);
            }
        }
    }
    excluded
}

/// Returns whether the state machine would remove the node `down` from the range.
fn would_change(record: &RangeRecord, down: NodeId, is_alive: impl Fn(NodeId) -> bool) -> bool {
    let is_pending = record.pending.is_some_and(|member| member.node == down);
    let has = record.in_sync.iter().any(|member| member.node == down);
    is_pending || (has && record.in_sync.iter().any(|member| member.node != down && is_alive(member.node)))
}

/// Returns the resets of the ranges whose members are all [lost](Contact::is_lost) (rule C6). A range goes to a standby,
/// unless those are lost too (rule C10). It then restarts empty on its first eligible planned node. If it has none, the
/// ranges are spread over all eligible nodes.
pub(super) fn resets(facts: &Facts<'_>, contact: &Contact) -> Vec<Restart> {
    let eligible_nodes = facts.eligible_nodes();
    let is_down = |node: NodeId| contact.is_lost(facts, node);
    if !facts.leases.may_remove || eligible_nodes.is_empty() || !facts.state.nodes.keys().copied().any(is_down) {
        return Vec::new();
    }
    let is_lost = |assignment: &Assignment<'_>| {
        !assignment.record.in_sync.is_empty() && assignment.record.in_sync.iter().all(|member| is_down(member.node))
    };
    let step = |assignment: Assignment<'_>| {
        let planned = assignment.wanted.iter().copied().find(|id| eligible_nodes.contains(id));
        let mut standbys = facts.state.standbys(assignment.range).iter().map(|standby| standby.node);
        let to = match standbys.clone().all(is_down) {
            true => planned.unwrap_or(eligible_nodes[usize::from(assignment.range.0) % eligible_nodes.len()]),
            false => standbys.find(|standby| facts.leases.holds(*standby))?,
        };
        Some(Restart {
            range: assignment.range,
            epoch: assignment.record.epoch,
            to,
            members: assignment.record.in_sync.clone(),
        })
    };
    facts.assignments().filter(is_lost).filter_map(step).collect()
}
