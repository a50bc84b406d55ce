//! Nodes without a lease that are not waited for, and ranges that nobody holds any more (rules L7, L9, C6).

use std::collections::BTreeMap;

use ringhold_model::{
    NodeId,
    cluster::{Change, Command, NodeState, RangeRecord, Restart},
};

use super::facts::{Assignment, Facts};

/// Nodes that surely hold no lease, are not just [away](Facts::is_away), and are something to a range that can do without them. Where
/// no other member lives they stay listed, and nothing is proposed, so that this comes to rest.
pub(super) fn downs(facts: &Facts<'_>) -> Vec<Command> {
    let alive = facts.leases.alive();
    let lives = |id: NodeId| alive.iter().any(|(living, _)| *living == id);
    let mut commands = Vec::new();
    for (id, standing) in &facts.leases.nodes {
        let node = facts.state.nodes.get(id).filter(|node| node.state != NodeState::Gone);
        let is_current = node.is_some_and(|node| node.incarnation == Some(standing.incarnation));
        let is_down = is_current && !facts.leases.may_hold(*id) && !facts.is_away(*id);
        if is_down && facts.state.ranges.iter().any(|record| would_change(record, *id, lives)) {
            commands.push(Command::NodeDown { node: *id, incarnation: standing.incarnation, alive: alive.clone() });
        }
    }
    commands
}

/// Members that surely hold no lease and without which ranges have to go on, by node (rule L9). Their primaries say so, and live: else what such
/// a member shared with a primary that died would be lost.
pub(super) fn exclusions(facts: &Facts<'_>) -> BTreeMap<NodeId, Vec<Change>> {
    let mut excluded = BTreeMap::<NodeId, Vec<Change>>::new();
    for (by, standing) in facts.leases.nodes.iter().filter(|(_, standing)| standing.holds) {
        for change in standing.waits_for.iter().filter(|change| !facts.leases.may_hold(change.member.node)) {
            let record = facts.state.range(change.range).filter(|record| record.epoch == change.epoch);
            if record.is_some_and(|record| record.primary == Some(*by) && record.in_sync.contains(&change.member)) {
                excluded.entry(change.member.node).or_default().push(*change);
            }
        }
    }
    excluded
}

/// Whether the rule book would take `down` off the range.
fn would_change(record: &RangeRecord, down: NodeId, lives: impl Fn(NodeId) -> bool) -> bool {
    let is_pending = record.pending.is_some_and(|member| member.node == down);
    let has = record.in_sync.iter().any(|member| member.node == down);
    is_pending || (has && record.in_sync.iter().any(|member| member.node != down && lives(member.node)))
}

/// Ranges none of whose members has had a lease for so long begin again: at the first living owner of the plan, else
/// at any living node, evenly.
pub(super) fn resets(facts: &Facts<'_>) -> Vec<Restart> {
    let able = facts.able();
    let patience_ms = u64::from(facts.state.settings.reset_after_s) * 1_000;
    let is_down = |node: NodeId| facts.leases.down_ms(node).is_some_and(|ms| ms >= patience_ms);
    if !facts.leases.may_remove || able.is_empty() || !facts.state.nodes.keys().copied().any(is_down) {
        return Vec::new();
    }
    let is_lost = |assignment: &Assignment<'_>| {
        !assignment.record.in_sync.is_empty() && assignment.record.in_sync.iter().all(|member| is_down(member.node))
    };
    let step = |assignment: Assignment<'_>| {
        let planned = assignment.wanted.iter().copied().find(|id| able.contains(id));
        let to = planned.unwrap_or(able[usize::from(assignment.range.0) % able.len()]);
        Restart {
            range: assignment.range,
            epoch: assignment.record.epoch,
            to,
            members: assignment.record.in_sync.clone(),
        }
    };
    facts.assignments().filter(is_lost).map(step).collect()
}
