//! The retry loop that every transaction runs in. It releases the holds however an attempt ends.

use super::{Abort, Transaction};
use crate::usage;

/// The work of a transaction, which [`Transaction::retry`] runs once per attempt.
///
/// This is a trait because the future of an async closure cannot be required to be `Send`.
pub trait Attempt: Send {
    /// The result of an attempt that was not aborted.
    type Output: Send;

    /// Runs or stages the transaction's steps from the first one, and normally commits them. Returning `Ok` without a
    /// commit rolls them back.
    ///
    /// # Errors
    /// The attempt was aborted. The implementation must discard its own partial results, such as replies.
    fn run(&mut self, transaction: &mut Transaction<'_>) -> impl Future<Output = Result<Self::Output, Abort>> + Send;
}

impl Transaction<'_> {
    /// Runs `attempt` until it returns `Ok`, with a backoff after each [`Abort::Retry`] until the deadline. No key is
    /// held when this returns. If the future is dropped instead, its holds remain until they expire.
    ///
    /// # Errors
    /// [`Abort::WatchLost`] or [`Abort::Failed`], but never [`Abort::Retry`].
    pub async fn retry<A: Attempt>(&mut self, mut attempt: A) -> Result<A::Output, Abort> {
        let output = loop {
            let step = usage::scope();
            let abort = match attempt.run(self).await {
                Ok(output) => {
                    step.keep();
                    break output;
                }
                Err(abort) => abort,
            };
            drop(step);
            self.restart(abort).await?;
        };
        if !self.holds.is_empty() {
            self.abandon().await;
        }
        Ok(output)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringhold_model::wire::{Action, Method, PointResult, Step};

    use super::*;
    use crate::cache::{
        Caller, Failure, Isolation, KeyIndex, Reason, Terms,
        mock_cluster::{Answer, MockCluster, alike, each, soon},
    };

    /// Acquires one key, and then ends with the next of `endings` without committing.
    struct Scripted {
        key: KeyIndex,
        endings: std::vec::IntoIter<Result<(), Abort>>,
    }

    impl Attempt for Scripted {
        type Output = ();

        async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
            transaction.stage(&[(self.key, Step::Hold)]).await?;
            self.endings.next().expect("there is an ending for each attempt")
        }
    }

    /// Runs a transaction whose attempts end with `endings`. Returns its result, and one flag per step that the primary
    /// received, which is `true` for the release of a hold.
    async fn run(endings: Vec<Result<(), Abort>>) -> (Result<(), Abort>, Vec<bool>) {
        let mock = MockCluster::start(alike(9, 3, &[1]));
        mock.script(1, |call| Answer::Now(each(call, |_| PointResult::Miss)));
        let (cache, caller) = (mock.cache(), Caller::anyone([127, 0, 0, 1].into()));
        let terms = Terms { caller: &caller, deadline: soon(), timeout: Duration::from_secs(5), value_bytes_max: 100 };
        let mut transaction = Transaction::new(&cache, terms, true, Isolation::Required);
        let key = transaction.declare("default", "key").unwrap();
        let result = transaction.retry(Scripted { key, endings: endings.into_iter() }).await;
        let is_release =
            |action: &Action<'_>| matches!(action, Action::Transact { step, .. } if matches!(**step, Step::Release));
        (result, mock.asked(1, Method::Point).iter().map(|call| is_release(&call.point().ops[0].action)).collect())
    }

    #[tokio::test(start_paused = true)]
    async fn holds_are_released_however_an_attempt_ends() {
        let failure = || Failure::not_applied(Reason::Contended);

        let (result, releases) = run(vec![Err(Abort::Retry(failure())), Ok(())]).await;
        assert!(result.is_ok());
        assert_eq!(releases, [false, true, false, true]);

        let (result, releases) = run(vec![Err(Abort::Failed(failure()))]).await;
        assert!(matches!(result, Err(Abort::Failed(_))));
        assert_eq!(releases, [false, true]);

        let (result, releases) = run(vec![Err(Abort::WatchLost)]).await;
        assert!(matches!(result, Err(Abort::WatchLost)));
        assert_eq!(releases, [false, true]);
    }
}
