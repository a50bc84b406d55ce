//! The state poll, which keeps the router's view current. It long-polls one node. If that node fails or knows no leader, it
//! asks all nodes concurrently, so that machines that are switched off delay nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    wire::{Channel, Method, NodeStatus, WatchReply, WatchRequest},
};
use ringhold_rpc::{Backoff, CallError, Callers, CallersOptions, Deadline};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::cache::ViewCell;

/// How long a node keeps a poll open if the state does not change.
const POLL_WAIT: Duration = Duration::from_millis(500);
/// The time that is added to `POLL_WAIT` to get the call's timeout. It is short, so that an isolated node cannot hide a
/// failover from this router for long.
const POLL_SLACK: Duration = Duration::from_millis(1_000);

/// The delay between the first calls of a search to two nodes. Usually the first node responds before the second is asked.
const STAGGER: Duration = Duration::from_millis(20);

/// The time after which a search without any response makes the router report that it knows no leader. Clients take that
/// report for an outage, so the failure of one node must not cause it.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// A node to poll. A seed has no id.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Source {
    address: String,
    node: Option<NodeId>,
}

struct Poller {
    view: ViewCell,
    callers: Callers,
    seeds: Arc<[String]>,
}

/// Polls the cluster state into `view` until `cancel` is triggered. `seeds` are the RPC addresses of some nodes. Once
/// the cluster is known, its other nodes are used too.
pub async fn poll_state(view: ViewCell, callers: Callers, seeds: Arc<[String]>, cancel: CancellationToken) {
    let poller = Poller { view, callers, seeds };
    let polling = async {
        let mut former = None;
        loop {
            let Some(source) = poller.search(former.as_ref()).await else { continue };
            while poller.poll(&source, POLL_WAIT).await == Ok(true) {}
            former = Some(source);
        }
    };
    cancel.run_until_cancelled(polling).await;
}

impl Poller {
    /// Polls all sources repeatedly, and returns the first that knows a leader. Returns `None` if the sources have changed.
    async fn search(&self, former: Option<&Source>) -> Option<Source> {
        let sources = self.sources();
        let mut order: Vec<_> = sources.iter().collect();
        order.sort_by_key(|source| {
            Some(*source) == former || source.node.is_some_and(|node| self.view.probes().is_failing(node))
        });
        let mut attempts = FuturesUnordered::new();
        for (source, place) in order.into_iter().zip(0..) {
            attempts.push(self.attempt(source, STAGGER * place, Backoff::new(STAGGER, Duration::from_millis(500))));
        }
        // Each distinct error is logged only once per outage.
        let (mut failing, mut reported, mut silent_at) =
            (BTreeSet::new(), BTreeSet::new(), Instant::now() + SILENCE_MAX);
        loop {
            let (source, polled, mut backoff) = tokio::select! {
                biased;
                Some(attempt) = attempts.next() => attempt,
                () = sleep_until(silent_at) => {
                    self.view.set_status(NodeStatus::default());
                    silent_at = Instant::now() + SILENCE_MAX;
                    continue;
                }
            };
            let address = &source.address;
            match polled {
                Ok(true) => {
                    if !reported.is_empty() {
                        tracing::info!(%address, "the cluster is reachable again");
                    }
                    return Some(source.clone());
                }
                Ok(false) => {
                    failing.remove(address);
                    silent_at = Instant::now() + SILENCE_MAX;
                }
                Err(error) => {
                    tracing::debug!(%address, %error, "could not watch the cluster at this node");
                    failing.insert(address);
                    if sources.iter().all(|source| failing.contains(&source.address)) {
                        self.view.set_status(NodeStatus::default());
                        if reported.insert(error.to_string()) {
                            tracing::warn!(%address, %error, "no node provides the cluster's state; retrying. Check that the nodes are running, and that RINGHOLD_NODES has their internal addresses");
                        }
                    }
                }
            }
            if self.sources() != sources {
                return None;
            }
            attempts.push(self.attempt(source, backoff.pause(), backoff));
        }
    }

    /// Polls a source after `pause`. It makes no long poll, because another node may have newer information.
    async fn attempt<'s>(
        &self,
        source: &'s Source,
        pause: Duration,
        backoff: Backoff,
    ) -> (&'s Source, Result<bool, CallError>, Backoff) {
        sleep(pause).await;
        let polled = self.poll(source, Duration::ZERO).await;
        if self.view.load().index() == 0 && polled != Ok(true) {
            self.view.troubles.record(&self.callers, &source.address, polled.as_ref().err()).await;
        }
        (source, polled, backoff)
    }

    /// Returns the view's active nodes, followed by the seeds. A seed's address may by now belong to a node that the view lacks.
    fn sources(&self) -> Vec<Source> {
        let view = self.view.load();
        let known = view
            .active_nodes()
            .filter_map(|node| Some(Source { address: view.address(node)?.to_owned(), node: Some(node) }));
        known.chain(self.seeds.iter().map(|seed| Source { address: seed.clone(), node: None })).collect()
    }

    /// Polls one node once. Returns `false` if the node knows no leader, in which case its state may be outdated.
    async fn poll(&self, Source { address, node }: &Source, wait: Duration) -> Result<bool, CallError> {
        let Self { view, callers, seeds } = self;
        let known = view.load_full();
        let request = WatchRequest { since: known.index(), timeout_ms: wait.as_millis() as u32 };
        callers.identify(CallersOptions { cluster: known.state.cluster, from: None });
        let caller = callers.to(address, Channel::Control, *node);
        let reply: WatchReply = caller.call_typed(Method::Watch, &request, Deadline::after(wait + POLL_SLACK)).await?;
        if known.state.is_formed() && caller.welcome().is_some_and(|welcome| welcome.cluster != known.state.cluster) {
            // The node belonged to no cluster when this connection was opened, and may have joined a different cluster
            // since. Reconnect, so that the handshake checks its cluster id again.
            callers.forget_target(address, *node);
            return Ok(false);
        }
        if let Some(first) = reply.state.as_ref().filter(|_| !known.state.is_formed()) {
            let clusters = clusters_of(callers, seeds, address, first.cluster).await;
            view.troubles.record_clusters(&clusters);
            if clusters.len() > 1 {
                return Ok(false);
            }
            view.troubles.record_upgrade_obstacle(first.upgrade_obstacle());
            if first.level < FeatureLevel::OLDEST {
                return Ok(false);
            }
            // Credentials expire by the agreed time, so the router learns it before it serves. If this fails, the probes ask again.
            view.clock.ask(&caller).await;
        }
        let leads = reply.status.leader.is_some();
        view.set_status(reply.status);
        if let Some(state) = reply.state {
            view.offer(*state);
        }
        Ok(leads)
    }
}

/// Groups the seeds that respond by their cluster, given that the one at `asked` belongs to `cluster`. A router keeps its
/// first cluster for good, so it must not choose one of two by chance.
async fn clusters_of<'a>(
    callers: &Callers,
    seeds: &'a [String],
    asked: &'a str,
    cluster: ClusterId,
) -> BTreeMap<ClusterId, Vec<&'a str>> {
    let ask = |seed: &'a String| async move {
        let (caller, request) = (callers.to(seed, Channel::Control, None), WatchRequest { since: 0, timeout_ms: 0 });
        let reply: WatchReply = caller.call_typed(Method::Watch, &request, Deadline::after(POLL_SLACK)).await.ok()?;
        Some((reply.state?.cluster, seed.as_str()))
    };
    let calls: Vec<_> = seeds.iter().filter(|seed| *seed != asked).map(ask).collect();
    let mut found: BTreeSet<_> = join_all(calls).await.into_iter().flatten().collect();
    found.insert((cluster, asked));
    let mut clusters = BTreeMap::<_, Vec<_>>::new();
    for (cluster, seed) in found.into_iter().filter(|(cluster, _)| *cluster != ClusterId(0)) {
        clusters.entry(cluster).or_default().push(seed);
    }
    clusters
}
