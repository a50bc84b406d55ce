//! Tests that a client can read its own write when the limits are tiny and the network is slow.

use ringhold_model::{cluster::Command, config::CacheConfig, wire::Action};

use super::{
    log::{Log, NODES},
    requests::poll,
    world::World,
};
use crate::{
    GatherLimits, Outcome,
    tests::rig::{New, unlimited},
};

impl World {
    /// Performs one random event of a cluster without failures: a message, a timer tick or a rebalancing step.
    fn drift(&mut self) {
        let pairs: Vec<_> = Self::pairs().collect();
        let pair = pairs[self.rng.below(pairs.len())];
        match self.rng.below(41) {
            40 if self.rng.one_in(4) => self.rebalance(),
            0 => self.nodes[pair.0].engine.nudge(),
            1 => {
                self.mono_ms += self.rng.below(60) as u64;
                self.nodes[pair.0].engine.step(self.now());
            }
            2..=15 => {
                let tells = self.rng.one_in(2);
                self.send(pair, GatherLimits { tells, ..super::calm::WIDE });
            }
            16..=27 => {
                self.deliver(pair, true);
            }
            _ => {
                self.deliver_response(pair);
            }
        }
    }

    /// Adds a pending member to a random range, or hands the range over.
    fn rebalance(&mut self) {
        for at in 0..NODES {
            self.apply_proposals(at);
        }
        let range = self.rng.below(1 << self.log.range_bits);
        let to = self.rng.below(NODES);
        let moves = self.move_of(range, to);
        let command = if self.rng.one_in(2) { Command::Handover { moves } } else { Command::AddPending { moves } };
        drop(self.log.propose(command));
        self.apply_state_on_all();
    }

    fn leader(&self, key: &str) -> usize {
        let range = self.key_range(key);
        self.log.now().ranges[range].primary.expect("it has one").0 as usize - 1
    }

    fn write_until_done(&mut self, key: &str) {
        let n = self.n();
        for attempt in 0..1_000 {
            let node = self.leader(key);
            let action = Action::Set { n, record: New::value(b"1").record() };
            let mut executed = self.execute_as(node, key, action, false, attempt > 0);
            let mut outcomes = std::mem::take(&mut executed.outcomes);
            while !poll(&mut executed.commit, &mut |outcome| outcome.settle(&mut outcomes)) {
                self.drift();
            }
            match outcomes.pop() {
                Some(Outcome::Stored { .. }) => return,
                Some(Outcome::Failed(fault)) if fault.is_retryable() => {}
                other => panic!("{other:?}"),
            }
            for _ in 0..10 {
                self.drift();
            }
        }
        panic!("{key} is never stored");
    }
}

/// A full replica asks its primary to evict. The primary must not choose the record that was just written, although
/// with a tiny limit that is often the most obvious victim.
#[test]
#[ignore = "large: cargo test-large"]
fn a_write_can_be_read_back_however_small_the_limit() {
    for seed in super::seeds() {
        let config = CacheConfig { max_items: 10, ..unlimited() };
        let mut world = World::of(Log::new(config.clone(), 2, false, 5), config, 300);
        world.rng = super::rng::Rng(seed + 1);
        world.deliver_all();
        for at in 0..60 {
            let key = format!("key{at}");
            world.write_until_done(&key);
            let is_there = loop {
                match world.get(world.leader(&key), &key) {
                    Ok(found) => break found.is_some(),
                    Err(_) => world.drift(),
                }
            };
            assert!(is_there, "seed {seed}: {key} went at once");
        }
    }
}
