//! Without faults, the primaries never expose half of a transfer. All primaries are inspected at the same instant, so a
//! violation is found even if no client happens to read both accounts in quick succession.

use ringhold_model::key::key_hash;
use ringhold_node::replica::Role;

use super::Running;
use crate::{
    bank::{ACCOUNTS, name},
    determinism::now_ms,
    world::World,
};

pub(super) fn check(world: &World, running: &[Running<'_>]) -> Option<String> {
    if !world.scenario.is_faultless {
        return None;
    }
    let shown: Vec<Option<String>> = (0..ACCOUNTS).map(|account| shown(world, running, account)).collect();
    for (account, entries) in shown.iter().enumerate() {
        // Each transfer appends an amount to one account and its negative to another. Look only for the counterpart of
        // the newest amount, because earlier checks have covered the older ones.
        let last = entries.as_ref().and_then(|entries| entries.split_terminator(',').next_back()?.parse::<i64>().ok());
        let Some((entry, other)) = last.and_then(|entry| Some((entry, world.work.bank.account_of(-entry)?))) else {
            continue;
        };
        if shown[other].as_ref().is_some_and(|entries| !format!(",{entries}").contains(&format!(",{},", -entry))) {
            let (one, other) = (name(account), name(other));
            return Some(format!(
                "{} a part is shown: {one} has the entry {entry}, and {other} lacks its counterpart",
                now_ms()
            ));
        }
    }
    None
}

/// Returns the account's entries, unless its primary would make a read wait.
fn shown(world: &World, running: &[Running<'_>], account: usize) -> Option<String> {
    let (state, namespace, name) = (world.state(), world.work.counters, name(account));
    let hash = key_hash(state.hash_seed, namespace, &name);
    running.iter().find_map(|process| {
        let range = process.ranges.get(usize::from(state.range_of(hash).0))?;
        let is_primary = range.role == Role::Primary && range.is_open;
        let record = is_primary.then(|| process.node.shows(namespace, &name, (hash, range.epoch)))??;
        String::from_utf8(record.map(|(value, _)| value).unwrap_or_default()).ok()
    })
}
