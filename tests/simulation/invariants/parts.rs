//! No replica that would serve a read exposes half of a transfer. All nodes are inspected at the same instant, so a violation is found
//! even if no client happens to read both accounts in quick succession.

use ringhold_model::key::key_hash;

use super::{Running, transactions::first_loss_ms};
use crate::{
    bank::{ACCOUNTS, name},
    determinism::now_ms,
    world::World,
};

pub(super) fn check(world: &World, running: &[Running<'_>]) -> Option<String> {
    // The engine alone cannot show an item whose value is only in its store.
    let is_checked = world.scenario.transactions > 0.0 && world.scenario.storage.is_none();
    if !is_checked || world.state().ranges.is_empty() || first_loss_ms(world).is_some() {
        return None;
    }
    let shown: Vec<Vec<String>> = (0..ACCOUNTS).map(|account| shown(world, running, account)).collect();
    for (account, entries) in
        shown.iter().enumerate().flat_map(|(account, all)| all.iter().map(move |it| (account, it)))
    {
        // Each transfer appends an amount to one account and its negative to another. Look only for the counterpart of
        // the newest amount, because earlier checks have covered the older ones.
        let last = entries.split_terminator(',').next_back().and_then(|entry| entry.parse::<i64>().ok());
        let Some((entry, other)) = last.and_then(|entry| Some((entry, world.work.bank.account_of(-entry)?))) else {
            continue;
        };
        if shown[other].iter().any(|entries| !format!(",{entries}").contains(&format!(",{},", -entry))) {
            let (one, other) = (name(account), name(other));
            return Some(format!(
                "{} a part is shown: {one} has the entry {entry}, and {other} lacks its counterpart",
                now_ms()
            ));
        }
    }
    None
}

/// Returns the account's entries at each node that would serve a read of it.
fn shown(world: &World, running: &[Running<'_>], account: usize) -> Vec<String> {
    let (state, namespace, name) = (world.state(), world.work.counters, name(account));
    let hash = key_hash(state.hash_seed, namespace, &name);
    let at = |process: &Running<'_>| {
        let range = process.ranges.get(usize::from(state.range_of(hash).0))?;
        let record = process.node.shows(namespace, &name, (hash, range.epoch))?;
        String::from_utf8(record.map(|(value, _)| value).unwrap_or_default()).ok()
    };
    running.iter().filter_map(at).collect()
}
