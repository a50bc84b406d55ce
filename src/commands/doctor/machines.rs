//! Finds the machines that run several nodes, and whose loss would therefore cost the majority or items.

use std::collections::{BTreeMap, BTreeSet};

use super::Status;

/// Returns a problem for each such machine. `machines` has the id and the machine of each node that knows it.
pub(super) fn problems<'a>(status: &Status, machines: impl Iterator<Item = &'a (u64, String)>) -> Vec<String> {
    let mut nodes_by_machine = BTreeMap::<&str, BTreeSet<u64>>::new();
    for (node, machine) in machines {
        nodes_by_machine.entry(machine).or_default().insert(*node);
    }
    let problem = |(machine, nodes): (&str, BTreeSet<u64>)| {
        let losses = losses(status, &nodes);
        let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        (!losses.is_empty()).then(|| {
            format!(
                "nodes {} share the machine {machine}, whose loss would cost {}; move them to separate machines (with Helm, \
                 set node.requireSeparateMachines=true)",
                nodes.join(", "),
                losses.join(" and ")
            )
        })
    };
    nodes_by_machine.into_iter().filter_map(problem).collect()
}

/// Describes what is lost if `nodes` fail together. A sole voter or replica does not count, because no other machine would
/// protect it.
fn losses(status: &Status, nodes: &BTreeSet<u64>) -> Vec<String> {
    let mut losses = Vec::new();
    let (votes, all) = (status.voters.iter().filter(|voter| nodes.contains(voter)).count(), status.voters.len());
    if votes > 1 && all - votes <= all / 2 {
        losses.push("the majority of the voters".to_owned());
    }
    let replicated = status.placement.iter().filter(|group| !group.copies.is_empty());
    let lost = replicated.filter(|group| group.primary.iter().chain(&group.copies).all(|node| nodes.contains(node)));
    if let ranges @ 1.. = lost.map(|group| group.ranges).sum::<usize>() {
        losses.push(format!("the items of {ranges} of {} ranges", status.ranges.total));
    }
    losses
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::commands::cluster::samples::STATUS;

    /// Checks a cluster with one node for each letter of `machines`, and one range on each of the lists of `replicas`.
    fn check(machines: &str, voters: &[u64], replicas: &[&[u64]]) -> Vec<String> {
        let group = |nodes: &&[u64]| {
            json!({"primary": nodes[0], "copies": nodes[1..], "pending": null, "planned": nodes, "is_serving": true,
                "is_under_replicated": false, "ranges": 1})
        };
        let mut status: Value = serde_json::from_str(STATUS).unwrap();
        (status["voters"], status["placement"]) = (voters.into(), replicas.iter().map(group).collect());
        let machines: Vec<_> = (1..).zip(machines.chars().map(String::from)).collect();
        problems(&serde_json::from_value(status).unwrap(), machines.iter())
    }

    #[test]
    fn a_machine_with_the_majority_or_all_replicas_of_a_range_is_named() {
        for (problems, cost) in [
            (
                check("aab", &[1, 2, 3], &[&[1, 2], &[2, 3]]),
                "the majority of the voters and the items of 1 of 8 ranges;",
            ),
            (check("aab", &[1, 2, 3], &[&[1, 2, 3]]), "the majority of the voters;"),
            (check("aabcd", &[1, 2, 3, 4, 5], &[&[2, 1]]), "the items of 1 of 8 ranges;"),
        ] {
            let expected = format!("nodes 1, 2 share the machine a, whose loss would cost {cost}");
            assert!(matches!(&problems[..], [problem] if problem.starts_with(&expected)), "{problems:?}");
        }
    }

    #[test]
    fn machines_whose_loss_costs_no_more_than_that_of_one_node_are_accepted() {
        assert_eq!(check("abc", &[1, 2, 3], &[&[1, 2], &[3]]), [""; 0]);
        assert_eq!(check("aabbc", &[1, 2, 3, 4, 5], &[&[1, 2, 3], &[2, 4]]), [""; 0]);
        assert_eq!(check("a", &[1], &[&[1]]), [""; 0]);
    }
}
