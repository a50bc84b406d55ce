//! Runs a request's operations: checks the caller, resolves the namespace, charges the quota, dispatches the operations
//! and delivers their outcomes.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ringhold_model::{
    NamespaceId, RouterId,
    key::OWN_NAMESPACE,
    wire::{self, Action, Condition, Conflict, Fault},
};
use ringhold_rpc::{Callers, Deadline};
use tokio_util::task::TaskTracker;

use super::memory;
use crate::{
    cache::{
        Failure, Reason, Request,
        admission::Admission,
        changes::SharedFeeds,
        dispatch::{Counters, Coverage, Dispatcher, Nodes, OwnWrites, Reads, Scope},
        operations::{Access, Item, Operation, Outcome, OwnedOutcome, Sink, copy_outcome},
    },
    identity::Caller,
    usage,
    view::ViewCell,
};

/// The maximum number of times that one request resolves its namespace again because the namespace was removed
/// meanwhile.
const NAMESPACE_RETRIES_MAX: usize = 3;

/// The front ends' interface to the cluster. Each worker thread has one cache, which its front ends share through cheap
/// clones.
#[derive(Clone, Debug)]
pub struct Cache {
    pub(crate) dispatcher: Arc<Dispatcher>,
    pub(in crate::cache) admission: Arc<Admission>,
    pub(in crate::cache) feeds: Arc<SharedFeeds>,
    /// The tasks of this worker's removals.
    pub(in crate::cache) removals: TaskTracker,
}

/// The parameters that all operations of a request share.
#[derive(Clone, Copy, Debug)]
pub struct Call<'c> {
    /// The client that makes the request.
    pub caller: &'c Caller,
    /// The name of the namespace.
    pub namespace: &'c str,
    /// The replicas that may serve the reads.
    pub reads: Reads,
    /// The request's deadline.
    pub deadline: Deadline,
}

impl Cache {
    /// Creates a worker's cache, with its own connections to the nodes. `router` is a random id that makes its
    /// operation ids unique in the cluster.
    pub fn new(
        view: ViewCell,
        callers: Callers,
        router: RouterId,
        counters: Counters,
        admission: Arc<Admission>,
    ) -> Self {
        Self {
            dispatcher: Arc::new(Dispatcher::new(view, Nodes::new(callers), router, counters)),
            admission,
            feeds: Arc::default(),
            removals: TaskTracker::new(),
        }
    }

    /// Returns an empty history for one client's writes through this worker.
    pub fn own_writes(&self) -> OwnWrites {
        OwnWrites::new(self.dispatcher.router)
    }

    /// Executes a request, passes each outcome to `on_outcome`, and returns the coverage. A namespace that does not exist
    /// is created if an operation stores an item.
    ///
    /// # Errors
    /// The credential is no longer valid, the cluster is unreachable, or the namespace's quota is exhausted. No
    /// operation has been executed, and `on_outcome` has not been called.
    pub fn run(
        &self,
        call: Call<'_>,
        request: &Request<'_>,
        on_outcome: &mut Sink<'_>,
    ) -> impl Future<Output = Result<Coverage, Failure>> + Send {
        self.run_checked(call, request, on_outcome, !call.caller.is_bound_to_keys())
    }

    /// Runs those operations whose keys the caller may use, and fails the others.
    fn run_allowed<'f, 's: 'f>(
        &'f self,
        call: Call<'f>,
        request: &'f Request<'f>,
        on_outcome: &'f mut Sink<'s>,
    ) -> BoxFuture<'f, Result<Coverage, Failure>> {
        Box::pin(async move {
            let is_allowed = |_: usize, key: &str| call.caller.check_key(key).is_ok();
            let mut next = 0;
            let mut report_forbidden = |until: usize, on_outcome: &mut Sink<'_>| {
                for at in next..until {
                    if let Some(Err(forbidden)) = request.subject(at).map(|subject| call.caller.check_key(subject.key))
                    {
                        on_outcome(at, Outcome::Failed(forbidden));
                    }
                }
                next = until + 1;
            };
            let allowed = request.only(&is_allowed);
            let mut deliver = |at: usize, outcome: Outcome<'_>| {
                report_forbidden(at, on_outcome);
                on_outcome(at, outcome);
            };
            let coverage = self.run_checked(call, &allowed, &mut deliver, true).await?;
            report_forbidden(request.places(), on_outcome);
            Ok(coverage)
        })
    }

    /// Executes one operation, and returns its outcome as converted by the given function.
    ///
    /// # Errors
    /// See [`Cache::run`].
    pub async fn one<T: Send>(
        &self,
        call: Call<'_>,
        op: &impl Operation,
        convert: impl FnOnce(Outcome<'_>) -> T + Send,
    ) -> Result<T, Failure> {
        let (mut convert, mut converted) = (Some(convert), None);
        let mut on_outcome =
            |_: usize, outcome: Outcome<'_>| converted = convert.take().map(|convert| convert(outcome));
        self.run(call, &Request::new(&std::slice::from_ref(op)), &mut on_outcome).await?;
        Ok(converted.expect("each operation has an outcome"))
    }

    /// The rare branches are boxed, because each caller copies this future.
    async fn run_checked(
        &self,
        call: Call<'_>,
        request: &Request<'_>,
        on_outcome: &mut Sink<'_>,
        are_keys_allowed: bool,
    ) -> Result<Coverage, Failure> {
        self.confirm(call.caller)?;
        if !are_keys_allowed {
            return self.run_allowed(call, request, on_outcome).await;
        }
        let (mut namespace, mut may_have_quota) = (None, true);
        {
            let view = self.dispatcher.view.load();
            if let Some(id) = view.namespace(call.namespace) {
                (namespace, may_have_quota) = (Some(id), view.operations_per_second(id).is_some());
            }
        }
        if namespace.is_none() {
            namespace = Box::pin(self.namespace_for(call, request)).await?;
        }
        let Some(namespace) = namespace else {
            for (at, action) in (0..request.places()).filter_map(|at| Some((at, request.action(at)?))) {
                on_outcome(at, outcome_if_missing(&action));
            }
            return Ok(self.whole());
        };
        let _place = match self.dispatcher.pacing.may_hold(request) {
            true => Box::pin(self.dispatcher.wait_for_place(namespace, request)).await?,
            false => None,
        };
        let excess = match may_have_quota {
            true => Box::pin(self.charge_operations(namespace, request, Some(call.caller))).await?,
            false => None,
        };
        let unpaid = excess.as_ref().map_or(request.places(), |(at, _)| *at);
        let is_paid = |at: usize, _: &str| at < unpaid;
        let paid = excess.as_ref().map(|_| Box::new(request.only(&is_paid)));
        let (all, request) = (request, paid.as_deref().unwrap_or(request));
        let mut later: Vec<(usize, OwnedOutcome)> = Vec::new();
        let mut deliver_settled = |at: usize, outcome: Outcome<'_>| match later.is_empty() && !is_gone(&outcome) {
            true => on_outcome(at, outcome),
            false => later.push((at, copy_outcome(&outcome))),
        };
        let mut coverage = self.run_in(namespace, (call.reads, call.deadline), request, &mut deliver_settled).await;
        if !later.is_empty() {
            Box::pin(self.retry_in_new_namespace(call, request, &mut later, &mut coverage)).await;
            for (at, outcome) in &later {
                on_outcome(*at, outcome.map(Item::borrow, Failure::clone));
            }
        }
        if let Some((_, failure)) = excess {
            let refused = (unpaid..all.places()).filter(|at| all.subject(*at).is_some());
            refused.for_each(|at| on_outcome(at, Outcome::Failed(failure.clone())));
        }
        Ok(coverage)
    }

    /// Executes operations in a namespace that is already resolved, without checking permissions or quotas.
    pub async fn run_in(
        &self,
        namespace: NamespaceId,
        (reads, deadline): (Reads, Deadline),
        request: &Request<'_>,
        on_outcome: &mut Sink<'_>,
    ) -> Coverage {
        if usage::begin_round_trip() && !memory::continues_holds(request) {
            Box::pin(usage::pause()).await;
        }
        let has_users_key = || request.places() > 0 && namespace != OWN_NAMESPACE;
        usage::note_key(|| has_users_key().then(|| request.subject(0)).flatten().map(|subject| subject.key));
        let (mut lost, mut memory) = (Vec::new(), memory::Outcomes::default());
        let mut deliver = |memory: &mut memory::Outcomes, at: usize, outcome: Outcome<'_>| match memory
            .hold(request, at, &outcome)
        {
            Ok(false) => {}
            Ok(true) => {
                if matches!(&outcome, Outcome::Failed(failure) if !matches!(failure.reason, Reason::Refused(_) | Reason::OutOfMemory(_)))
                {
                    lost.push(at);
                }
                on_outcome(at, outcome);
            }
            Err(failure) => on_outcome(at, Outcome::Failed(failure)),
        };
        let scope = Scope { namespace, reads, deadline };
        let mut deliver_first = |at: usize, outcome: Outcome<'_>| deliver(&mut memory, at, outcome);
        let postponed = if request.places() != 1 {
            memory::execute_batch(&self.dispatcher, scope, request, &mut deliver_first).await
        } else if memory::needs_size(request) {
            Box::pin(memory::execute_if_small(&self.dispatcher, scope, request, &mut deliver_first)).await
        } else {
            self.dispatcher.execute(scope, request, &mut deliver_first).await;
            None
        };
        if let Some(bytes) = postponed {
            memory.dropped = Some((0, bytes));
        }
        if let Some(dropped @ (_, bytes)) = memory.dropped.take() {
            memory.granted = Some(bytes);
            Box::pin(self.fetch_again(scope, request, dropped, &mut |at, outcome| deliver(&mut memory, at, outcome)))
                .await;
        }
        if lost.is_empty() {
            return self.whole();
        }
        let view = self.dispatcher.view.load();
        let lost = lost.iter().filter_map(|at| request.subject(*at));
        Coverage::without(&view, lost.map(|subject| view.hash(namespace, subject.key)))
    }

    /// Waits until the router has `bytes` of memory, and repeats the reads from index `from` on. That wait is not taken from
    /// their deadline.
    async fn fetch_again(
        &self,
        scope: Scope,
        request: &Request<'_>,
        (from, bytes): (usize, usize),
        deliver: &mut Sink<'_>,
    ) {
        let (remaining, is_dropped) = (scope.deadline.remaining(), |at: usize, _: &str| at >= from);
        if let Err(error) = usage::hold_in_turn(bytes).await {
            let places = (from..request.places()).filter(|at| request.subject(*at).is_some());
            return places.for_each(|at| deliver(at, Outcome::Failed(error.into())));
        }
        let _arriving = usage::Promise::of(bytes);
        let again = request.only(&is_dropped).counted_if(true);
        self.dispatcher.execute(Scope { deadline: Deadline::after(remaining), ..scope }, &again, deliver).await;
    }

    /// Retries the operations that were rejected because their namespace no longer exists. This happens when another
    /// router has removed the namespace and this router's view is behind. The rejected operations had no effect, so
    /// this function updates the view and runs them in the namespace that now has the name.
    async fn retry_in_new_namespace(
        &self,
        call: Call<'_>,
        request: &Request<'_>,
        outcomes: &mut [(usize, OwnedOutcome)],
        coverage: &mut Coverage,
    ) {
        for _ in 0..NAMESPACE_RETRIES_MAX {
            let gone: Vec<usize> = outcomes.iter().filter(|(_, outcome)| is_gone(outcome)).map(|(at, _)| *at).collect();
            // If the view cannot be updated, the outcomes so far are still delivered.
            if gone.is_empty() || self.dispatcher.catch_up(call.deadline).await.is_err() {
                return;
            }
            let is_gone = |at: usize, _: &str| gone.binary_search(&at).is_ok();
            let request = request.only(&is_gone);
            let mut replace_outcome = |at: usize, outcome: Outcome<'_>| {
                if let Ok(place) = outcomes.binary_search_by_key(&at, |(at, _)| *at) {
                    outcomes[place].1 = copy_outcome(&outcome);
                }
            };
            match self.namespace_for(call, &request).await {
                Ok(Some(namespace)) => {
                    let scope = (call.reads, call.deadline);
                    coverage.join(&self.run_in(namespace, scope, &request, &mut replace_outcome).await);
                }
                Ok(None) => {
                    gone.iter().for_each(|at| {
                        replace_outcome(*at, request.action(*at).map_or(Outcome::Miss, |op| outcome_if_missing(&op)))
                    });
                }
                Err(failure) => gone.iter().for_each(|at| replace_outcome(*at, Outcome::Failed(failure.clone()))),
            }
        }
    }

    /// Resolves the request's namespace. Returns `None` if it does not exist and no operation stores an item.
    async fn namespace_for(&self, call: Call<'_>, request: &Request<'_>) -> Result<Option<NamespaceId>, Failure> {
        if let Some(namespace) = self.dispatcher.view.load().namespace(call.namespace) {
            return Ok(Some(namespace));
        }
        let accesses = || (0..request.places()).filter_map(|at| request.subject(at)).map(|subject| subject.access);
        match accesses().any(|access| access == Access::Store) {
            true => Box::pin(self.make_namespace(call.namespace, call.deadline)).await.map(Some),
            false if accesses().next().is_none() => Ok(None),
            false => Box::pin(self.find_namespace(call.namespace, call.deadline)).await,
        }
    }

    /// Returns a coverage in which all nodes and ranges have contributed. It also suits a response for which no node
    /// had to be asked.
    #[inline]
    pub fn whole(&self) -> Coverage {
        Coverage::whole(&self.dispatcher.view.load())
    }
}

/// Returns whether the primary rejected the operation because its namespace was removed.
fn is_gone<I>(outcome: &wire::Outcome<I, Failure>) -> bool {
    matches!(outcome, wire::Outcome::Failed(Failure { reason: Reason::Refused(Fault::UnknownNamespace), .. }))
}

/// Returns the outcome of a non-storing operation in a namespace that does not exist.
fn outcome_if_missing(action: &Action<'_>) -> Outcome<'static> {
    let when = match action {
        Action::Delete { when, .. } | Action::Touch { when, .. } => &when[..],
        Action::Edit { edit, .. } => &edit.when[..],
        _ => &[],
    };
    match (Condition::first_unmet(when, None), action) {
        (Some(at), _) => Outcome::Conflict(Conflict::Unmet { at, version: None }),
        (None, Action::Delete { .. }) => Outcome::Deleted { found: false },
        (None, _) => Outcome::Miss,
    }
}
