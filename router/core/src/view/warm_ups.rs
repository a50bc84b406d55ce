//! Tells whether a warm-up may have overlapped an invalidation (rule O4).
//!
//! An invalidation walks its backends concurrently. A warm-up can copy an item after the walk over the target has passed
//! it, and before the walk over the source reaches it. The item's primary has then seen the warm-up's read before it
//! responds to the latter walk, and appends the age of that read to its response.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId,
    wire::{WireError, decode, decode_next},
};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::{View, ViewCell};

/// For each namespace, a time after which no reported read of a warm-up has happened. All workers share it, because a
/// removal may share the walk of another worker.
pub(super) type WarmUpReads = Mutex<BTreeMap<NamespaceId, Instant>>;

impl ViewCell {
    /// Decodes a node's response to a removal, and notes the warm-up that it may report.
    pub(crate) fn decode_removal<T: DeserializeOwned>(
        &self,
        namespace: NamespaceId,
        frame: &[u8],
    ) -> Result<T, WireError> {
        let (response, trailer) = decode_next(frame)?;
        let age_ms: Option<u64> = (!trailer.is_empty()).then(|| decode(trailer)).transpose()?;
        // The margin covers clock drift.
        if let Some(at) = age_ms.and_then(|ms| Instant::now().checked_sub(Duration::from_millis(ms - ms / 100))) {
            let mut reads = self.warm_up_reads.lock();
            if !reads.contains_key(&namespace) {
                reads.retain(|id, _| self.load().state.namespaces.contains_key(id));
            }
            reads.entry(namespace).and_modify(|last| *last = at.max(*last)).or_insert(at);
        }
        Ok(response)
    }

    /// Returns whether a warm-up may have read from a namespace during the walks that began at `start`, in the view `then`.
    /// A new primary does not know the reads of the former one.
    pub(crate) fn may_have_warmed(&self, namespace: NamespaceId, (start, then): (Instant, &View)) -> bool {
        let now = self.load();
        (now.index() != then.index() && now.primaries() != then.primaries())
            || self.warm_up_reads.lock().get(&namespace).is_some_and(|last| *last >= start)
    }
}
