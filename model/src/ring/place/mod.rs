//! Assigns the replicas of every range to nodes, within the nodes' quotas.
//!
//! 1. *Keep* the previous placement's replicas on nodes that are still candidates.
//! 2. *Fill* each missing replica with the first node clockwise that is below its cap.
//! 3. *Settle* the balance: nodes below their fair share take replicas from nodes above theirs, and nodes above their
//!    cap give replicas away.
//!
//! These steps run first for the primaries and then for the other replicas. So a join moves little more than the new
//! node's share, a leave moves only the leaving node's replicas, and placing again with the same nodes moves nothing.
//!
//! Reading order: `inputs` → `primaries` → `replicas` → `augment` → `confined`.

mod augment;
mod confined;
mod inputs;
mod primaries;
mod replicas;

use self::inputs::Inputs;
use super::{quota::quotas, table::Table};
use crate::ids::NodeId;

/// A node on which ranges may be placed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node's id.
    pub id: NodeId,
    /// The node's share of the ranges relative to other nodes. A node with weight 0 gets none.
    pub weight: u32,
    /// The node's failure domain. Nodes with the same string, including the empty one, are in the same zone.
    pub zone: String,
}

/// The nodes that should hold each range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The replicas of each range, with the primary first. There are fewer than requested if too few candidates have a
    /// positive weight.
    pub owners: Vec<Vec<NodeId>>,
    /// Whether some range spans fewer zones than it could, because the nodes in the other zones reached their maximum
    /// load. This happens if a zone has less than `1 / replicas` of the total weight.
    pub zone_rule_relaxed: bool,
}

/// Places `2^range_bits` ranges with a replication factor of `replicas`. `range_bits` must be 1 to 16.
///
/// The result is the same on every machine and for any order of `nodes`, and a repeated id counts once. No node exceeds
/// its [`Quota`](super::Quota), and as few ranges have all their replicas in one zone as the quotas allow. The result
/// stays close to `previous`, which is ignored if it has a different number of ranges.
pub fn place(
    nodes: &[Candidate],
    range_bits: u8,
    replicas: usize,
    seed: u64,
    previous: Option<&[Vec<NodeId>]>,
) -> Placement {
    let ranges = 1_usize << range_bits;
    let nodes = eligible(nodes);
    let replicas = replicas.clamp(1, nodes.len().max(1));
    if nodes.is_empty() {
        return Placement { owners: vec![Vec::new(); ranges], zone_rule_relaxed: false };
    }
    let ids: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
    let weights: Vec<u32> = nodes.iter().map(|node| node.weight).collect();
    let mut zone_names: Vec<&str> = Vec::new();
    for node in &nodes {
        if !zone_names.contains(&node.zone.as_str()) {
            zone_names.push(&node.zone);
        }
    }
    let inputs = Inputs {
        table: Table::build(ids.iter().copied().zip(weights.iter().copied()), seed),
        quotas: quotas(&weights, ranges as u64, replicas),
        zones: nodes.iter().filter_map(|node| zone_names.iter().position(|zone| *zone == node.zone)).collect(),
        zone_count: zone_names.len(),
        range_bits,
        replicas,
        previous: previous.filter(|owners| owners.len() == ranges).map(|owners| indexed(owners, &ids)),
    };
    let mut assignment = replicas::assign(&inputs, &primaries::assign(&inputs));
    confined::release(&mut assignment);
    let owners = assignment.owners;
    let zone_rule_relaxed = owners.iter().any(|owners| !inputs.is_spread(owners));
    let owners = owners.into_iter().map(|owners| owners.into_iter().map(|at| ids[at]).collect()).collect();
    Placement { owners, zone_rule_relaxed }
}

/// Returns the nodes with a positive weight, sorted by id. Of nodes with the same id, the last one is kept.
fn eligible(nodes: &[Candidate]) -> Vec<&Candidate> {
    let mut sorted: Vec<&Candidate> = Vec::with_capacity(nodes.len());
    for node in nodes.iter().filter(|node| node.weight > 0) {
        match sorted.binary_search_by_key(&node.id, |other| other.id) {
            Ok(at) => sorted[at] = node,
            Err(at) => sorted.insert(at, node),
        }
    }
    sorted
}

/// Converts the node ids in `owners` to indexes into `ids`, dropping duplicates and nodes that are no longer
/// candidates.
fn indexed(owners: &[Vec<NodeId>], ids: &[NodeId]) -> Vec<Vec<usize>> {
    let of_range = |owners: &Vec<NodeId>| {
        let mut places = Vec::with_capacity(owners.len());
        for id in owners {
            match ids.binary_search(id) {
                Ok(at) if !places.contains(&at) => places.push(at),
                _ => {}
            }
        }
        places
    };
    owners.iter().map(of_range).collect()
}

#[cfg(test)]
mod tests;
