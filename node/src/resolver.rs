//! Finishes the transactions whose intents have outlived their holds, and removes the decisions that no intent needs any more
//! (rules S8 and S9).

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use ringhold_engine::{Engine, Outcome, PreparedKey};
use ringhold_model::{
    FeatureLevel, NodeId, RangeId,
    fail_point::FailPoint,
    wire::{Action, Channel, Decision, DecisionRequest, Fault, IntentsReply, Method, PointOp, PointOptions, Step},
};
use ringhold_rpc::{Callers, CallersOptions, Deadline};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::Instant;

use crate::{execution::Terms, node::Node, rpc::point::needs_backend, tiering::requests};

/// The interval at which the node looks for intents without a hold. Their keys are blocked meanwhile.
const RESOLVE_EVERY: Duration = Duration::from_millis(50);
const FORGET_EVERY: Duration = Duration::from_millis(250);
const CALL_TIMEOUT: Duration = Duration::from_millis(500);
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// The most transactions that are finished at the same time.
const RUNNING_MAX: usize = 256;
/// The most intents that one request applies.
const BATCH_KEYS: usize = 256;

struct Resolver<'a> {
    node: &'a Arc<Node>,
    callers: OnceLock<Callers>,
}

/// Runs until it is dropped.
pub(crate) async fn run(node: &Arc<Node>) {
    let resolver = Resolver { node, callers: OnceLock::new() };
    tokio::join!(resolver.resolve_all(), resolver.forget_all());
}

impl Resolver<'_> {
    /// Finishes each overdue transaction by itself, so that one whose anchor or backend is down delays no other.
    async fn resolve_all(&self) {
        let (mut running, mut ids, mut last) = (FuturesUnordered::new(), BTreeSet::new(), 0);
        loop {
            let mut tick = std::pin::pin!(self.node.base.next_poll(RESOLVE_EVERY));
            loop {
                tokio::select! {
                    biased;
                    Some(id) = running.next() => { ids.remove(&id); }
                    () = &mut tick => break,
                }
            }
            let Some(engine) = self.node.engine() else { continue };
            let overdue = engine.overdue_transactions(self.node.base.clock.now());
            // Those that did not get a turn last time come first.
            for (&transaction, &anchor) in overdue.range(last..).chain(overdue.range(..last)) {
                if ids.len() < RUNNING_MAX && ids.insert(transaction) {
                    last = transaction;
                    running.push(async move {
                        self.resolve(engine, DecisionRequest { transaction, anchor }).await;
                        transaction
                    });
                }
            }
        }
    }

    async fn resolve(&self, engine: &Engine, request: DecisionRequest) {
        let range = self.node.base.control.state().range_of(request.anchor.hash);
        let here = || engine.decision(request, self.node.base.clock.now());
        let decision = match self.primary_of(range) {
            _ if FailPoint::ExpireIntents.is_set() => Some(Decision::Aborted),
            Some(primary) => self.ask(primary, (Method::Decision, &request), here).await,
            None => None,
        };
        let Some(decision) = decision.filter(|decision| *decision != Decision::Open) else { return };
        let (transaction, mut keys) = (request.transaction, engine.prepared_keys(request.transaction));
        tracing::debug!(transaction, ?decision, keys = keys.len(), "finishing a transaction without its router");
        let space = |key: &PreparedKey| (key.location.namespace, key.location.backend);
        keys.sort_by_key(space);
        for keys in keys.chunk_by(|one, other| space(one) == space(other)).flat_map(|keys| keys.chunks(BATCH_KEYS)) {
            let (hashes, now) = (keys.iter().map(|key| key.location.hash), self.node.base.clock.now());
            match decision {
                Decision::Committed => self.apply(engine, transaction, keys).await,
                Decision::Lost => {
                    hashes.for_each(|hash| engine.void_intent(hash, transaction));
                    self.apply(engine, transaction, keys).await;
                }
                Decision::Aborted | Decision::Open => {
                    hashes.for_each(|hash| engine.drop_intent(hash, transaction, now))
                }
            }
            tokio::task::yield_now().await;
        }
    }

    /// Applies the intents of some keys of one space, as their router would have. One that fails is found again.
    async fn apply(&self, engine: &Engine, transaction: u64, keys: &[PreparedKey]) {
        let (node, own) = (self.node, &self.node.tiering.stores.operations);
        let operations: Vec<_> = keys.iter().map(|_| own.begin()).collect();
        let ops = keys.iter().zip(&operations).map(|(PreparedKey { location, key, epoch }, operation)| {
            let action = Action::Transact { n: operation.n, transaction, acquires: false, step: Box::new(Step::Apply) };
            PointOp { hash: location.hash, epoch: *epoch, key, action }
        });
        let space = (keys[0].location.namespace, keys[0].location.backend);
        let request = own.request(engine.applied_index(), space, operations[0].lowest_open, ops.collect());
        let outcomes = if needs_backend(node, engine, &request) {
            let (deadline, options) = (Deadline::after(APPLY_TIMEOUT), PointOptions::default());
            let terms = Terms { deadline, level: FeatureLevel::CURRENT, options };
            let call = requests::call(&node.tiering, engine, request, (terms, Instant::now()));
            tokio::time::timeout(APPLY_TIMEOUT, call).await.unwrap_or_default()
        } else {
            engine.execute(&request, node.base.clock.now()).outcomes
        };
        for (key, outcome) in keys.iter().zip(outcomes) {
            match outcome {
                Outcome::Failed(Fault::UnknownNamespace) if !engine.has_space(space.0, space.1) => {
                    engine.drop_intent(key.location.hash, transaction, node.base.clock.now())
                }
                // A limit was lowered after the write was prepared. Removing the item is the only way to free its key.
                Outcome::Failed(fault @ (Fault::TooLarge { .. } | Fault::Unreadable(_))) => {
                    tracing::warn!(%fault, "a committed transaction cannot store one of its items, which is evicted instead");
                    engine.void_intent(key.location.hash, transaction);
                }
                _ => {}
            }
        }
    }

    async fn forget_all(&self) {
        loop {
            self.node.base.pace.next(FORGET_EVERY).await;
            if let Some(engine) = self.node.engine() {
                self.forget(engine).await;
            }
        }
    }

    /// Removes the decisions whose intents are gone. All intents precede their decision, so none can appear after the question.
    async fn forget(&self, engine: &Engine) {
        let decisions = engine.decisions();
        let ranges: BTreeSet<RangeId> = decisions.iter().flat_map(|decision| &decision.ranges).copied().collect();
        let primaries: BTreeSet<NodeId> = ranges.into_iter().filter_map(|range| self.primary_of(range)).collect();
        let asked = primaries.into_iter().map(|primary| self.ask(primary, (Method::Intents, &()), || engine.intents()));
        let (mut covered, mut unfinished) = (BTreeSet::new(), BTreeSet::new());
        for IntentsReply { ranges, transactions } in join_all(asked).await.into_iter().flatten() {
            covered.extend(ranges);
            unfinished.extend(transactions);
        }
        for decision in decisions {
            let is_done =
                !unfinished.contains(&decision.transaction) && decision.ranges.iter().all(|it| covered.contains(it));
            if is_done || FailPoint::ForgetDecisionsEarly.is_set() {
                engine.forget_decision(&decision);
            }
        }
    }

    fn primary_of(&self, range: RangeId) -> Option<NodeId> {
        self.node.base.control.state().range(range)?.primary
    }

    /// Calls a node, or `here` if that is this one. Returns `None` if it does not respond.
    async fn ask<T: DeserializeOwned>(
        &self,
        node: NodeId,
        (method, request): (Method, &(impl Serialize + Sync)),
        here: impl FnOnce() -> T,
    ) -> Option<T> {
        let (base, state) = (&self.node.base, self.node.base.control.state());
        if base.control.node_id() == Some(node) {
            return Some(here());
        }
        let (connector, options) =
            (base.connector.get()?, CallersOptions { cluster: state.cluster, from: base.control.node_id() });
        let callers = self.callers.get_or_init(|| Callers::new(options, connector.clone()));
        let caller = callers.to(&state.nodes.get(&node)?.addresses.rpc, Channel::Data, Some(node));
        caller.call_typed(method, request, Deadline::after(CALL_TIMEOUT)).await.ok()
    }
}
