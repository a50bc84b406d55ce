//! Reports on a namespace's dictionaries, and estimates what a new one would save.

use ringhold_model::{
    config::Backend,
    wire::{CompressionReply, CompressionRequest},
};

use super::training::Trainer;
use crate::table::Engine;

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
            reply.estimated_bytes = Trainer { engine: self, info }.estimate(reply.bytes);
        }
        Some(reply)
    }
}
