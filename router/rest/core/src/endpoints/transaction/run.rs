//! Runs the operations of a transaction under holds, and commits them if every condition is met.

use std::collections::HashMap;

use ringhold_model::{
    Version,
    config::Backend,
    wire::{Condition, Conflict, Fault, Pick, REPLY_BYTES_MAX, Step},
};
use ringhold_router_core::cache::{
    Abort, Applied, Attempt, Caller, Failure, Isolation, KeyIndex, OwnedOutcome, Reason, Terms, Transaction,
};

use super::request::Operation;
use crate::{
    context::state::ApiState,
    error::{ApiError, CallKind, Outcome},
};

/// Runs and commits the operations, and returns the outcome of each.
///
/// The future must be polled to completion. Dropping it may leave keys held until their holds expire.
pub(super) async fn run(
    api: &ApiState,
    terms: Terms<'_>,
    namespace: &str,
    backend: Backend,
    operations: &[Operation<'_>],
) -> Result<Vec<OwnedOutcome>, ApiError> {
    let is_write = operations.iter().any(Operation::is_write);
    let error = |failure: Failure| error_of(api, &failure, if is_write { CallKind::Write } else { CallKind::Read });
    if operations.iter().any(|operation| matches!(operation, Operation::Incr(_, incr) if incr.bounds.is_some())) {
        api.cache.check_bounded_sums(terms.deadline).await.map_err(error)?;
    }
    // Holds require an existing namespace, but only a `set` or `incr` may create one.
    let stores = operations.iter().any(|operation| matches!(operation, Operation::Set(_) | Operation::Incr(..)));
    if operations.is_empty()
        || (!stores && api.cache.find_namespace(namespace, terms.deadline).await.map_err(error)?.is_none())
    {
        return in_empty_namespace(operations);
    }
    let mut transaction = Transaction::new(&api.cache, terms, is_write, Isolation::Required);
    if backend != api.backend_now(None) {
        transaction.use_backend(backend);
    }
    let keys = operations.iter().map(|operation| transaction.declare(namespace, operation.key()));
    let keys = keys.collect::<Result<Vec<_>, _>>().map_err(error)?;
    transaction.charge(&keys).await.map_err(error)?;
    let attempt = StageAndCommit { api, caller: terms.caller, namespace, plan: Plan::new(operations, keys) };
    transaction.retry(attempt).await.map_err(|abort| error(abort.into_failure()))?
}

/// Stages the steps of a transaction, and commits them if every condition is met.
struct StageAndCommit<'a> {
    api: &'a ApiState,
    caller: &'a Caller,
    namespace: &'a str,
    plan: Plan<'a>,
}

impl Attempt for StageAndCommit<'_> {
    type Output = Result<Vec<OwnedOutcome>, ApiError>;

    async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<Self::Output, Abort> {
        let mut staged = self.plan.stage(transaction).await?;
        if let Ok(outcomes) = &mut staged {
            // The credential may have been revoked while the transaction waited for its keys.
            self.api.cache.confirm(self.caller).map_err(Abort::Failed)?;
            let versions = transaction.commit_holds().await?;
            self.plan.complete(outcomes, &versions, |key| copies(self.api, self.namespace, key));
            self.plan.remove_from_other_backends(transaction, outcomes).await?;
        }
        Ok(staged)
    }
}

/// The steps of a transaction, which are the same in every attempt.
struct Plan<'a> {
    operations: &'a [Operation<'a>],
    /// The key of each operation.
    keys: Vec<KeyIndex>,
    /// The steps to stage: a read of each key that has several operations, followed by the operations. If an operation
    /// conflicts with an earlier staged write, the error reports the version from that read, which is still the item's
    /// committed version.
    steps: Vec<(KeyIndex, Step<'a>)>,
}

impl<'a> Plan<'a> {
    fn new(operations: &'a [Operation<'a>], keys: Vec<KeyIndex>) -> Self {
        let mut sorted = keys.clone();
        sorted.sort_unstable();
        let repeated = sorted.chunk_by(|one, other| one == other).filter(|same| same.len() > 1);
        let reads = repeated.map(|same| (same[0], Step::Read { pick: Some(Pick::Nothing), is_access: false }));
        let steps = reads.chain(keys.iter().copied().zip(operations.iter().map(Operation::step))).collect();
        Self { operations, keys, steps }
    }

    /// Stages all steps, and returns the outcomes of the operations. An inner `Err` means that the request is rejected.
    /// The keys are still held in that case.
    async fn stage(&self, transaction: &mut Transaction<'_>) -> Result<Result<Vec<OwnedOutcome>, ApiError>, Abort> {
        let mut reads = transaction.stage(&self.steps).await?;
        if reads.iter().any(|outcome| matches!(outcome, OwnedOutcome::Failed(_))) {
            let detail =
                format!("The transaction reads more than {REPLY_BYTES_MAX} bytes from one node; nothing was changed");
            return Ok(Err(ApiError::TooLarge(detail)));
        }
        let outcomes = reads.split_off(self.steps.len() - self.operations.len());
        for (index, (operation, outcome)) in self.operations.iter().zip(&outcomes).enumerate() {
            let Some(conflict) = conflict_of(operation, outcome) else { continue };
            let read = self.steps.iter().zip(&reads).find(|((key, _), _)| *key == self.keys[index]);
            let error = match (ApiError::from_conflict(conflict, 0), read) {
                (ApiError::Unmet { what, .. }, Some((_, read))) => ApiError::Unmet { what, version: version_of(read) },
                (error, _) => error,
            };
            return Ok(Err(error.in_operation(index)));
        }
        Ok(Ok(outcomes))
    }

    /// Lets the committed deletes reach the other backends. A key that is found there counts for the first of its deletes.
    async fn remove_from_other_backends(
        &self,
        transaction: &mut Transaction<'_>,
        outcomes: &mut [OwnedOutcome],
    ) -> Result<(), Abort> {
        let deletes = (0..self.keys.len()).rev().filter(|index| self.operations[*index].removes_everywhere());
        let first_deletes: HashMap<KeyIndex, usize> = deletes.map(|index| (self.keys[index], index)).collect();
        first_deletes.keys().for_each(|key| transaction.note_removal(*key));
        for key in transaction.remove_from_other_backends().await? {
            outcomes[first_deletes[&key]] = OwnedOutcome::Deleted { found: true };
        }
        Ok(())
    }

    /// Fills in the versions and replica counts, which staged writes do not have. A value that a later operation has
    /// replaced was never stored, so it keeps the placeholder version, which matches no item.
    fn complete(&self, outcomes: &mut [OwnedOutcome], versions: &[Option<Version>], copies_of: impl Fn(&str) -> u8) {
        let writes = self.operations.iter().zip(&self.keys).enumerate().filter(|(_, (own, _))| own.is_write());
        let last_writes: HashMap<KeyIndex, usize> = writes.map(|(index, (_, key))| (*key, index)).collect();
        for (index, (outcome, key)) in outcomes.iter_mut().zip(&self.keys).enumerate() {
            let is_final = last_writes.get(key).is_some_and(|last| *last <= index);
            let committed = versions[key.position()].filter(|_| is_final).unwrap_or_default();
            match outcome {
                OwnedOutcome::Hit(item) if is_final => item.version = committed,
                OwnedOutcome::Stored { version, copies, .. } | OwnedOutcome::Counted { version, copies, .. } => {
                    (*version, *copies) = (committed, copies_of(self.operations[index].key()));
                }
                _ => {}
            }
        }
    }
}

fn conflict_of(operation: &Operation<'_>, outcome: &OwnedOutcome) -> Option<Conflict> {
    match (operation, outcome) {
        (_, OwnedOutcome::Conflict(conflict)) => Some(*conflict),
        (Operation::Get(_), read) => unmet(operation, version_of(read)),
        _ => None,
    }
}

fn unmet(operation: &Operation<'_>, version: Option<Version>) -> Option<Conflict> {
    Condition::first_unmet(operation.conditions(), version).map(|at| Conflict::Unmet { at, version })
}

const fn version_of(read: &OwnedOutcome) -> Option<Version> {
    if let OwnedOutcome::Hit(item) = read { Some(item.version) } else { None }
}

/// Returns the outcomes of gets and deletes in a namespace that does not exist.
fn in_empty_namespace(operations: &[Operation<'_>]) -> Result<Vec<OwnedOutcome>, ApiError> {
    let outcome = |(index, operation): (usize, &Operation<'_>)| match unmet(operation, None) {
        Some(conflict) => Err(ApiError::from_conflict(conflict, 0).in_operation(index)),
        None if operation.is_write() => Ok(OwnedOutcome::Deleted { found: false }),
        None => Ok(OwnedOutcome::Miss),
    };
    operations.iter().enumerate().map(outcome).collect()
}

/// Returns the number of in-sync replicas of a key, including its primary. A committed write is on all of them.
fn copies(api: &ApiState, namespace: &str, key: &str) -> u8 {
    let view = api.shared.view.load();
    let hash = view.hash(view.namespace(namespace).unwrap_or_default(), key);
    view.route(hash).copies().len() as u8 + 1
}

/// Converts a transaction's failure. Only a 503 with the outcome `unknown` means that writes may have been applied;
/// every other error guarantees that none was.
fn error_of(api: &ApiState, failure: &Failure, kind: CallKind) -> ApiError {
    if failure.applied == Applied::Unknown && kind == CallKind::Write {
        let detail = "A node did not confirm the commit; the transaction may have been applied";
        return ApiError::unknown(detail, kind);
    }
    if matches!(failure.reason, Reason::Refused(Fault::Held)) {
        return ApiError::unavailable("Other transactions held a key for too long; try again shortly", kind);
    }
    let mut error = api.error(failure, kind);
    if let ApiError::Unavailable { outcome: Some(outcome), .. } | ApiError::DeadlinePassed { outcome: Some(outcome) } =
        &mut error
    {
        *outcome = Outcome::NotApplied;
    }
    error
}
