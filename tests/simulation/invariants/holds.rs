//! No attempt of a transaction blocks a key for more than 3 seconds, whatever happens to its router.

use std::collections::BTreeMap;

use ringhold_model::{NodeId, RouterId, key::key_hash};

use super::Running;
use crate::{
    bank::{ACCOUNTS, name},
    determinism::now_ms,
    world::World,
};

pub(super) const BLOCKED_MAX_MS: u64 = 3_000;

/// The hold that one attempt of a transaction has on the key of a bank account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Hold {
    node: NodeId,
    account: usize,
    owner: (RouterId, u64),
}

/// The holds that existed at the last check, each with the time at which it was first seen.
#[derive(Default)]
pub(super) struct Invariant(BTreeMap<Hold, u64>);

impl Invariant {
    pub(super) fn check(&mut self, world: &World, running: &[Running<'_>]) -> Vec<String> {
        if world.scenario.transactions == 0.0 {
            return Vec::new();
        }
        let (before, seed) = (std::mem::take(&mut self.0), world.state().hash_seed);
        for account in 0..ACCOUNTS {
            let hash = key_hash(seed, world.work.counters, &name(account));
            let holds = running.iter().filter_map(|process| {
                Some(Hold { node: process.machine.id, account, owner: process.node.holder(hash)? })
            });
            self.0.extend(holds.map(|hold| (hold, before.get(&hold).copied().unwrap_or_else(now_ms))));
        }
        let overdue = self.0.iter().filter(|(_, since_ms)| now_ms() - **since_ms > BLOCKED_MAX_MS);
        overdue
            .map(|(hold, since_ms)| format!("a key is blocked from {since_ms} to {} ms: {hold:?}", now_ms()))
            .collect()
    }
}
