//! Waits for the end of another client's claim on a missing key. All requests of a worker that wait for the same claim
//! share one call.

use std::{collections::HashMap, time::Duration};

use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared, WeakShared},
};
use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId, Version,
    config::Backend,
    wire::{ClaimEndRequest, Method, encode_onto},
};
use ringhold_rpc::{CallError, Deadline};

use super::dispatcher::Dispatcher;
use crate::view::View;

/// The poll interval of a request that cannot wait at the node.
const PAUSE: Duration = Duration::from_millis(100);
/// The timeout of the call that waits for a claim to end. The node normally responds much earlier.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

type End = BoxFuture<'static, ()>;

/// A worker's open waits, by key hash and claim token. Only the worker's own tasks take the lock, and never across an
/// `await`.
#[derive(Debug, Default)]
pub(super) struct ClaimEnds(Mutex<HashMap<(u64, Version), WeakShared<End>>>);

impl Dispatcher {
    /// Waits until another client's claim has ended. May return early, so the caller must read the key again.
    pub(crate) async fn claim_end(&self, (namespace, backend): (NamespaceId, Backend), key: &str, token: Version) {
        let view = self.view.load_full();
        let hash = view.hash(namespace, key);
        let end = self.shared_end(&view, ClaimEndRequest { namespace, backend, hash, token });
        match end {
            Some(end) => end.await,
            None => tokio::time::sleep(PAUSE).await,
        }
    }

    fn shared_end(&self, view: &View, request: ClaimEndRequest) -> Option<Shared<End>> {
        let (mut known, place) = (self.claim_ends.0.lock(), (request.hash, request.token));
        if let Some(end) = known.get(&place).and_then(WeakShared::upgrade) {
            return Some(end);
        }
        if known.len() == known.capacity() {
            known.retain(|_, end| end.upgrade().is_some());
        }
        let end = self.begin_wait(view, request).ok()?.shared();
        known.insert(place, end.downgrade()?);
        Some(end)
    }

    /// Starts a call to the key's primary that waits for the claim to end. The wait also ends when the range gets a new
    /// primary, because claims are lost in a failover.
    fn begin_wait(&self, view: &View, request: ClaimEndRequest) -> Result<End, CallError> {
        let route = view.route(request.hash);
        let primary = route.primary.ok_or(CallError::Lost)?;
        let (deadline, epoch, views) = (Deadline::after(WAIT_MAX), route.epoch, self.view.clone());
        let connection = self.nodes.connection(view, primary)?;
        let call =
            connection.waits.start((Method::ClaimEnd, None), (deadline, None), |out, _| encode_onto(&request, out))?;
        let has_moved = async move {
            loop {
                let view = views.load_full();
                if view.route(request.hash).epoch != epoch {
                    return;
                }
                views.newer_than(view.index()).await;
            }
        };
        Ok(Box::pin(async move {
            tokio::select! {
                result = call => if result.is_err() { tokio::time::sleep(PAUSE).await },
                () = has_moved => {}
            }
        }))
    }
}
