//! Regularly samples the value that each node would serve for each key. The samples are checked like client reads, so a
//! wrong value is found even if no client reads it at that moment.

use std::collections::BTreeMap;

use ringhold_model::{NodeId, key::key_hash};
use ringhold_router::simulated::Answer;

use super::Running;
use crate::{
    client::name,
    determinism::now_ms,
    history::{Call, Event},
    world::World,
};

/// The interval between samples.
const SAMPLE_INTERVAL_MS: u64 = 12;
/// Values sampled directly from nodes are recorded as reads by imaginary clients, whose ids start at this number. No
/// real client has such a high id.
const SAMPLER_ID: usize = 2_000;

/// One key on one incarnation of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Source {
    node: NodeId,
    boot: u64,
    key: usize,
}

/// The samples so far. Of a series of equal samples only the first and last are kept, because those between them cannot
/// reveal another violation.
#[derive(Default)]
pub(super) struct Invariant {
    last: BTreeMap<Source, Event>,
    before: Vec<Event>,
}

impl Invariant {
    pub(super) fn sample(&mut self, world: &World, running: &[Running<'_>]) {
        if !now_ms().is_multiple_of(SAMPLE_INTERVAL_MS) {
            return;
        }
        let (state, work) = (world.state(), &world.work);
        for key in 0..work.keys + work.counter_keys {
            let (namespace, name) = (work.namespace(key), name(key));
            let hash = key_hash(state.hash_seed, namespace, &name);
            for Running { machine, node, ranges, .. } in running {
                let Some(range) = ranges.get(usize::from(state.range_of(hash).0)).filter(|range| range.answers) else {
                    continue;
                };
                if let Some(shown) = node.shows(namespace, &name, (hash, range.epoch)) {
                    let response = shown.map_or(Answer::Miss, |(value, version)| Answer::Hit(value, version));
                    self.take(Source { node: machine.id, boot: machine.boot, key }, response);
                }
            }
        }
    }

    fn take(&mut self, by: Source, response: Answer) {
        let (client, now) = (SAMPLER_ID + by.node.0 as usize, now_ms());
        let call = Call::Get { is_strict: false };
        let sample = Event { client, key: Some(by.key), call, response, began_ms: now, ended_ms: now };
        let is_first = self.last.get(&by).is_none_or(|last| last.response != sample.response);
        if is_first {
            self.before.extend(self.last.remove(&by));
            self.before.push(sample.clone());
        }
        self.last.insert(by, sample);
    }

    pub(super) fn events(&self) -> impl Iterator<Item = Event> + '_ {
        self.before.iter().chain(self.last.values()).cloned()
    }
}
