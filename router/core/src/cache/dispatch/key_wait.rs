//! Waits at a key's primary until the key contains a structure, such as a list for `BLPOP`. The wait continues when the
//! key's range fails over or moves.

use std::time::Duration;

use ringhold_model::{
    value::Kind,
    wire::{KeyWaitRequest, Method},
};
use ringhold_rpc::{CallError, Deadline};
use tokio::time::sleep;

use super::dispatcher::Dispatcher;
use crate::view::View;

/// The interval at which a caller polls the key if it cannot wait at a node.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The pause after a failed call, unless the key gets another primary earlier.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The timeout of one call. A healthy node responds shortly before it, and the call is then repeated. A dead node is
/// noticed much earlier, because the key's range gets a new epoch.
const CALL_TIME: Duration = Duration::from_secs(300);

impl Dispatcher {
    /// Waits until a key may contain a structure of this kind. Once `can_wait` denies that the nodes can wait for the
    /// key, it only sleeps for `POLL_INTERVAL`.
    pub(crate) async fn await_key(&self, namespace: &str, key: &str, kind: Kind, can_wait: impl Fn() -> bool) {
        while can_wait() {
            let view = self.view.load_full();
            let Some(id) = view.namespace(namespace) else {
                self.view.newer_than(view.index()).await;
                continue;
            };
            let hash = view.hash(id, key);
            let request =
                KeyWaitRequest { view: view.index(), namespace: id, hash, epoch: view.route(hash).epoch, key, kind };
            let asked = async {
                let waited = self.wait_at_primary(&view, &request).await;
                if waited.is_err() {
                    sleep(RETRY_PAUSE).await;
                }
                waited
            };
            tokio::select! {
                is_there = asked => if is_there == Ok(true) { return },
                () = self.rerouted(namespace, &request) => {}
            }
        }
        sleep(POLL_INTERVAL).await;
    }

    /// Asks the primary once, and returns whether the structure is there.
    async fn wait_at_primary(&self, view: &View, request: &KeyWaitRequest<'_>) -> Result<bool, CallError> {
        let primary = view.route(request.hash).primary.ok_or(CallError::Lost)?;
        let connection = self.nodes.connection(view, primary)?;
        connection.waits.call_typed(Method::KeyWait, request, Deadline::after(CALL_TIME)).await
    }

    /// Completes when the key's range has a new epoch, or when the name no longer refers to the same namespace.
    async fn rerouted(&self, namespace: &str, request: &KeyWaitRequest<'_>) {
        loop {
            let view = self.view.load_full();
            if view.route(request.hash).epoch != request.epoch || view.namespace(namespace) != Some(request.namespace) {
                return;
            }
            self.view.newer_than(view.index()).await;
        }
    }
}
