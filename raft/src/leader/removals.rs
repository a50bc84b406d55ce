//! Removes the nodes that have been replaced, once they have been down for `remove_after_s`.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    Incarnation, NodeId,
    cluster::{Command, Field, NodeState},
};

use super::{contact::Contact, facts::Facts};

/// The time since which this leader has neither leased to each node nor heard from it. The lease book's time would not do,
/// because it counts a node that has just registered as down since the election.
#[derive(Clone, Debug, Default)]
pub(super) struct Removals {
    silent_since_ms: BTreeMap<(NodeId, Option<Incarnation>), u64>,
}

impl Removals {
    /// Returns the next removal that is due. Each one can change what the others depend on.
    pub(super) fn due(&mut self, facts: &Facts<'_>, contact: &Contact) -> Option<Command> {
        let (state, known) = (facts.state, std::mem::take(&mut self.silent_since_ms));
        let after_ms = state.cluster_value(Field::RemoveAfterS) * 1_000;
        if state.maintenance.is_some() {
            return None;
        }
        let down =
            || state.nodes.iter().filter(|(id, node)| node.state != NodeState::Gone && !facts.leases.holds(**id));
        let silent = down().filter(|(id, _)| !facts.leases.may_hold(**id) && !contact.is_heard(**id));
        let since = |run| (run, known.get(&run).copied().unwrap_or(facts.now_ms));
        self.silent_since_ms = silent.map(|(id, node)| since((*id, node.incarnation))).collect();

        let is_overdue = |since_ms: u64| after_ms > 0 && facts.now_ms.saturating_sub(since_ms) >= after_ms;
        let mut overdue = self.silent_since_ms.iter().filter(|(_, since_ms)| is_overdue(**since_ms)).peekable();
        overdue.peek()?;
        let down: BTreeSet<NodeId> = down().map(|(id, _)| *id).collect();
        let replaced = state.replaced_nodes(&down, &contact.voters);
        let (&(node, incarnation), _) = overdue.find(|((node, _), _)| replaced.contains(node))?;
        Some(Command::RemoveReplaced { node, incarnation })
    }
}
