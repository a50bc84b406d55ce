//! Checks that on three nodes no write would be stuck at a full replica if primaries never evicted for their replicas.
//!
//! Instead, each node deletes its oldest records to keep those that it leads below half of its limit, minus some
//! headroom. The decision in `docs/adr/0016-copies-ask-for-room.md` cites this result.

use std::collections::VecDeque;

use ringhold_model::{
    config::CacheConfig,
    wire::{Action, decode, encode},
};

use super::{
    calm::WIDE,
    log::{Log, id},
    requests::poll,
    rng::Rng,
    world::World,
};
use crate::{
    Engine, Outcome,
    replica::{
        Refusal,
        message::{MessageResponse, Reply},
    },
    tests::rig::unlimited,
};

/// The workloads: a node's limit and the largest value size. A size of 0 means that the limit counts items instead of
/// bytes.
const LOADS: [(u64, usize); 5] = [(30, 0), (300, 0), (3_000, 0), (4 << 20, 1 << 16), (4 << 20, 1 << 20)];

impl World {
    /// Exchanges all messages, but drops eviction requests and turns `NoRoom` into `Busy`, so that primaries retry
    /// without evicting.
    fn deliver_without_evicting(&mut self) {
        for pair in Self::pairs().collect::<Vec<_>>() {
            self.nodes[pair.0].engine.shared.ranges.outbox.take_room_request(id(pair.1));
            while self.send(pair, WIDE) {
                self.deliver(pair, true);
                let bytes = self.first_reply(pair);
                let mut reply: Reply<'_> = decode(&bytes).expect("it was encoded here");
                for response in &mut reply.answers {
                    if matches!(response, MessageResponse::Refused(Refusal::NoRoom { .. })) {
                        *response = MessageResponse::Refused(Refusal::Busy);
                    }
                }
                self.deliver_response_bytes(pair, &encode(&reply).expect("it was read"));
            }
        }
    }

    /// Writes six times as much data as the limit allows. Returns the number of writes, and how many of them failed or
    /// were never committed.
    fn fill_alone(&mut self, (limit, largest): (u64, usize), headroom: u64) -> (u32, u32) {
        let (mut writes, mut stuck, mut written) = (0, 0, 0);
        let mut led: [(VecDeque<(String, u64)>, u64); 3] = Default::default();
        while written < 6 * limit {
            let key = format!("key{writes}");
            let range = self.key_range(&key);
            let at = self.log.now().ranges[range].primary.expect("it has one").0 as usize - 1;
            let size = if largest == 0 {
                1
            } else {
                100 + (self.rng.below(1 << 10) * largest / 1_200) / (1 + self.rng.below(100))
            };
            let cost = if largest == 0 { 1 } else { size as u64 * 5 / 4 + 160 };
            while led[at].1 + cost > limit * (100 - headroom) / 200
                && let Some((old, cost)) = led[at].0.pop_front()
            {
                led[at].1 -= cost;
                let n = self.n();
                drop(self.execute(at, &old, Action::Delete { n, when: Vec::new() }, false));
            }
            let mut set = self.set(at, &key, &"1".repeat(size));
            (writes, written) = (writes + 1, written + cost);
            led[at].0.push_back((key, cost));
            led[at].1 += cost;
            let mut is_held = false;
            for _ in 0..8 {
                self.deliver_without_evicting();
                is_held |= poll(&mut set.commit, &mut |_| {});
                self.nodes.iter().for_each(|node| Engine::nudge(&node.engine));
            }
            stuck += u32::from(!is_held || matches!(set.outcomes[0], Outcome::Failed(_)));
        }
        (writes, stuck)
    }
}

#[test]
#[ignore = "large: cargo test-large"]
fn on_three_nodes_a_fixed_share_leaves_no_write_stuck() {
    for (limit, largest) in LOADS {
        for headroom in [2, 10, 30] {
            let (mut writes, mut stuck) = (0, 0);
            for seed in 1..=5 {
                let (max_items, max_memory) = if largest == 0 { (limit, 0) } else { (0, limit) };
                let config = CacheConfig { max_items, max_memory, ..unlimited() };
                let mut world = World::of(Log::new(config.clone(), 2, false, 8), config, 300);
                world.rng = Rng(seed);
                world.deliver_all();
                let found = world.fill_alone((limit, largest), headroom);
                (writes, stuck) = (writes + found.0, stuck + found.1);
            }
            assert_eq!(stuck, 0, "of {writes} writes with limit {limit}, values to {largest}, headroom {headroom} %");
        }
    }
}
