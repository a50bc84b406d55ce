//! Sends queries to the other routers through the nodes, and responds to theirs.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::{BoxFuture, join_all};
use ringhold_model::{
    NodeId,
    wire::{RELAY_POLL_MS, RelayRequest, RouterIdentity, decode, encode},
};
use ringhold_rpc::{Backoff, CallError, Deadline};
use serde::de::DeserializeOwned;

use super::query::Query;
use crate::{cache::Cache, shared::Shared};

/// The timeout of a query. Operators ask when something is wrong, so a silent router or node must not hold them up.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of a poll, and of the delivery of a response.
const POLL_TIMEOUT: Duration = Duration::from_millis(RELAY_POLL_MS + 1_000);

/// All routers of the cluster, as one worker reaches them.
#[derive(Clone, Copy, Debug)]
pub struct Routers<'r> {
    /// The state of this router.
    pub shared: &'r Shared,
    /// The worker's access to the nodes.
    pub cache: &'r Cache,
}

/// A result that was merged over the routers.
#[derive(Debug)]
pub struct Merged<T> {
    /// The merged result.
    pub value: T,
    /// One sentence for each reason why a router may be missing from the result.
    pub gaps: Vec<String>,
}

impl<T> Merged<T> {
    pub(super) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Merged<U> {
        Merged { value: convert(self.value), gaps: self.gaps }
    }
}

/// The routers in the order of their names, each with its response if it gave one.
pub(super) type Responses<T> = Vec<(RouterIdentity, Option<T>)>;

impl Routers<'_> {
    /// Sends a query to all routers. This router always responds, even if it reaches no node.
    pub(super) async fn query<T: DeserializeOwned>(self, query: &Query, deadline: Deadline) -> Merged<Responses<T>> {
        let Merged { value, mut gaps } = self.query_encoded(query, deadline).await;
        let decoded = value.into_iter().map(|(router, bytes)| (router, bytes.and_then(|bytes| decode(&bytes).ok())));
        let value: Responses<T> = decoded.collect();
        let silent = value.iter().filter(|(_, response)| response.is_none());
        gaps.extend(silent.map(|(router, _)| format!("the router {} did not respond", router.name)));
        Merged { value, gaps }
    }

    fn query_encoded<'s>(&'s self, query: &'s Query, deadline: Deadline) -> BoxFuture<'s, Merged<Responses<Vec<u8>>>> {
        Box::pin(async move {
            let own = self.shared.identity();
            let mut routers =
                BTreeMap::from([((own.name.clone(), own.id), (own.clone(), query.respond(self.shared).ok()))]);
            let mut gaps = Vec::new();
            if self.shared.view.load().index() == 0 {
                gaps.push("other routers are included once this one has reached its cluster".into());
                return Merged { value: routers.into_values().collect(), gaps };
            }
            let request = RelayRequest::Query { router: own.id, query: encode(query).unwrap_or_default() };
            let (dispatcher, deadline) = (&self.cache.dispatcher, Deadline::after(QUERY_TIMEOUT).earlier(deadline));
            for (node, responses) in
                dispatcher.ask_each(|node| dispatcher.relay::<Responses<Vec<u8>>>(node, &request, deadline)).await
            {
                if responses.is_none() {
                    gaps.push(format!(
                        "node {node} did not respond, so a router that is connected to it may be missing"
                    ));
                }
                // A router that has just moved to another node is registered with both, and responds through one.
                for (router, response) in responses.into_iter().flatten() {
                    let (_, known) = routers.entry((router.name.clone(), router.id)).or_insert((router, None));
                    *known = known.take().or(response);
                }
            }
            Merged { value: routers.into_values().collect(), gaps }
        })
    }

    /// Responds to the queries of other routers. It polls one node, and moves to the next if that one fails. Runs until it
    /// is dropped.
    pub async fn respond_to_queries(self) {
        let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));
        let mut turn = self.shared.identity().id as u32 as usize;
        loop {
            let view = self.shared.view.load_full();
            let nodes = self.shared.view.nodes_to_try(turn);
            if nodes.is_empty() {
                self.shared.view.newer_than(view.index()).await;
                continue;
            }
            while self.poll(nodes[0]).await.is_ok() {
                backoff.reset();
            }
            turn += 1;
            tokio::time::sleep(backoff.pause()).await;
        }
    }

    async fn poll(self, node: NodeId) -> Result<(), CallError> {
        let (dispatcher, identity) = (&self.cache.dispatcher, self.shared.identity());
        let poll = RelayRequest::Poll(identity.clone());
        let queries: Vec<(u64, Vec<u8>)> = dispatcher.relay(node, &poll, Deadline::after(POLL_TIMEOUT)).await?;
        let respond = |(number, query): (u64, Vec<u8>)| async move {
            let Ok(response) = decode::<Query>(&query).and_then(|query| query.respond(self.shared)) else {
                return Ok(());
            };
            let request = RelayRequest::Respond { router: identity.id, number, response };
            dispatcher.relay(node, &request, Deadline::after(POLL_TIMEOUT)).await
        };
        join_all(queries.into_iter().map(respond)).await.into_iter().collect()
    }
}
