//! Handles a replica's messages in rounds. The memory that a round needs is prefetched first, so that its cache misses
//! overlap.

use std::ops::Range;

use ringhold_model::key::range_of;
use smallvec::SmallVec;

use super::scope::{OwnedResponse, RequestScope, Scratch};
use crate::{
    replica::{
        Refusal,
        message::{Body, Message},
    },
    table::{Access, Effects, Engine, PrefetchTarget, ROUND, View},
};

impl Engine {
    /// Handles one round of messages, grouped by shard. The messages of each range stay in order.
    pub(super) fn handle_round(
        &self,
        (scope, view): (&RequestScope<'_>, &View),
        round: Range<usize>,
        scratch: &mut Scratch<'_>,
        responses: &mut [Result<OwnedResponse, Refusal>],
    ) {
        let messages = &scope.messages[round.clone()];
        let target: SmallVec<_, ROUND> =
            (0..messages.len()).map(|at| self.prefetch_target(view, messages, at)).collect();
        for (_, indexes) in self.prefetch_round(messages.len(), |at| target[at]).each() {
            for at in indexes.map(|at| round.start + at) {
                responses[at] = self.handle_message(scope, at, scratch);
            }
        }
    }

    /// Returns the data to prefetch for the message at index `at`. The target always lies in the message's range, even
    /// if a malformed effect carries a hash from another range.
    fn prefetch_target(&self, view: &View, messages: &[Message<'_>], at: usize) -> PrefetchTarget {
        let Message { range, ref body, .. } = messages[at];
        let (effect, committed) = match *body {
            Body::Append { ref effect, committed } => (Some(effect), committed),
            Body::Committed { seq } => (None, seq),
            _ => (None, 0),
        };
        // Prefetch the tail entries that are about to be committed only for a range's first message. Its other messages
        // follow directly, and usually commit the same entries.
        let is_first = at == 0 || messages[at - 1].range != range;
        let effects = if is_first { Effects::Until(committed) } else { Effects::None };
        let inside = effect
            .map(|effect| (effect, effect.key_hash(view.hash_seed)))
            .filter(|(_, hash)| range_of(*hash, self.shared.range_bits as u8) == range);
        match inside.and_then(|(effect, hash)| Some((view.space(effect.namespace, effect.backend)?, hash))) {
            Some((info, hash)) => {
                PrefetchTarget { effects, ..PrefetchTarget::key(Access::Replicate, info.number, hash) }
            }
            None => PrefetchTarget::effects(self.start_of(range), effects),
        }
    }
}
