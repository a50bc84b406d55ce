//! No attempt of a transaction blocks a key for more than 3 seconds, whatever happens to its router.
//!
//! The bound applies to each fault. A router may renew its holds for as long as it reaches the node, so the 3 seconds start over
//! whenever it is cut off.

use std::collections::BTreeMap;

use ringhold_model::{NodeId, RouterId, key::key_hash};

use super::Running;
use crate::{
    bank::{ACCOUNTS, name},
    determinism::now_ms,
    world::{FIRST_ROUTER_ID, World},
};

pub(super) const BLOCKED_MAX_MS: u64 = 3_000;

/// The hold that one attempt of a transaction has on the key of a bank account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Hold {
    node: NodeId,
    account: usize,
    owner: (RouterId, u64),
}

/// The holds that existed at the last check, each with the time from which the bound applies, and whether its router was cut off.
#[derive(Default)]
pub(super) struct Invariant(BTreeMap<Hold, (u64, bool)>);

impl Invariant {
    pub(super) fn check(&mut self, world: &World, running: &[Running<'_>]) -> Vec<String> {
        if world.scenario.transactions == 0.0 {
            return Vec::new();
        }
        let (before, seed) = (std::mem::take(&mut self.0), world.state().hash_seed);
        for account in 0..ACCOUNTS {
            let hash = key_hash(seed, world.work.counters, &name(account));
            for process in running {
                let Some(owner) = process.node.holder(hash) else { continue };
                let hold = Hold { node: process.machine.id, account, owner };
                let (router, node) = (world.routers[(owner.0.0 - FIRST_ROUTER_ID) as usize].host, process.machine.host);
                let is_cut = !world.net.is_tolerated(router, node) || !world.net.is_tolerated(node, router);
                let (since_ms, was_cut) = before.get(&hold).copied().unwrap_or_else(|| (now_ms(), is_cut));
                self.0.insert(hold, (if is_cut && !was_cut { now_ms() } else { since_ms }, is_cut));
            }
        }
        let overdue = self.0.iter().filter(|(_, (since_ms, _))| now_ms() - since_ms > BLOCKED_MAX_MS);
        overdue
            .map(|(hold, (since_ms, _))| format!("a key is blocked from {since_ms} to {} ms: {hold:?}", now_ms()))
            .collect()
    }
}
