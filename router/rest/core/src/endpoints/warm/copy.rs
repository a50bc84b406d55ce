//! Copies one batch of keys to another backend without bringing a removed item back (rule O4).
//!
//! The copy acts like a client with a load lease: it claims a key in the target, then reads the source, and stores the item
//! with the claim's token. A removal from the target ends the claim, through whichever router it comes. A failover does
//! too, so such a key is tried again, and is left out if the source no longer has it.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    NamespaceId, Version,
    config::Backend,
    wire::{Action, Condition, Conflict, Fault, History, ItemRef, NewRecord, Ttl},
};
use ringhold_router_core::cache::{Failure, Item, One, OwnedOutcome, Reads, Reason, Request, copy_outcome};

use crate::{context::state::ApiState, parse};

/// The most attempts for a key whose claim keeps ending.
const ATTEMPTS_MAX: usize = 5;
/// The pause between attempts, in which other claims can end.
const PAUSE: Duration = Duration::from_millis(50);
/// A claim outlasts the timeouts of its own call, the read and the write.
const CALLS_PER_CLAIM: u64 = 3;

/// The source and the target of a copy.
#[derive(Clone)]
pub(super) struct Copier {
    pub(super) api: Arc<ApiState>,
    pub(super) namespace: NamespaceId,
    pub(super) source: Backend,
    pub(super) target: Backend,
}

/// A key that the target lacks.
struct Claimed<'k> {
    key: &'k str,
    /// The claim's token. Another client's claim guards the copy equally well.
    token: Version,
    /// Whether the claim is the copy's own and has not been used.
    needs_release: bool,
}

/// The keys that have their final outcomes, and those that need another attempt.
#[derive(Default)]
struct Results<'k> {
    done: Vec<(String, OwnedOutcome)>,
    open: Vec<&'k str>,
}

impl Copier {
    /// Copies the keys, and returns the outcome of each one that the source still has. A conflict means that the target
    /// has the key already, or that another client is loading it.
    ///
    /// # Errors
    /// The source cannot be read.
    pub(super) async fn copy(self, keys: Vec<String>) -> Result<Vec<(String, OwnedOutcome)>, Failure> {
        let mut results = Results { open: keys.iter().map(String::as_str).collect(), ..Results::default() };
        for attempts_left in (0..ATTEMPTS_MAX).rev() {
            let mut claimed = self.claim(&mut results, attempts_left == 0).await;
            let stored = self.read_and_store(&mut claimed, &mut results, attempts_left == 0).await;
            self.release(&claimed).await;
            stored?;
            if results.open.is_empty() {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(results.done)
    }

    async fn claim<'k>(&self, results: &mut Results<'k>, is_last: bool) -> Vec<Claimed<'k>> {
        let keys = std::mem::take(&mut results.open);
        let lease_ms = CALLS_PER_CLAIM * self.api.deadline().remaining().as_millis() as u64;
        let claims = keys.iter().map(|key| self.in_target(key, Action::Claim { n: 0, seen: None, lease_ms }));
        let (outcomes, mut claimed) = (self.run(claims.collect()).await, Vec::new());
        for (key, outcome) in keys.into_iter().zip(outcomes) {
            match outcome {
                OwnedOutcome::Claimed { token, is_own } => {
                    claimed.push(Claimed { key, token, needs_release: is_own });
                }
                OwnedOutcome::Failed(Failure { reason: Reason::Refused(Fault::TooManyLeases), .. }) if !is_last => {
                    results.open.push(key);
                }
                outcome => results.done.push((key.to_owned(), outcome)),
            }
        }
        claimed
    }

    async fn read_and_store<'k>(
        &self,
        claimed: &mut [Claimed<'k>],
        results: &mut Results<'k>,
        is_last: bool,
    ) -> Result<(), Failure> {
        let reads = claimed.iter().map(|one| One { key: one.key, backend: Some(self.source), action: Action::Peek });
        let (outcomes, mut found) = (self.run(reads.collect()).await, Vec::<(_, Item)>::new());
        for (one, outcome) in claimed.iter_mut().zip(outcomes) {
            match outcome {
                OwnedOutcome::Hit(item) => found.push((one, item)),
                OwnedOutcome::Miss => {}
                OwnedOutcome::Failed(failure) if !concerns_one_item(&failure) => return Err(failure),
                outcome => results.done.push((one.key.to_owned(), outcome)),
            }
        }
        let tags: Vec<_> = found.iter().map(|(_, item)| parse::known_tags(item.metadata.as_deref())).collect();
        let writes = found.iter().zip(&tags).map(|((one, item), tags)| {
            let record = record(&item.borrow(), tags.iter().map(AsRef::as_ref).collect(), one.token);
            self.in_target(one.key, Action::Set { n: 0, record })
        });
        let outcomes = self.run(writes.collect()).await;
        drop(tags);
        for ((one, _), outcome) in found.into_iter().zip(outcomes) {
            one.needs_release &= !matches!(outcome, OwnedOutcome::Stored { .. });
            let has_claim_ended = matches!(outcome, OwnedOutcome::Conflict(Conflict::Unmet { version: None, .. }));
            if has_claim_ended && !is_last {
                results.open.push(one.key);
            } else if has_claim_ended && one.needs_release {
                results.done.push((one.key.to_owned(), OwnedOutcome::Failed(Failure::not_applied(Reason::Contended))));
            } else {
                results.done.push((one.key.to_owned(), outcome));
            }
        }
        Ok(())
    }

    /// Ends the unused claims, for which loaders would wait. If that fails, they expire.
    async fn release(&self, claimed: &[Claimed<'_>]) {
        let unused = claimed.iter().filter(|one| one.needs_release);
        let deletes =
            unused.map(|one| self.in_target(one.key, Action::Delete { n: 0, when: while_claimed(one.token) }));
        self.run(deletes.collect()).await;
    }

    const fn in_target<'a>(&self, key: &'a str, action: Action<'a>) -> One<'a> {
        One { key, backend: Some(self.target), action }
    }

    /// Runs operations at their keys' primaries, which must see the reads.
    async fn run(&self, ops: Vec<One<'_>>) -> Vec<OwnedOutcome> {
        let (mut outcomes, scope) = (Vec::with_capacity(ops.len()), (Reads::Strict, self.api.deadline()));
        if !ops.is_empty() {
            let ops = &ops[..];
            let ops = Request::warm_up(&ops);
            self.api
                .cache
                .run_in(self.namespace, scope, &ops, &mut |_, outcome| outcomes.push(copy_outcome(&outcome)))
                .await;
        }
        outcomes
    }
}

const fn concerns_one_item(failure: &Failure) -> bool {
    matches!(failure.reason, Reason::Refused(Fault::Unreadable(_) | Fault::ReplyFull { .. }))
}

/// Returns the conditions that the key is still missing, and that its claim has not ended.
fn while_claimed(token: Version) -> Vec<Condition> {
    vec![Condition::Absent, Condition::OneOf(vec![token])]
}

/// Returns the record that copies `item` with its access history. It uses the target's strategy.
fn record<'a>(item: &ItemRef<'a>, tags: Vec<&'a str>, token: Version) -> NewRecord<'a> {
    NewRecord {
        metadata: item.metadata,
        tags,
        ttl: item.ttl_ms.map_or(Ttl::Never, |ttl| Ttl::Millis(ttl.max(1))),
        history: Some(History {
            created_at_ms: item.created_at_ms,
            accessed_at_ms: item.accessed_at_ms,
            access_count: item.access_count,
        }),
        when: while_claimed(token),
        ..NewRecord::new(item.value, item.data_type)
    }
}
