//! The eviction policy that nodes really use under a configured strategy.

use ringhold_model::{
    config::Strategy,
    wire::{SIMULATED_POLICIES, SimulationsReply},
};

/// Returns the policy that most of these nodes use. For `auto` without any node's report, it returns `auto`.
pub(in crate::endpoints) fn in_force<'a>(
    strategy: Strategy,
    nodes: impl IntoIterator<Item = &'a SimulationsReply> + Clone,
) -> Strategy {
    let votes = |policy: &Strategy| nodes.clone().into_iter().filter(|node| node.auto_policy == *policy).count();
    match strategy {
        Strategy::Auto => {
            SIMULATED_POLICIES.into_iter().filter(|policy| votes(policy) > 0).max_by_key(votes).unwrap_or(strategy)
        }
        Strategy::WriteThrough | Strategy::WriteBehind => Strategy::Lru,
        _ => strategy,
    }
}
