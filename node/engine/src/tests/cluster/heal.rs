//! The end of a simulation run: stops all failures, lets the cluster converge, and checks the invariants.

use ringhold_model::cluster::{Command, SettingsPatch};

use super::{
    history::{Event, Fate, Operation, Response, is_linearizable},
    log::NODES,
    requests::number_in,
    world::{Kind, World},
};
use crate::{GatherLimits, Outcome};

/// The most rounds that the cluster may take to converge.
const ROUNDS: usize = 400;

impl World {
    /// Runs the cluster without failures until it is idle: all nodes apply the newest state and get leases, and all
    /// messages and proposals go through.
    pub(super) fn heal(&mut self) {
        let patch = SettingsPatch { min_in_sync: Some(1), ..SettingsPatch::default() };
        let _ = self.log.propose(Command::PatchSettings { patch });
        for pair in Self::pairs().collect::<Vec<_>>() {
            if self.rng.one_in(2) {
                self.lose(pair);
            }
        }
        let mut quiet = 0;
        for _ in 0..ROUNDS {
            self.step += 1;
            let moved = self.heal_once();
            quiet = if moved { 0 } else { quiet + 1 };
            if quiet > 3 && self.clients.is_idle() && self.clearing.is_none() {
                return;
            }
        }
        panic!("{} frames wait for ever; clear under way: {}", self.clients.waiting(), self.clearing.is_some());
    }

    /// Runs one round without failures, and returns whether anything happened.
    fn heal_once(&mut self) -> bool {
        let mut moved = false;
        self.mono_ms += 200;
        for at in 0..NODES {
            let newest = self.log.now().applied;
            moved |= self.nodes[at].applied_index() < newest;
            self.apply_state(at, newest);
            self.grant(at);
            while self.nodes[at].engine.step(self.now()) {}
            self.nodes[at].engine.nudge();
            self.use_disk(at, false);
        }
        for pair in Self::pairs().collect::<Vec<_>>() {
            let limits = GatherLimits { bytes_max: 4_096, fill_bytes_max: 1 << 20, tells: true };
            moved |= self.send(pair, limits);
            while self.deliver(pair, true) {}
            while self.deliver_response(pair) {}
        }
        let before = self.log.now().applied;
        for at in 0..NODES {
            self.apply_proposals(at);
        }
        if self.clearing.is_some() {
            self.clear();
        }
        self.receive_responses();
        self.retry_all();
        self.receive_responses();
        moved || self.log.now().applied > before
    }

    pub(super) fn finish(&mut self) {
        self.check_limits();
        self.check_accounts();
        for range in 0..1 << self.log.range_bits {
            self.check_range(range);
        }
        self.step += 1;
        self.read_all();
        let fate = match self.kind {
            Kind::Plain => Fate::Stays,
            Kind::Limited if self.has_ttl => Fate::Expires,
            Kind::Limited => Fate::Evicted,
        };
        for key in &self.clients.keys {
            let events: Vec<Event> = key.events.iter().flatten().cloned().collect();
            let list = || events.iter().map(|event| format!("\n  {event}")).collect::<String>();
            assert!(
                is_linearizable(&events, fate),
                "{} of {}, range {}:{}",
                key.name,
                key.namespace,
                key.range,
                list()
            );
        }
    }

    /// Asserts that a range has a working primary and that all its in-sync members hold the same records.
    fn check_range(&self, range: usize) {
        let record = &self.log.now().ranges[range];
        let primary = record.primary.expect("it was planned");
        let expected = self.held(primary.0 as usize - 1, range);
        assert!(
            self.may_order(record.primary.map_or(0, |id| id.0 as usize - 1), range),
            "range {range} has no primary"
        );
        for member in &record.in_sync {
            let held = self.held(member.node.0 as usize - 1, range);
            assert_eq!(held.1, expected.1, "what node {} holds of range {range}", member.node);
            assert_eq!(held.0, expected.0, "the digest of node {} of range {range}", member.node);
        }
        assert!(self.kind == Kind::Limited || record.pending.is_none(), "range {range} is filled for ever");
    }

    /// Reads every key on every in-sync member, and adds the results to the histories.
    fn read_all(&mut self) {
        for key in 0..self.clients.keys.len() {
            let range = self.clients.keys[key].range;
            let record = self.log.now().ranges[range].clone();
            for member in &record.in_sync {
                let node = member.node.0 as usize - 1;
                let is_retired = self.is_retired(node, range);
                let outcome = self.read(key, node, record.primary != Some(member.node));
                let value = match self.whole(node, outcome) {
                    Outcome::Hit(item) => Some(number_in(&item)),
                    Outcome::Miss => None,
                    other => {
                        assert!(is_retired, "node {} of range {range}: {other:?}", member.node);
                        continue;
                    }
                };
                self.clients.note(key, Operation::Get, self.step, Some((Response::Value(value), self.step)));
            }
        }
    }

    fn is_retired(&self, node: usize, range: usize) -> bool {
        self.nodes[node].engine.shards.iter().any(|shard| {
            let shard = shard.lock();
            shard.parts.iter().any(|part| usize::from(part.range.id().0) == range && part.range.is_retired())
        })
    }
}
