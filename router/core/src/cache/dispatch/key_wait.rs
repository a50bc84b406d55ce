//! Waits at a key's primary until the key contains a structure, such as a list for `BLPOP`. The wait continues when the
//! key's range fails over or moves.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    NodeId,
    value::Kind,
    wire::{KEY_WAIT_MS, KeyWaitRequest, Method},
};
use ringhold_rpc::{CallError, Deadline};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::sleep,
};

use super::dispatcher::Dispatcher;
use crate::cache::{Cache, cluster::View};

/// The maximum number of calls with which one worker waits for keys at one node. A connection allows 1,024 open calls.
/// These waits, plus those for holds and claims, must stay below that, or they could block the write that they wait
/// for.
const WAITS_MAX: usize = 192;
/// The interval at which a caller polls the key if it cannot wait at a node.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The pause after a failed call, unless the key gets another primary earlier.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The timeout of one call. A healthy node responds earlier.
const CALL_TIME: Duration = Duration::from_millis(KEY_WAIT_MS + 5_000);

/// Counts the open waits of a worker at each node.
#[derive(Debug, Default)]
pub(super) struct KeyWaits(Mutex<HashMap<NodeId, Arc<Semaphore>>>);

impl KeyWaits {
    fn enter(&self, node: NodeId) -> Option<OwnedSemaphorePermit> {
        let slots = self.0.lock().entry(node).or_insert_with(|| Arc::new(Semaphore::new(WAITS_MAX))).clone();
        slots.try_acquire_owned().ok()
    }
}

/// The result of asking a primary once.
enum Waited {
    Found,
    NotYet,
    /// The worker has too many waits at this node.
    NoSlot,
}

impl Cache {
    /// Waits until a key may contain a structure of this kind. The caller must then check the key, because another
    /// client may have emptied it first. If the nodes cannot wait for the key, this function only sleeps for
    /// `POLL_INTERVAL`. It has no deadline; drop the future to cancel it.
    pub async fn await_key(&self, namespace: &str, key: &str, kind: Kind) {
        let dispatcher = &self.dispatcher;
        while self.runs_programs(namespace) {
            let view = dispatcher.view.load_full();
            let Some(id) = view.namespace(namespace) else {
                dispatcher.view.newer_than(view.index()).await;
                continue;
            };
            let hash = view.hash(id, key);
            let request =
                KeyWaitRequest { view: view.index(), namespace: id, hash, epoch: view.route(hash).epoch, key, kind };
            let asked = async {
                let waited = dispatcher.wait_at_primary(&view, &request).await;
                if waited.is_err() {
                    sleep(RETRY_PAUSE).await;
                }
                waited
            };
            tokio::select! {
                waited = asked => match waited {
                    Ok(Waited::Found) => return,
                    Ok(Waited::NoSlot) => break,
                    Ok(Waited::NotYet) | Err(_) => {}
                },
                () = dispatcher.rerouted(namespace, &request) => {}
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Dispatcher {
    async fn wait_at_primary(&self, view: &View, request: &KeyWaitRequest<'_>) -> Result<Waited, CallError> {
        let primary = view.route(request.hash).primary.ok_or(CallError::Lost)?;
        let Some(_slot) = self.key_waits.enter(primary) else { return Ok(Waited::NoSlot) };
        let connection = self.nodes.connection(view, primary)?;
        let is_there = connection.data.call_typed(Method::KeyWait, request, Deadline::after(CALL_TIME)).await?;
        Ok(if is_there { Waited::Found } else { Waited::NotYet })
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
