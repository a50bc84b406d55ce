//! The second phase of a transaction on holds: prepare, confirm, decide and apply (rules S7 and S9, decision 63).
//!
//! Until the decision, any failure costs only another attempt. Afterwards the nodes apply the intents even if this router does not.

use std::collections::BTreeSet;

use ringhold_model::{
    Version,
    fail_point::FailPoint,
    wire::{Anchor, Fault, Step},
};
use ringhold_rpc::Deadline;

use super::{
    Abort, KeyIndex, Transaction,
    holds::{Holds, failure_of},
};
use crate::cache::{Applied, Failure, OwnedOutcome, Reason, WhenHeld};

impl Transaction<'_> {
    /// Commits the steps that [`Transaction::stage`] has staged. Returns the resulting version of each key, in the order in which the
    /// keys were first declared. A version is missing if a node has applied the write without this router.
    ///
    /// # Errors
    /// The attempt has ended. The failure reports whether the transaction may have been applied.
    pub async fn commit_holds(&mut self) -> Result<Vec<Option<Version>>, Abort> {
        self.acquire(&[]).await?;
        self.confirm_missing_namespaces().await?;
        self.renew().await?;
        let mut versions = vec![None; self.keys.all.len()];
        if !self.cache.commits_atomically() || FailPoint::CommitWithoutIntents.is_set() {
            return Box::pin(self.commit_per_key(&mut versions)).await.map(|()| versions);
        }
        let written: Vec<_> = self.holds.keys.iter().filter(|(_, held)| held.is_written).map(|(key, _)| *key).collect();
        let Some(&first) = written.first() else { return self.confirm_reads(&mut versions).await.map(|()| versions) };
        // Even one written key needs an intent while others are confirmed, because its replicas know nothing of its hold.
        if self.holds.keys.len() == 1 {
            versions[first.0] = self.settle(first, Step::Commit).await?;
            return Ok(versions);
        }
        let anchor = self.anchor_at(first);
        self.prepare_intents(&written, anchor).await?;
        if !FailPoint::WriteBeforeConfirming.is_set() {
            self.confirm_reads(&mut versions).await?;
        }
        self.decide(&written, anchor).await?;
        let applied = self.apply_intents(&written, &mut versions).await;
        if FailPoint::WriteBeforeConfirming.is_set() {
            _ = self.confirm_reads(&mut versions).await;
        }
        self.holds = Holds::new();
        applied.map_err(|failure| Abort::Failed(Failure::unknown(failure.reason)))?;
        Ok(versions)
    }

    fn anchor_at(&self, key: KeyIndex) -> Anchor {
        let (state, hash) = (&self.cache.dispatcher.view.load().state, self.holds.keys[&key].hash);
        Anchor { hash, resets: state.range(state.range_of(hash)).map_or(0, |range| range.resets) }
    }

    /// Has the owners replicate their staged writes. An owner declines the keys that it could not replicate in time.
    async fn prepare_intents(&mut self, written: &[KeyIndex], anchor: Anchor) -> Result<(), Abort> {
        let mut rest = written.to_vec();
        loop {
            let outcomes = self.send_to_each(&rest, &Step::Prepare(anchor)).await?;
            let declined =
                rest.into_iter().zip(outcomes).filter(|(_, outcome)| matches!(outcome, OwnedOutcome::Failed(_)));
            rest = declined.map(|(key, _)| key).collect();
            if rest.is_empty() {
                return Ok(());
            }
            self.extend_deadline();
            self.renew().await?;
        }
    }

    /// Ends the holds on the keys that were only read, and so proves that none of them was lost. Adds their versions to `versions`.
    pub(super) async fn confirm_reads(&mut self, versions: &mut [Option<Version>]) -> Result<(), Abort> {
        let read: Vec<_> = self.holds.keys.iter().filter(|(_, held)| !held.is_written).map(|(key, _)| *key).collect();
        for (key, outcome) in read.iter().zip(self.send_to_each(&read, &Step::Commit).await?) {
            if let OwnedOutcome::Committed { version, .. } = outcome {
                versions[key.0] = version;
            }
        }
        Ok(())
    }

    /// Sends one step to each of these held keys, in as many round trips as needed.
    pub(super) async fn send_to_each(
        &mut self,
        keys: &[KeyIndex],
        step: &Step<'_>,
    ) -> Result<Vec<OwnedOutcome>, Abort> {
        let mut outcomes = Vec::with_capacity(keys.len());
        for keys in keys.chunks(self.batch_keys()) {
            if !outcomes.is_empty() {
                self.extend_deadline();
                self.renew().await?;
            }
            let ops: Vec<_> = keys.iter().map(|key| self.holds.op(*key, false, step.clone())).collect();
            outcomes.append(&mut self.round_trip(&ops, WhenHeld::Fail).await?);
        }
        Ok(outcomes)
    }

    async fn decide(&mut self, written: &[KeyIndex], anchor: Anchor) -> Result<(), Abort> {
        let view = self.cache.dispatcher.view.load_full();
        let ranges: BTreeSet<_> = written.iter().map(|key| view.state.range_of(self.holds.keys[key].hash)).collect();
        let step = Step::Decide { resets: anchor.resets, ranges: ranges.into_iter().collect() };
        let decided = self.settle(written[0], step).await;
        if matches!(decided, Err(Abort::Failed(_))) && !FailPoint::ReleaseAfterDeciding.is_set() {
            // A release would discard intents that may be committed. Their owners ask the anchor instead.
            self.holds = Holds::new();
        }
        decided.map(drop)
    }

    /// Sends the one step with which the transaction happens, and returns the version that it reports. It gets a timeout of its
    /// own, so that its retries outlast a failover.
    async fn settle(&mut self, key: KeyIndex, step: Step<'_>) -> Result<Option<Version>, Abort> {
        let (is_last, deadline) = (step == Step::Commit, Deadline::after(self.terms.timeout));
        let outcome = self.send(&[self.holds.op(key, false, step)], WhenHeld::Fail, deadline).await.swap_remove(0);
        if let OwnedOutcome::Committed { version, .. } = outcome {
            if is_last {
                self.holds.keys.remove(&key);
            }
            return Ok(version);
        }
        let Failure { reason, applied } = failure_of(outcome);
        // A node that no longer knows the namespace does not look for the result of an earlier attempt.
        let may_have_happened = applied == Applied::Unknown || (!is_last && is_gone(&reason));
        Err(match may_have_happened && self.is_write {
            true => Abort::Failed(Failure::unknown(reason)),
            false => Abort::Retry(Failure::not_applied(reason)),
        })
    }

    /// Applies the intents of a decided transaction. The client waits for that, so that its next listing shows the writes, and
    /// their rows are stored.
    async fn apply_intents(&mut self, written: &[KeyIndex], versions: &mut [Option<Version>]) -> Result<(), Failure> {
        let mut may_renew = true;
        for (at, keys) in written.chunks(self.batch_keys()).enumerate() {
            self.terms.deadline = Deadline::after(self.terms.timeout);
            // The intents need no holds, but without them the owners would apply them too.
            may_renew = may_renew && (at == 0 || self.renew().await.is_ok());
            let ops: Vec<_> = keys.iter().map(|key| self.holds.op(*key, false, Step::Apply)).collect();
            for (key, outcome) in keys.iter().zip(self.send(&ops, WhenHeld::Fail, self.terms.deadline).await) {
                self.holds.keys.remove(key);
                match outcome {
                    OwnedOutcome::Committed { version, .. } => versions[key.0] = version,
                    OwnedOutcome::Failed(failure) if is_gone(&failure.reason) => {}
                    outcome => return Err(failure_of(outcome)),
                }
            }
        }
        Ok(())
    }
}

const fn is_gone(reason: &Reason) -> bool {
    matches!(reason, Reason::Refused(Fault::UnknownNamespace))
}
