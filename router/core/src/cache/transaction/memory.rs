//! Counts the records that a transaction builds in the router. A few bytes of commands, such as `SETBIT` with a high
//! offset, can build megabytes.

use ringhold_model::wire::{Allotted, Fault};

use super::{Abort, Transaction, buffer::BYTES_MAX};
use crate::{
    cache::{Capacity, Failure},
    usage::{PROMISED_KEYS_MAX, TRANSACTION_KEY_BYTES},
};

impl Transaction<'_> {
    /// Promises the memory of the declared keys, most of which is allocated only when the nodes have responded.
    pub(super) fn promise_keys(&mut self) {
        self.promise.resize(self.keys.all.len().min(PROMISED_KEYS_MAX) * TRANSACTION_KEY_BYTES);
    }

    /// Counts the buffer against the router's budget. Nothing has been committed, so a refusal changes nothing.
    pub(super) fn check_memory(&mut self) -> Result<(), Abort> {
        self.reserve_memory().map_err(Abort::Failed)?;
        if self.buffer.built_bytes() > BYTES_MAX { self.check_quotas() } else { Ok(()) }
    }

    /// Reserves the memory of the buffer and the keys. Each declared key is counted at once, because a command on all of them
    /// fills the buffer in one step.
    pub(super) fn reserve_memory(&mut self) -> Result<(), Failure> {
        // The keys of a smaller transaction are counted with its request.
        let key_bytes = self.keys.all.len().saturating_sub(PROMISED_KEYS_MAX) * TRANSACTION_KEY_BYTES;
        self.memory.resize(self.buffer.built_bytes() + key_bytes)?;
        Ok(self.memory.check_admitted()?)
    }

    /// Fails if the buffered records exceed their namespace's quota by themselves. A transaction under holds learns that
    /// from the owners when its buffer is full, but one without holds would go on buffering until its commit.
    fn check_quotas(&self) -> Result<(), Abort> {
        let view = self.cache.dispatcher.view.load_full();
        for (at, namespace) in self.keys.namespaces.iter().enumerate() {
            let Some((id, stored)) = namespace.id.and_then(|id| Some((id, view.state.namespaces.get(&id)?))) else {
                continue;
            };
            let quota = stored.quota.max_memory;
            let bytes =
                || self.buffer.built().filter(|(key, _)| self.keys.get(*key).namespace == at).map(|(_, bytes)| bytes);
            if quota != 0
                && bytes().sum::<usize>() as u64 > quota
                && !Capacity::of_empty_nodes(view.clone(), id).is_compressed()
            {
                return Err(Abort::Failed(Failure::refused(Fault::OverQuota(Allotted::Memory))));
            }
        }
        Ok(())
    }
}
