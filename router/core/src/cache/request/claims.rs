//! Stampede protection: when many callers miss the same key, one of them gets the claim to load it and the others wait.

use std::time::Duration;

use futures_util::future::join_all;
use ringhold_model::{Version, wire::Action};
use ringhold_rpc::Deadline;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{
    cache::{
        Access, Cache, Call, Coverage, Failure, Item, Operations, Outcome, OwnedOutcome, Request, Subject, copy_outcome,
    },
    usage,
};

/// The options of a read that claims missing keys.
#[derive(Clone, Copy, Debug)]
pub struct Loading<'c> {
    /// How long a claim stays valid.
    pub lease: Duration,
    /// How long a caller waits for another caller's load.
    pub wait: Duration,
    /// The remaining TTL below which an item may be refreshed early, so that callers never miss it.
    pub early: Duration,
    /// Ends all waits when it is cancelled, as at shutdown.
    pub leaving: &'c CancellationToken,
}

/// The odds (1 in this number) that a read of an item that is about to expire tries to claim it for an early refresh.
/// So only popular items are likely to be refreshed.
const EARLY_ODDS: u32 = 10;

impl Loading<'_> {
    /// Decides whether to claim a key after reading it. Returns `None` for no claim, `Some(None)` for a missing or
    /// stale item, and `Some(Some(version))` for the early refresh of a live item.
    fn wants(&self, found: &OwnedOutcome) -> Option<Option<Version>> {
        match found {
            OwnedOutcome::Miss => Some(None),
            OwnedOutcome::Hit(Item { ttl_ms: Some(0), .. }) => Some(None),
            OwnedOutcome::Hit(Item { ttl_ms: Some(left_ms), version, .. }) => {
                let is_early = u128::from(*left_ms) <= self.early.as_millis() && rand::random_ratio(1, EARLY_ODDS);
                is_early.then_some(Some(*version))
            }
            _ => None,
        }
    }
}

/// Receives the outcome of each read, with the claim's token if this caller must load the item.
pub(crate) type ClaimSink<'s> = dyn FnMut(usize, Outcome<'_>, Option<Version>) + Send + 's;

/// The reads of a batch that may claim its keys.
struct Round<'a> {
    reads: &'a dyn Operations,
    /// Whether the reads have created their namespace, and so count even if they are peeks. A client peeks when it asks for the
    /// claim after a miss, and that miss had no namespace to be counted in.
    is_namespace_new: bool,
}

impl Operations for Round<'_> {
    fn places(&self) -> usize {
        self.reads.places()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self.reads.subject(at)
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        Some(match self.reads.action(at)? {
            Action::Peek if self.is_namespace_new => Action::Get,
            Action::PeekLatest if self.is_namespace_new => Action::Latest,
            action => action,
        })
    }
}

/// The claim operations for some of a batch's reads.
struct Claims<'a> {
    reads: &'a dyn Operations,
    /// The indexes of the reads to claim, in ascending order, each with the version that the read returned.
    wanted: &'a [(usize, Option<Version>)],
    lease: Duration,
}

impl Claims<'_> {
    fn seen(&self, at: usize) -> Option<Option<Version>> {
        let place = self.wanted.binary_search_by_key(&at, |(at, _)| *at).ok()?;
        Some(self.wanted[place].1)
    }
}

impl Operations for Claims<'_> {
    fn places(&self) -> usize {
        self.reads.places()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        // A claim counts as a store, because its owner is about to store the item.
        self.seen(at).and_then(|_| Some(Subject { access: Access::Store, ..self.reads.subject(at)? }))
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        Some(Action::Claim { n: 0, seen: self.seen(at)?, lease_ms: self.lease.as_millis() as u64 })
    }
}

impl Cache {
    /// Reads keys and claims the missing ones. The first caller to miss a key gets a token, which stands in for the
    /// item's version in write conditions while the claim lasts. Other callers wait for the item. A caller that has won
    /// a claim on any of its keys does not wait, so that it can start loading.
    ///
    /// # Errors
    /// See [`Cache::run`].
    pub async fn read_or_claim(
        &self,
        call: Call<'_>,
        reads: &dyn Operations,
        loading: Loading<'_>,
        on_outcome: &mut ClaimSink<'_>,
    ) -> Result<Coverage, Failure> {
        let (timeout, end) = (call.deadline.remaining(), Instant::now() + loading.wait);
        let mut found: Vec<(OwnedOutcome, Option<Version>)> =
            (0..reads.places()).map(|_| (OwnedOutcome::Miss, None)).collect();
        let mut open: Vec<usize> = (0..reads.places()).filter(|at| reads.subject(*at).is_some()).collect();
        let places = open.clone();
        let first = Round { reads, is_namespace_new: self.prepare_namespace(call, reads).await? };
        let mut is_counted = false;
        let coverage = loop {
            let call = Call { deadline: Deadline::after(timeout), reads: call.reads.primary_first(), ..call };
            let is_open = |at: usize, _: &str| open.binary_search(&at).is_ok();
            let all = Request::new(&first).counted_if(is_counted);
            let coverage =
                self.run(call, &all.only(&is_open), &mut |at, outcome| found[at].0 = copy_outcome(&outcome)).await?;
            is_counted = true;
            let wanted = open.iter().filter_map(|at| Some((*at, loading.wants(&found[*at].0)?)));
            let wanted: Vec<(usize, Option<Version>)> = wanted.collect();
            if wanted.is_empty() {
                break coverage;
            }
            let (mut others, mut has_changed) = (Vec::new(), false);
            let ops = Claims { reads, wanted: &wanted, lease: loading.lease };
            let mut on_outcome = |at: usize, outcome: Outcome<'_>| match outcome {
                Outcome::Claimed { token, is_own: true } => found[at].1 = Some(token),
                Outcome::Claimed { token, .. } if matches!(found[at].0, OwnedOutcome::Miss) => others.push((at, token)),
                Outcome::Claimed { .. } => {}
                // Another client has stored the item since the read. A hit is still valid, but a miss must be read
                // again.
                Outcome::Conflict(_) => has_changed |= matches!(found[at].0, OwnedOutcome::Miss),
                outcome if matches!(found[at].0, OwnedOutcome::Miss) => found[at].0 = copy_outcome(&outcome),
                _ => {}
            };
            self.run(call, &Request::new(&ops), &mut on_outcome).await?;
            open = places.iter().copied().filter(|at| matches!(found[*at], (OwnedOutcome::Miss, None))).collect();
            let has_own = found.iter().any(|(_, token)| token.is_some());
            let is_over = has_own || others.is_empty();
            if !has_changed && (is_over || !self.wait_for(call, reads, &others, (end, loading.leaving)).await) {
                break coverage;
            }
        };
        for at in places {
            let (outcome, token) = &found[at];
            on_outcome(at, outcome.map(Item::borrow, Failure::clone), *token);
        }
        Ok(coverage)
    }

    /// Creates a missing namespace before the reads instead of before the claims, so that the misses are counted. Returns
    /// whether it was missing.
    async fn prepare_namespace(&self, call: Call<'_>, reads: &dyn Operations) -> Result<bool, Failure> {
        let may_claim = |at| reads.subject(at).is_some_and(|subject| call.caller.check_key(subject.key).is_ok());
        if !(0..reads.places()).any(may_claim) || self.find_namespace(call.namespace, call.deadline).await?.is_some() {
            return Ok(false);
        }
        self.confirm(call.caller)?;
        Box::pin(self.make_namespace(call.namespace, call.deadline)).await.map(|_| true)
    }

    /// Waits until the other callers' claims have ended. Returns `false` on timeout or cancellation.
    async fn wait_for(
        &self,
        call: Call<'_>,
        reads: &dyn Operations,
        others: &[(usize, Version)],
        (end, leaving): (Instant, &CancellationToken),
    ) -> bool {
        let start = Instant::now();
        if start >= end {
            return false;
        }
        let view = self.dispatcher.view.load_full();
        let Some(namespace) = view.namespace(call.namespace) else { return true };
        let ends = others.iter().filter_map(|(at, token)| {
            let Subject { key, backend, .. } = reads.subject(*at)?;
            let backend = backend.unwrap_or_else(|| view.default_backend());
            Some(self.dispatcher.claim_end((namespace, backend), key, *token))
        });
        let has_ended = tokio::select! {
            _ = join_all(ends) => true,
            // The credential is no longer valid, so the next read will reject the caller.
            _ = self.lapsed(call.caller) => true,
            () = tokio::time::sleep_until(end) => false,
            () = leaving.cancelled() => false,
        };
        usage::note_wait(start.elapsed());
        has_ended
    }
}
