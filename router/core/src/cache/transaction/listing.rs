//! Lets a script list keys inside its transaction. A listing holds no key and shows only committed ones, so the script's own writes
//! have to be added to it.

use std::time::Duration;

use ringhold_model::value::Kind;

use super::{Abort, Transaction, buffer::Fetch, entry::Need};

/// The interval at which a long listing checks whether the holds are due for renewal.
const RENEWAL_CHECK: Duration = Duration::from_millis(100);

impl Transaction<'_> {
    /// Returns each key of a namespace that this attempt may have written, with its type, or `None` if it is missing now.
    ///
    /// # Errors
    /// The attempt has ended, and nothing was written.
    pub async fn changed_keys(&mut self, namespace: &str) -> Result<Vec<(Box<str>, Option<Kind>)>, Abort> {
        let at = self.keys.namespaces.iter().position(|known| known.name == namespace);
        let is_changed = |key: &_| self.keys.get(*key).is_changed && Some(self.keys.get(*key).namespace) == at;
        let (keys, mut changed) = (self.keys.indices().filter(is_changed).collect::<Vec<_>>(), Vec::new());
        for keys in keys.chunks(self.batch_keys()) {
            let unknown = keys.iter().filter(|key| !self.buffer.knows(**key)).map(|key| Fetch::quiet(*key, Need::Meta));
            let fetches = self.plan_fetches(unknown.collect())?;
            if !fetches.is_empty() {
                self.fetch_now(&fetches).await?;
            }
            for key in keys {
                changed
                    .push((self.keys.get(*key).text.clone(), self.buffer.record(*key).map(|record| record.meta.kind)));
                self.forget_unbuffered(*key);
            }
        }
        Ok(changed)
    }

    /// Waits for a listing, and renews the holds meanwhile.
    ///
    /// # Errors
    /// The attempt has ended, and nothing was written.
    pub async fn while_listing<T>(&mut self, mut listing: impl Future<Output = T> + Unpin) -> Result<T, Abort> {
        loop {
            self.renew().await?;
            match tokio::time::timeout(RENEWAL_CHECK, &mut listing).await {
                Ok(listed) => return Ok(listed),
                // Each of the listing's pages has a timeout of its own.
                Err(_) => self.extend_deadline(),
            }
        }
    }

    /// Notes a listing whose reply has this size. The script may use each key in it, and gets more time for that.
    pub fn note_listing(&mut self, reply_bytes: usize) {
        self.stepwise.note_listing(reply_bytes);
        self.extend_deadline();
    }
}
