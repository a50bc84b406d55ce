//! Groups operations into one frame per node and backend. This module does no IO.

use std::collections::HashMap;

use ringhold_model::NodeId;

use super::{
    batch::FrameKind,
    pending::{Pending, Phase},
};
use crate::view::{Route, View};

/// The operations that are sent to one node in one frame, in the client's order.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Group {
    /// The destination node.
    pub(super) node: NodeId,
    /// The properties of the frame.
    pub(super) kind: FrameKind,
    /// The indexes of the operations in the batch.
    pub(super) at: Vec<usize>,
}

/// Groups the operations that can be sent now by destination node. Operations without a destination are left out and
/// stay `Ready`.
///
/// An operation is never sent ahead of an unsettled earlier operation on the same key. It either joins that operation's
/// frame, whose order the node preserves, or becomes `Blocked`.
///
/// Reads and writes of one key never share a frame. A read that is retried on a replica could see a later write of its
/// frame. And since reads see only committed writes, a read would miss an earlier write of its frame.
///
/// Writes that may have been executed are marked as retries. The node then returns the stored result, or executes the
/// write if it has none.
pub(super) fn plan(
    ops: &mut [Pending],
    view: &View,
    mut target: impl FnMut(&Pending, usize, &Route) -> Option<NodeId>,
) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    // For each key hash, tracks the last unfinished operation seen so far: the index of its group and whether it is a
    // read. `None` means that this operation is not being sent now.
    let mut latest: HashMap<u64, Option<(usize, bool)>> = HashMap::new();
    for (at, pending) in ops.iter_mut().enumerate().filter(|(_, op)| op.phase != Phase::Settled) {
        let before = latest.insert(pending.hash, None);
        let joins = before.flatten().filter(|(_, is_read)| *is_read == pending.is_read).map(|(group, _)| group);
        match pending.phase {
            Phase::Ready | Phase::Blocked => {}
            // An earlier operation on this key is being retried, so send this one with it without waiting further. The
            // node needs to see a key's later writes to decide whether it may re-execute an earlier one.
            Phase::BackingOff | Phase::AwaitingView(_) if joins.is_some() => {}
            _ => continue,
        }
        pending.phase = if before.is_some() { Phase::Blocked } else { Phase::Ready };
        let route = view.route(pending.hash);
        if before.is_some() && joins.is_none() {
            continue;
        }
        let Some(node) = target(pending, at, route) else { continue };
        if pending.calls > 0 {
            // An earlier attempt is still in flight, so mark this one as a retry. The current primary either has the
            // earlier attempt's result, or knows that the attempt will never take effect.
            pending.may_have_been_executed();
        }
        let any_copy = route.primary != Some(node);
        let kind =
            FrameKind { backend: pending.backend, retry: pending.may_be_applied, any_copy, waits: pending.is_held };
        let known = groups.iter().position(|group| group.node == node && group.kind == kind);
        if joins.is_some() && joins != known {
            continue;
        }
        let group = known.unwrap_or_else(|| {
            groups.push(Group { node, kind, at: Vec::new() });
            groups.len() - 1
        });
        groups[group].at.push(at);
        pending.phase = Phase::Ready;
        latest.insert(pending.hash, Some((group, pending.is_read)));
    }
    groups
}

#[cfg(test)]
mod tests {
    use ringhold_model::config::Backend;

    use super::*;
    use crate::cache::dispatch::{mock_cluster::view, pending::Reads};

    fn read(hash: u64) -> Pending {
        Pending::new(hash, Backend::Memory, true)
    }

    fn write(hash: u64) -> Pending {
        Pending::new(hash, Backend::Memory, false)
    }

    fn planned(ops: &mut [Pending]) -> Vec<Group> {
        plan(ops, &view(), |op, _, route| op.target(route, Reads::Fresh, |_| false, |_| false))
    }

    #[test]
    fn operations_are_grouped_by_primary_and_backend_in_the_order_of_the_request() {
        let mut ops = [read(0), read(u64::MAX), read(1), read(2)];
        ops[3].backend = Backend::File;
        let group = |node, backend, at: &[usize]| Group {
            node: NodeId(node),
            kind: FrameKind::first(backend),
            at: at.to_vec(),
        };
        let expected =
            [group(1, Backend::Memory, &[0, 2]), group(2, Backend::Memory, &[1]), group(1, Backend::File, &[3])];
        assert_eq!(planned(&mut ops), expected);
    }

    #[test]
    fn a_write_that_may_have_been_executed_goes_as_a_retry() {
        let mut ops = [write(0), write(1), write(2)];
        ops[1].may_be_applied = true;
        ops[2].calls = 1;
        let groups = planned(&mut ops);
        let seen: Vec<_> = groups.iter().map(|group| (group.kind.retry, &group.at[..])).collect();
        assert_eq!(seen, [(false, &[0][..]), (true, &[1, 2])]);
    }
}
