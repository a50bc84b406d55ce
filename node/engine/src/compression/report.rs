//! Reports on a namespace's dictionaries, and estimates what a new one would save.

use ringhold_model::{
    config::Backend,
    wire::{CompressionReply, CompressionRequest},
};

use super::sample::VALUES_MIN;
use crate::table::{Engine, SpaceInfo};

impl Engine {
    /// Returns this node's report, or `None` if the namespace does not exist. An estimate takes as long as a training.
    pub fn compression_report(&self, request: CompressionRequest) -> Option<CompressionReply> {
        let view = self.view.load_full();
        let info = view.space(request.namespace, Backend::Memory)?;
        let limits = info.pool.budget.as_ref().filter(|_| info.pool.has_own_limits()).unwrap_or(&self.shared.total);
        let mut reply = CompressionReply::default();
        (reply.max_items, reply.max_memory) = (limits.max_items(), limits.max_bytes());
        for shard in &self.shards {
            if let Some(space) = shard.lock().space_at(info.number) {
                (reply.items, reply.bytes) = (reply.items + space.tally.items, reply.bytes + space.tally.bytes);
            }
        }
        reply.has_dictionary = info.sealing.dictionary.as_ref().is_some_and(|current| current.label().is_some());
        reply.dictionaries = self.shared.dictionaries.of(request.namespace).len() as u64;
        reply.dictionary_bytes = info.dictionary_bytes(&self.shared.dictionaries);
        if request.with_estimate && !info.sealing.wants.encryption {
            reply.estimated_bytes = self.estimate(info, reply.bytes);
        }
        Some(reply)
    }

    /// Returns the memory that a space's records, which take `bytes` now, would take together with a new dictionary.
    fn estimate(&self, info: &SpaceInfo, bytes: u64) -> Option<u64> {
        let sample = Some(self.sample_values(info)).filter(|sample| sample.suitable.len() >= VALUES_MIN)?;
        let trial = self.try_dictionary(info, &sample, 0)?;
        let suitable = sample.suitable.iter().map(self.shared.charge).sum::<u64>() as f64;
        let (other, shrinkage) =
            (sample.other_bytes as f64, trial.after.charge as f64 / trial.before.charge.max(1) as f64);
        let records = bytes as f64 * (suitable * shrinkage + other) / (suitable + other);
        Some(records as u64 + trial.compressor.memory() + trial.compressor.dictionary.memory())
    }
}
