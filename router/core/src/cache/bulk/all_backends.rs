//! Clears a namespace in all its backends.
//!
//! The default backend is cleared at once. Meanwhile the primaries say which others the namespace uses, so a namespace with
//! one backend waits for no further round trip.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::{join, join_all};
use ringhold_model::{NamespaceId, cluster::Caller, config::Backend};
use ringhold_rpc::Deadline;

use super::{FailedRemoval, Removal, Removed, queue::merged};
use crate::cache::{Afterwards, Cache, Filter, UsedBackends};

impl Cache {
    /// Returns the backends in which a namespace may have items, as far as the primaries in the router's view know.
    pub async fn used_backends(&self, namespace: NamespaceId) -> UsedBackends {
        self.dispatcher.used_backends(namespace).await
    }

    /// Asks again if a primary has not responded or has been replaced. Call it after a request to all ranges.
    pub async fn confirm_used_backends(&self, used: UsedBackends) -> UsedBackends {
        self.dispatcher.confirm_used_backends(used).await
    }

    /// Like [`Cache::clear`], for all backends of a namespace. Each clear gets `timeout`.
    pub async fn clear_everywhere(
        &self,
        namespace: NamespaceId,
        caller: Option<Caller>,
        timeout: Duration,
    ) -> Result<Removed, FailedRemoval> {
        let clear = |backend| {
            let (filter, caller) = (Filter { namespace, backend, pattern: None }, caller.clone());
            async move { Ok(self.clear(filter, caller, Afterwards::Speak, Deadline::after(timeout)).await?) }
        };
        let clear_each = |backends: Vec<Backend>| {
            let clears: Vec<_> = backends.into_iter().map(clear).collect();
            async move { merged(self.nothing_removed(), join_all(clears).await) }
        };
        self.in_all_backends(namespace, clear_each).await
    }

    /// Like [`Cache::remove_queued`], for the keys that match a pattern in all backends of a namespace.
    pub async fn remove_everywhere(
        &self,
        namespace: NamespaceId,
        pattern: &str,
        patience: Duration,
    ) -> Result<Removed, FailedRemoval> {
        let default = self.dispatcher.view.load().default_backend();
        let remove = |mut backends: Vec<Backend>| {
            // Only a removal that includes the default backend notices a warm-up that copies to it (rule O4).
            backends.extend((!backends.contains(&default)).then_some(default));
            self.remove_queued(Removal::new(namespace, &backends, Some(pattern), &[]), patience)
        };
        self.in_all_backends(namespace, remove).await
    }

    /// Calls `remove` for the default backend, and for the others that may have items. If a primary does not say which
    /// those are, that is all of them.
    async fn in_all_backends<F: Future<Output = Result<Removed, FailedRemoval>>>(
        &self,
        namespace: NamespaceId,
        remove: impl Fn(Vec<Backend>) -> F,
    ) -> Result<Removed, FailedRemoval> {
        let default = self.dispatcher.view.load().default_backend();
        let others = async {
            let used = self.used_backends(namespace).await;
            let others: Vec<Backend> = used.backends.iter().copied().filter(|backend| *backend != default).collect();
            let outcome = if others.is_empty() { None } else { Some(remove(others).await) };
            (used, outcome)
        };
        let (first, (used, others)) = Box::pin(join(remove(vec![default]), others)).await;
        let all = merged(self.nothing_removed(), [first].into_iter().chain(others).collect())?;
        if !all.is_done {
            return Ok(all);
        }
        let done: BTreeSet<Backend> = used.backends.iter().copied().chain([default]).collect();
        let used = self.confirm_used_backends(used).await;
        let may_have_items = |backend: &Backend| used.backends.contains(backend) || !used.missing.is_empty();
        let rest: Vec<Backend> =
            Backend::ALL.iter().copied().filter(|it| may_have_items(it) && !done.contains(it)).collect();
        if rest.is_empty() { Ok(all) } else { merged(all, vec![Box::pin(remove(rest)).await]) }
    }
}
