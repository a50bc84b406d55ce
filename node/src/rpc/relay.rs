//! Passes queries between routers, which cannot reach each other. The messages are in `ringhold_model::wire::RelayRequest`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::join_all;
use parking_lot::Mutex;
use ringhold_model::wire::{Fault, RELAY_POLL_MS, RelayRequest, RouterIdentity, decode};
use ringhold_rpc::{Call, Deadline, Handled};
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, timeout},
};

use super::walk_result::write;
use crate::node::Node;

/// The most routers that may be registered.
const ROUTERS_MAX: usize = 1_024;
/// The most queries that may wait for one router.
const QUERIES_MAX: usize = 256;
/// A router that has not polled for this long is forgotten.
const SILENCE_MAX: Duration = Duration::from_millis(3 * RELAY_POLL_MS);

/// The routers that poll this node for queries.
#[derive(Debug, Default)]
pub(super) struct Relay(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    routers: BTreeMap<u64, Registered>,
    last_number: u64,
}

#[derive(Debug)]
struct Registered {
    identity: RouterIdentity,
    polled_at: Instant,
    has_queries: Arc<Notify>,
    /// The queries that have no response yet, by number.
    queries: BTreeMap<u64, Pending>,
}

#[derive(Debug)]
struct Pending {
    /// The query, until a poll takes it.
    query: Option<Vec<u8>>,
    respond: oneshot::Sender<Vec<u8>>,
}

/// Unregisters a router if its poll is dropped, which means that it has stopped or moved to another node.
struct Polling<'a>(&'a Relay, Option<u64>);

impl Drop for Polling<'_> {
    fn drop(&mut self) {
        self.1.inspect(|router| drop(self.0.0.lock().routers.remove(router)));
    }
}

/// Handles `Method::Relay`.
pub(super) fn call(node: &Arc<Node>, relay: &Arc<Relay>, call: Call<'_>) -> Handled {
    let Ok(request) = decode::<RelayRequest>(&call.body) else { return Handled::Failed(Fault::Malformed) };
    let (node, relay, deadline) = (node.clone(), relay.clone(), call.deadline);
    Handled::later(async move {
        match request {
            RelayRequest::Poll(identity) if node.base.is_leaving() => {
                relay.0.lock().routers.remove(&identity.id);
                Err(Fault::Busy)
            }
            RelayRequest::Poll(identity) => write(&relay.poll(identity).await?),
            RelayRequest::Respond { router, number, response } => write(&relay.respond(router, number, response)),
            RelayRequest::Query { router, query } => write(&relay.query(router, &query, deadline).await),
        }
    })
}

impl Relay {
    async fn poll(&self, identity: RouterIdentity) -> Result<Vec<(u64, Vec<u8>)>, Fault> {
        let router = identity.id;
        let has_queries = {
            let routers = &mut self.0.lock().routers;
            routers.retain(|id, known| *id == router || known.polled_at.elapsed() < SILENCE_MAX);
            if routers.len() >= ROUTERS_MAX && !routers.contains_key(&router) {
                return Err(Fault::Overloaded);
            }
            let (polled_at, (has_queries, queries)) = (Instant::now(), Default::default());
            let known = routers.entry(router).or_insert(Registered { identity, polled_at, has_queries, queries });
            known.polled_at = polled_at;
            known.has_queries.clone()
        };
        let mut polling = Polling(self, Some(router));
        let _ = timeout(Duration::from_millis(RELAY_POLL_MS), has_queries.notified()).await;
        polling.1 = None;
        let mut state = self.0.lock();
        let queries = state.routers.get_mut(&router).into_iter().flat_map(|known| &mut known.queries);
        Ok(queries.filter_map(|(number, pending)| Some((*number, pending.query.take()?))).collect())
    }

    fn respond(&self, router: u64, number: u64, response: Vec<u8>) {
        let pending = self.0.lock().routers.get_mut(&router).and_then(|known| known.queries.remove(&number));
        // Sending fails only if the query has timed out.
        let _ = pending.map(|pending| pending.respond.send(response));
    }

    async fn query(&self, asker: u64, query: &[u8], deadline: Deadline) -> Vec<(RouterIdentity, Option<Vec<u8>>)> {
        let waiting: Vec<_> = {
            let State { routers, last_number } = &mut *self.0.lock();
            *last_number += 1;
            routers.retain(|_, known| known.polled_at.elapsed() < SILENCE_MAX);
            let others = routers.values_mut().filter(|known| known.identity.id != asker);
            others.map(|known| (known.identity.clone(), known.enqueue(*last_number, query))).collect()
        };
        // Leave the rest of the time for the response, so that one silent router does not hide the others.
        let wait = deadline.remaining() * 3 / 4;
        let collect = async |(identity, response)| (identity, timeout(wait, response).await.ok().and_then(Result::ok));
        join_all(waiting.into_iter().map(collect)).await
    }
}

impl Registered {
    /// Queues a query. If too many are waiting, the returned channel is closed.
    fn enqueue(&mut self, number: u64, query: &[u8]) -> oneshot::Receiver<Vec<u8>> {
        let (respond, response) = oneshot::channel();
        self.queries.retain(|_, pending| !pending.respond.is_closed());
        if self.queries.len() < QUERIES_MAX {
            self.queries.insert(number, Pending { query: Some(query.to_vec()), respond });
            self.has_queries.notify_one();
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn router(id: u64) -> RouterIdentity {
        RouterIdentity { id, ..RouterIdentity::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_router_is_named_at_first_and_then_forgotten() {
        let relay = Relay::default();
        let query = || relay.query(1, b"query", Deadline::after(Duration::from_secs(1)));
        join_all([1, 2, 3].map(|id| relay.poll(router(id)))).await;
        let responding = async {
            let (number, query) = relay.poll(router(2)).await.unwrap().remove(0);
            relay.respond(2, number, [&query[..], b"!"].concat());
        };
        assert_eq!(tokio::join!(query(), responding).0, [(router(2), Some(b"query!".to_vec())), (router(3), None)]);
        tokio::time::advance(SILENCE_MAX).await;
        assert_eq!(query().await, []);
    }

    #[tokio::test(start_paused = true)]
    async fn a_router_whose_connection_ends_is_forgotten_at_once() {
        let relay = Relay::default();
        assert!(relay.poll(router(2)).now_or_never().is_none());
        assert_eq!(relay.query(1, b"query", Deadline::after(Duration::from_secs(1))).await, []);
    }
}
