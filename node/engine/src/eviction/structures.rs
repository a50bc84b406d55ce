//! Limits the eviction privilege of structures without a TTL.
//!
//! Such structures often index other items, such as the keys of a tag, and should outlive them. So they have their own
//! eviction list, which supplies victims only while it is the fullest list (see `victim`). The chosen victim is then
//! compared with other records by idle time:
//!
//! - An ordinary item is spared if a structure of *another namespace* has been idle for longer. A namespace's
//!   structures thus displace only that namespace's own items.
//! - A structure is spared if an ordinary item has been idle for longer. Structures in use may thus fill the node.

use std::sync::Arc;

use ringhold_model::config::Strategy;

use crate::{
    policy::{LISTS, Pool, STRUCTURES_LIST},
    table::Shard,
};

/// The number of records at the head of a list that are searched for a substitute victim.
const EXAMINED_MAX: usize = 64;

/// The facts about a record that decide whether it is evicted in place of the policy's victim.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    space: u16,
    list: usize,
    /// The time of the last access in wall clock milliseconds, with the access tick as a tie-breaker.
    last_use: (u64, u64),
    reads: u32,
}

impl Candidate {
    /// Whether this record is evicted in place of `victim`.
    pub(crate) fn replaces(self, victim: Self) -> bool {
        if self.last_use >= victim.last_use || (self.list == STRUCTURES_LIST) == (victim.list == STRUCTURES_LIST) {
            return false;
        }
        // Policies that count uses evict new items early. When many keys are written once, their victims are therefore
        // newer than most structures, and idle time alone would evict the structures instead. So under these policies,
        // a structure replaces the victim only if it has no more reads than the victim.
        let counts_uses = !matches!(LISTS[victim.list].strategy, Strategy::Lru | Strategy::Fifo | Strategy::Ttl);
        victim.list == STRUCTURES_LIST || (self.space != victim.space && (!counts_uses || self.reads <= victim.reads))
    }
}

impl Shard {
    pub(crate) fn candidate(&self, at: u32) -> Candidate {
        let slot = self.slots.get(at);
        let last_use = (slot.accessed_at_ms(), self.slots.rank(at));
        Candidate { space: slot.space, list: slot.list(), last_use, reads: slot.access_count }
    }

    /// Finds a record of this shard, in one of `pools`, that should be evicted instead of the one in slot `at`.
    pub(crate) fn substitute(&self, pools: &[Arc<Pool>], at: u32, is_evictable: impl Fn(u32) -> bool) -> Option<u32> {
        let victim = self.candidate(at);
        let is_alone = self.space_at(victim.space).is_some_and(|space| space.index.len() == self.slots.len());
        if is_alone && victim.list != STRUCTURES_LIST {
            return None;
        }
        pools.iter().find_map(|pool| {
            let list = if victim.list == STRUCTURES_LIST { pool.list() } else { STRUCTURES_LIST };
            if !pool.is_open(list) {
                return None;
            }
            let heads = self.lists.walk(&self.slots, pool, list).take(EXAMINED_MAX);
            let mut older =
                heads.map(|(_, at)| (at, self.candidate(at))).take_while(|(_, other)| other.last_use < victim.last_use);
            older.find(|(at, other)| other.replaces(victim) && is_evictable(*at)).map(|(at, _)| at)
        })
    }
}
