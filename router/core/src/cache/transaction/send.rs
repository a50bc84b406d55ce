//! Sends the operations of a transaction, which may belong to several namespaces and be too large for one frame.

use futures_util::future::join_all;
use ringhold_model::wire::{Action, Code, Edit, NewRecord, Step};
use ringhold_rpc::Deadline;

use super::{ISOLATED_KEYS_MAX, KeyIndex, Transaction};
use crate::cache::{Access, Operations, Outcome, OwnedOutcome, Reads, Request, Subject, WhenHeld, copy_outcome};

/// The number of operations and the number of bytes at which a round trip accepts no further operations.
const CHUNK: (usize, usize) = (4_096, 4 << 20);

/// The number of keys that one round trip handles for a transaction with more than [`ISOLATED_KEYS_MAX`] keys. It is
/// small, because other requests wait for such a batch, and holds are renewed only between batches.
const WIDE_BATCH_KEYS: usize = 256;
/// The smallest batch to which slow round trips reduce a transaction's batches.
pub(super) const BATCH_KEYS_MIN: usize = 16;

/// An operation on a key of the transaction.
pub(super) type Op<'a> = (KeyIndex, Action<'a>);

/// The part of a transaction's operations that belongs to one namespace. Operations of other namespaces are skipped
/// rather than removed, so that all indexes stay the same.
struct InNamespace<'a> {
    transaction: &'a Transaction<'a>,
    namespace: usize,
    ops: &'a [Op<'a>],
}

impl Operations for InNamespace<'_> {
    fn places(&self) -> usize {
        self.ops.len()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        let (key, action) = (self.transaction.keys.get(self.ops[at].0), &self.ops[at].1);
        (key.namespace == self.namespace).then(|| Subject::new(&key.text, self.transaction.backend, Access::of(action)))
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        Some(self.ops[at].1.clone())
    }
}

impl Transaction<'_> {
    /// Sends operations in one round trip, and returns their outcomes in order. Those in a namespace that does not exist are misses.
    pub(super) async fn send(&self, ops: &[Op<'_>], when_held: WhenHeld, deadline: Deadline) -> Vec<OwnedOutcome> {
        let reads = Reads::strict_if(self.is_write || self.needs_primary || !self.watched.is_empty()).primary_first();
        let existing = self.keys.namespaces.iter().enumerate().filter_map(|(at, namespace)| Some((at, namespace.id?)));
        let calls = existing.map(|(namespace, id)| async move {
            let (own, mut outcomes) = (InNamespace { transaction: self, namespace, ops }, Vec::new());
            let mut on_outcome = |at: usize, outcome: Outcome<'_>| outcomes.push((at, copy_outcome(&outcome)));
            let others = self.is_write.then(|| &self.keys.namespaces[namespace].others);
            let request = Request::new(&own).when_held(when_held).noting(others);
            self.cache.run_in(id, (reads, deadline), &request, &mut on_outcome).await;
            outcomes
        });
        let mut outcomes = vec![OwnedOutcome::Miss; ops.len()];
        join_all(calls.collect::<Vec<_>>())
            .await
            .into_iter()
            .flatten()
            .for_each(|(at, outcome)| outcomes[at] = outcome);
        outcomes
    }

    /// Returns the number of keys that one round trip acquires, fetches, commits or releases.
    pub(super) const fn batch_keys(&self) -> usize {
        match self.reduced_batch_keys {
            Some(keys) => keys,
            None if self.keys.all.len() > ISOLATED_KEYS_MAX => WIDE_BATCH_KEYS,
            None => ISOLATED_KEYS_MAX,
        }
    }

    /// Quarters the batches of further attempts. Slow nodes or expensive commands could otherwise make each of them outlast its holds.
    pub(super) fn reduce_batches(&mut self) {
        self.reduced_batch_keys = Some((self.batch_keys().min(self.keys.all.len()) / 4).max(BATCH_KEYS_MIN));
    }

    /// Extends the deadline of a large transaction for its next round trip. It does so only if this attempt has made
    /// more round trips than any earlier attempt, so that retries cannot extend the deadline forever.
    pub(super) fn extend_deadline(&mut self) {
        let (now, most) = &mut self.extra_round_trips;
        *now += 1;
        if now > most {
            (*most, self.terms.deadline) = (*now, Deadline::after(self.terms.timeout));
        }
    }
}

/// Returns the number of leading items that fit into one round trip.
pub(super) fn chunk_length<T>(items: &[T], bytes_of: impl Fn(&T) -> usize) -> usize {
    let mut bytes = 0;
    let fits = |item: &&T| {
        let had_room = bytes < CHUNK.1;
        bytes += bytes_of(item);
        had_room
    };
    items.iter().take(CHUNK.0).take_while(fits).count()
}

/// Estimates the size of an action in a frame, in bytes.
pub(super) fn action_bytes(action: &Action<'_>) -> usize {
    match action {
        Action::Set { record, .. } => record_bytes(record),
        Action::Edit { edit, .. } => edit_bytes(edit),
        _ => 0,
    }
}

/// Estimates the size of a step in a frame, in bytes.
pub(super) fn step_bytes(step: &Step<'_>) -> usize {
    match step {
        Step::Set(record) | Step::Increment { record, .. } => record_bytes(record),
        Step::Edit(edit) => edit_bytes(edit),
        Step::Run(program) => match &program.code {
            Code::Commands(packed) => packed.len(),
            Code::Script(script) => script.text.len() + script.args.len(),
        },
        _ => 0,
    }
}

fn record_bytes(record: &NewRecord<'_>) -> usize {
    record.value.len() + 2 * record.metadata.map_or(0, <[u8]>::len)
}

fn edit_bytes(edit: &Edit<'_>) -> usize {
    edit.put.iter().map(|member| member.bytes()).chain(edit.remove.iter().map(|name| name.len() + 1)).sum()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringhold_model::wire::{Method, PointResult};
    use tokio::time::Instant;

    use super::*;
    use crate::cache::{
        Abort, Attempt, Caller, Isolation, Terms,
        mock_cluster::{Answer, MockCluster, alike, each},
    };

    const TIMEOUT: Duration = Duration::from_secs(5);

    struct Deletes(Vec<(KeyIndex, Step<'static>)>);

    impl Attempt for Deletes {
        type Output = ();

        async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
            transaction.stage(&self.0).await?;
            transaction.commit_holds().await.map(drop)
        }
    }

    /// Deletes keys at a node whose delay depends on the number of operations. Returns the result and the size of each request.
    async fn delete(keys: usize, delay: fn(u32) -> Duration) -> (Result<(), Abort>, Vec<usize>) {
        let mock = MockCluster::start(alike(9, 3, &[1]));
        mock.script(1, move |call| {
            let results = each(call, |op| match &op.action {
                Action::Transact { step, .. } => match **step {
                    Step::Delete(_) => PointResult::Deleted { found: true },
                    Step::Decide { .. } | Step::Apply => PointResult::Committed { version: None, has_written: true },
                    _ => PointResult::Miss,
                },
                other => panic!("{other:?} is not isolated"),
            });
            Answer::After(delay(call.point().ops.len() as u32), results)
        });
        let (cache, caller) = (mock.cache(), Caller::anyone([127, 0, 0, 1].into()));
        let terms = Terms { caller: &caller, deadline: Deadline::after(TIMEOUT), timeout: TIMEOUT, value_bytes_max: 1 };
        let mut transaction = Transaction::new(&cache, terms, true, Isolation::Required);
        let step = |n: usize| (transaction.declare("default", &n.to_string()).unwrap(), Step::Delete(Vec::new()));
        let deletes = Deletes((0..keys).map(step).collect());
        let result = transaction.retry(deletes).await;
        (result, mock.asked(1, Method::Point).iter().map(|call| call.point().ops.len()).collect())
    }

    #[tokio::test(start_paused = true)]
    async fn batches_shrink_only_if_they_outlast_their_holds() {
        assert_eq!(delete(400, |_| Duration::from_millis(1)).await, (Ok(()), vec![400, 400, 1, 400]));
        let (result, sizes) = delete(400, |ops| ops * Duration::from_millis(3)).await;
        assert_eq!((result, sizes.last()), (Ok(()), Some(&100)));
    }

    #[tokio::test(start_paused = true)]
    async fn smaller_batches_do_not_let_a_distant_node_keep_keys_held() {
        let start = Instant::now();
        assert!(delete(400, |_| Duration::from_millis(1_100)).await.0.is_err());
        assert!(start.elapsed() < 3 * TIMEOUT, "{:?}", start.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn a_wide_transaction_stages_each_write_as_it_acquires_the_key() {
        let (result, sizes) = delete(5_000, |_| Duration::ZERO).await;
        assert_eq!((result, sizes.iter().sum::<usize>()), (Ok(()), 3 * 5_000 + 1));
    }
}
