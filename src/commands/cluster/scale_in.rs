//! The `cluster scale-in` command, which removes the highest-numbered nodes of a Kubernetes StatefulSet without losing
//! items. It can be run again after an interruption.

use std::time::{Duration, Instant};

use reqwest::Method;
use ringhold_model::{cluster::Sample, config::CacheConfig};
use serde::Deserialize;
use serde_json::json;

use super::{
    nodes,
    responses::{self, Node, Status},
    status, wait,
};
use crate::{
    cli::ScaleInArgs,
    client::{Client, Path},
    failure::Failure,
    output::print_line,
};

/// The time for which nodes may lack a lease after a removal. If the removed node was the leader, its successor knows no leases
/// at first.
const SUCCESSION_MAX: Duration = Duration::from_secs(10);

/// The limits of each node, where 0 means unlimited.
#[derive(Clone, Copy, Debug, Deserialize)]
struct Limits {
    max_memory: u64,
    max_items: u64,
}

#[derive(Deserialize)]
struct ConfigResponse {
    config: Limits,
}

pub(super) async fn scale_in(arguments: &ScaleInArgs, client: &Client) -> Result<(), Failure> {
    let mut resets_at_start = None;
    loop {
        let status: Status = responses::read(&client.call(Method::GET, &status::path()).await?)?;
        // A node that dies during its drain also ends up empty, because its ranges are reset.
        let lost = status.ranges.resets.saturating_sub(*resets_at_start.get_or_insert(status.ranges.resets));
        if lost > 0 && !arguments.force {
            return Err(Failure::failed(format!(
                "{lost} ranges lost their items, because a node failed during the scale-in"
            )));
        }
        // This also covers a node that an interrupted run has removed.
        if let Some(removed) = status.gone.iter().find(|id| status.voters.contains(id)) {
            settle(*removed, client).await?;
            continue;
        }
        let Some(node) = next_surplus(arguments, &status)? else {
            return print_line(&format!("{} has no node beyond its first {} pods", arguments.name, arguments.pods));
        };
        if !arguments.force {
            let problems = [missing_nodes(arguments, &status), lack_of_room(arguments, &status, limits(client).await?)];
            if let Some(problem) = problems.into_iter().flatten().next() {
                return Err(Failure::failed(format!(
                    "node {} was not removed, because {problem}; --force accepts that",
                    node.id
                )));
            }
        }
        if node.is_alive {
            nodes::change(Method::POST, node.id, "/drain", json!({"cancel": false}), client).await?;
            wait::until_empty(node.id, client).await?;
        }
        nodes::change(Method::POST, node.id, "/remove", json!({"force": !node.is_alive}), client).await?;
        settle(node.id, client).await?;
    }
}

/// Waits until a removed node has lost its vote, and until the others have recovered from a change of the leader.
async fn settle(removed: u64, client: &Client) -> Result<(), Failure> {
    wait::until_without_vote(removed, client).await?;
    let end = Instant::now() + SUCCESSION_MAX;
    wait::until_true("the leader changes", client, |status| has_settled(status) || Instant::now() >= end).await
}

/// Returns whether a remaining node is the leader, and has granted a lease to every node that is alive.
fn has_settled(status: &Status) -> bool {
    status.nodes.iter().any(|node| Some(node.id) == status.leader)
        && status.nodes.iter().all(|node| !node.is_alive || node.has_lease == Some(true))
}

/// Reads the configuration of the namespace `default`, which limits a whole node.
async fn limits(client: &Client) -> Result<Limits, Failure> {
    let path = Path::new("/api/cache/config").query("backend", Some("memory"));
    Ok(responses::read::<ConfigResponse>(&client.without_namespace().call(Method::GET, &path).await?)?.config)
}

/// Returns the number of a node's pod, if the node belongs to the StatefulSet.
fn ordinal(arguments: &ScaleInArgs, node: &Node) -> Option<u32> {
    let host = node.addresses.rpc.split(['.', ':']).next()?;
    host.strip_prefix(&arguments.name)?.strip_prefix('-')?.parse().ok()
}

fn is_surplus(arguments: &ScaleInArgs, node: &Node) -> bool {
    ordinal(arguments, node).is_some_and(|ordinal| ordinal >= arguments.pods)
}

/// Returns the surplus node with the highest pod number. It fails if no node has the name, which is probably mistyped.
fn next_surplus<'s>(arguments: &ScaleInArgs, status: &'s Status) -> Result<Option<&'s Node>, Failure> {
    if status.nodes.iter().all(|node| ordinal(arguments, node).is_none()) {
        let name = &arguments.name;
        return Err(Failure::failed(format!("no node has a host name such as {name}-0; see `ringhold cluster nodes`")));
    }
    Ok(status.nodes.iter().filter(|node| is_surplus(arguments, node)).max_by_key(|node| ordinal(arguments, node)))
}

fn missing_nodes(arguments: &ScaleInArgs, status: &Status) -> Option<String> {
    if let Some(down) = status.nodes.iter().find(|node| !node.is_alive || node.has_lease != Some(true)) {
        return Some(format!("node {} at {} does not serve", down.id, down.addresses.rpc));
    }
    let is_active =
        |pod| status.nodes.iter().any(|node| ordinal(arguments, node) == Some(pod) && node.membership == "active");
    let absent = (0..arguments.pods).find(|pod| !is_active(*pod))?;
    Some(format!("{}-{absent} is not an active member of the cluster", arguments.name))
}

/// Estimates whether the fullest remaining node would exceed a limit once all surplus nodes are gone.
fn lack_of_room(arguments: &ScaleInArgs, status: &Status, limits: Limits) -> Option<String> {
    let staying = status.nodes.iter().filter(|node| !is_surplus(arguments, node) && node.membership == "active");
    let usage = || status.nodes.iter().filter_map(|node| node.usage.as_ref());
    let sample = Sample {
        ranges: status.nodes.iter().map(|node| node.ranges as u64).sum(),
        items: usage().map(|usage| usage.items).sum(),
        bytes: usage().map(|usage| usage.memory_usage).sum(),
    };
    let limits = CacheConfig { max_memory: limits.max_memory, max_items: limits.max_items, ..CacheConfig::default() };
    let excess = sample.excess(
        staying.map(|node| node.weight),
        status.ranges.total,
        status.settings.replication_factor,
        &limits,
    )?;
    Some(format!("a remaining node would need {excess}, and evict items"))
}

#[cfg(test)]
mod tests {
    use super::{super::samples::STATUS, *};

    /// Returns a healthy cluster of these pods, each of which holds four of the eight ranges and 100 items.
    fn cluster(pods: &[u32]) -> Status {
        let mut status: Status = serde_json::from_str(STATUS).expect("the sample is valid");
        let mut node = status.nodes[0].clone();
        node.usage = serde_json::from_value(json!({"items": 100, "memory_usage": 0, "ops_per_second": 0})).ok();
        let of_pod = |pod: &u32| {
            let mut node = Node { id: u64::from(20 - pod), ranges: 4, ..node.clone() };
            node.addresses.rpc = format!("cache-node-{pod}.cache-node.default.svc:7400");
            node
        };
        status.nodes = pods.iter().map(of_pod).collect();
        status
    }

    fn to(name: &str, pods: u32) -> ScaleInArgs {
        ScaleInArgs { name: name.to_owned(), pods, force: false }
    }

    #[test]
    fn the_highest_pod_goes_first_whatever_its_node_id() {
        let status = cluster(&[0, 1, 2, 10, 9]);
        let next = |name, pods| next_surplus(&to(name, pods), &status).ok().map(|node| node.map(|node| node.id));
        assert_eq!(
            [next("cache-node", 3), next("cache-node", 11), next("cache", 3)],
            [Some(Some(10)), Some(None), None]
        );
    }

    #[test]
    fn a_removal_has_settled_once_a_remaining_leader_has_granted_all_leases() {
        let mut status = cluster(&[0, 1, 2]);
        status.leader = Some(17);
        assert!(!has_settled(&status), "the removed node still leads");
        status.leader = Some(20);
        status.nodes[1].has_lease = Some(false);
        assert!(!has_settled(&status));
        status.nodes[1].is_alive = false;
        assert!(has_settled(&status), "waiting would not help a node that is down");
    }

    #[test]
    fn a_missing_node_or_a_lack_of_room_is_named() {
        let (arguments, mut status) = (to("cache-node", 3), cluster(&[0, 1, 2, 3]));
        assert_eq!(missing_nodes(&arguments, &status), None);
        let with_items = |max_items| lack_of_room(&arguments, &status, Limits { max_memory: 0, max_items });
        assert_eq!([with_items(0), with_items(150)], [None, None]);
        assert!(with_items(100).unwrap().contains("150 % of max_items"));
        status.nodes[1].is_alive = false;
        assert!(missing_nodes(&arguments, &status).unwrap().starts_with("node 19 at cache-node-1."));
        assert!(missing_nodes(&arguments, &cluster(&[0, 2, 3])).unwrap().starts_with("cache-node-1 is not"));
    }
}
