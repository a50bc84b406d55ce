//! Deletes the keys that a transaction has deleted unconditionally from the other backends too.
//!
//! Only keys in the default backend can be held, so this follows the commit and is not isolated. The transaction's own
//! responses name those backends, so it costs no round trip if there are none.

use ringhold_rpc::Deadline;

use super::{Abort, KeyIndex, Transaction};
use crate::cache::{
    Reads,
    dispatch::{Leftover, Scope},
};

impl Transaction<'_> {
    /// Notes that this attempt deletes a key without a condition of its own. A watch of the key counts as one.
    pub fn note_removal(&mut self, key: KeyIndex) {
        self.keys.all[key.0].is_removed = !self.watched.iter().any(|(watched, _)| *watched == key);
    }

    /// Deletes the noted keys from the other backends, and returns those that were found there. [`Transaction::commit`]
    /// calls this, but [`Transaction::commit_holds`] does not.
    ///
    /// # Errors
    /// A backend that may hold one of the keys has not confirmed. The transaction's own writes stay.
    pub async fn remove_from_other_backends(&self) -> Result<Vec<KeyIndex>, Abort> {
        let mut found = Vec::new();
        for (at, own) in self.keys.namespaces.iter().enumerate() {
            let leftover = |index: KeyIndex| {
                let key = Some(self.keys.get(index)).filter(|key| key.is_removed && key.namespace == at)?;
                let backends = Some(own.others.of(&key.text)).filter(|backends| !backends.is_empty())?;
                Some((index, Leftover { key: &key.text, backends, command: None, is_repeatable: false }))
            };
            let (keys, leftovers): (Vec<_>, Vec<_>) = self.keys.indices().filter_map(leftover).unzip();
            let Some(namespace) = own.id else { continue };
            for (keys, leftovers) in keys.chunks(self.batch_keys()).zip(leftovers.chunks(self.batch_keys())) {
                let scope = Scope { namespace, reads: Reads::Strict, deadline: Deadline::after(self.terms.timeout) };
                let results = Box::pin(self.cache.dispatcher.remove_leftovers(scope, leftovers)).await;
                for (key, result) in keys.iter().zip(results) {
                    found.extend(result.map_err(Abort::Failed)?.then_some(*key));
                }
            }
        }
        Ok(found)
    }
}
