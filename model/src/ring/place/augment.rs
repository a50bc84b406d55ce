//! Places a replica when every eligible node is full. One of those nodes passes another replica on, and so on, along
//! the shortest chain that ends at a node below its cap. This is an augmenting path in bipartite matching.
//!
//! If zones are ignored, such a chain always exists. Let `M(S)` be the sum of the replica caps of a set `S` of `s`
//! nodes. By max-flow min-cut, all replicas fit unless some `S` has `M(all) - M(S) < ranges * (replicas - s)`. That is
//! impossible, because `M(all) >= ranges * replicas`, and no cap exceeds `ranges`, so `M(S) <= ranges * s`.

use std::collections::VecDeque;

use super::replicas::ReplicaAssignment;

/// Whether moving replicas between nodes must keep each range's replicas in different zones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Zones {
    Apart,
    Ignored,
}

/// Adds a replica to `range` when all nodes that could take it are full. To make room, each node in a chain passes one
/// replica to the next, until a node has spare capacity. Returns false if there is no such chain.
pub(super) fn exchange(assignment: &mut ReplicaAssignment<'_>, range: usize, zones: Zones) -> bool {
    let Some(chain) = Search::new(assignment, zones).run(range) else { return false };
    let mut node = chain.end;
    assignment.load[node] += 1;
    while let Some((giver, given)) = chain.given_by[node] {
        for owner in &mut assignment.owners[given] {
            if *owner == giver {
                *owner = node;
            }
        }
        node = giver;
    }
    assignment.owners[range].push(node);
    true
}

/// A chain of replica moves that frees capacity on its first node and ends at `end`, a node with spare capacity. It is
/// stored backwards: `given_by[node]` is the node that passes a replica to `node`, and that replica's range.
struct Chain {
    end: usize,
    given_by: Vec<Option<(usize, usize)>>,
}

struct Search<'a, 'b> {
    assignment: &'a ReplicaAssignment<'b>,
    zones: Zones,
    /// For each node, the ranges of which it is a non-primary replica.
    replicas_of: Vec<Vec<usize>>,
    seen: Vec<bool>,
    given_by: Vec<Option<(usize, usize)>>,
    queue: VecDeque<usize>,
}

impl<'a, 'b> Search<'a, 'b> {
    fn new(assignment: &'a ReplicaAssignment<'b>, zones: Zones) -> Self {
        let nodes = assignment.inputs.nodes();
        let mut replicas_of = vec![Vec::new(); nodes];
        for (range, owners) in assignment.owners.iter().enumerate() {
            owners.iter().skip(1).for_each(|node| replicas_of[*node].push(range));
        }
        Self {
            assignment,
            zones,
            replicas_of,
            seen: vec![false; nodes],
            given_by: vec![None; nodes],
            queue: VecDeque::new(),
        }
    }

    fn run(mut self, range: usize) -> Option<Chain> {
        let assignment = self.assignment;
        let owners = &assignment.owners[range];
        let fits = |node| self.zones == Zones::Ignored || assignment.inputs.is_spread_with(owners, node);
        let first: Vec<_> =
            assignment.inputs.walk(range).filter(|node| !owners.contains(node) && fits(*node)).collect();
        let mut end = first.into_iter().find(|node| self.visit(*node, None));
        while end.is_none() {
            let giver = self.queue.pop_front()?;
            end = self.pass_on(giver, range);
        }
        end.map(|end| Chain { end, given_by: self.given_by })
    }

    /// Visits the nodes that could take over one of `giver`'s replicas, and returns the first that is below its maximum
    /// load.
    fn pass_on(&mut self, giver: usize, except: usize) -> Option<usize> {
        let assignment = self.assignment;
        for range in std::mem::take(&mut self.replicas_of[giver]).into_iter().filter(|range| *range != except) {
            let owners = &assignment.owners[range];
            for node in 0..assignment.inputs.nodes() {
                let fits = || self.zones == Zones::Ignored || assignment.inputs.is_spread_after(owners, giver, node);
                if !self.seen[node] && !owners.contains(&node) && fits() && self.visit(node, Some((giver, range))) {
                    return Some(node);
                }
            }
        }
        None
    }

    /// Records how the search reached `node`, and returns whether the node is below its maximum load.
    fn visit(&mut self, node: usize, given_by: Option<(usize, usize)>) -> bool {
        self.seen[node] = true;
        self.given_by[node] = given_by;
        self.queue.push_back(node);
        self.assignment.has_room(node)
    }
}
