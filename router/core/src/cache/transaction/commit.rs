//! The second phase of a commit on holds: confirming that the holds still exist, and then writing (rule S7).
//!
//! A failure before the first write costs only a retry, but a later failure leaves the transaction partly applied. So
//! the keys that were only read are committed first, which makes a transaction with one written key all or nothing. If
//! several keys are written, that first round trip also checks the holds of written keys whose owner may have failed.

use std::time::Duration;

use ringhold_model::{
    Version,
    fail_point::FailPoint,
    wire::{Pick, Step},
};
use ringhold_rpc::Deadline;

use super::{
    Abort, KeyIndex, Transaction,
    holds::{Held, failure_of},
    keys::Keys,
};
use crate::{
    cache::{Applied, Failure, OwnedOutcome, WhenHeld},
    view::View,
};

/// If a key's owner last responded at least this long ago, the router checks before the commit that the hold still
/// exists. Only an attempt that had to wait takes this long.
const CHECKED_AFTER: Duration = Duration::from_millis(50);

impl Transaction<'_> {
    /// Commits the staged steps of a transaction with [`Isolation::Required`](super::Isolation::Required). Returns the
    /// resulting version of each key, in the order in which the keys were first declared.
    ///
    /// # Errors
    /// The attempt has ended. The failure reports whether some writes may have been applied.
    pub async fn commit_holds(&mut self) -> Result<Vec<Option<Version>>, Abort> {
        self.acquire(&[]).await?;
        self.confirm_missing_namespaces().await?;
        self.renew().await?;
        let (mut versions, mut may_have_written) = (vec![None; self.keys.all.len()], false);
        if !FailPoint::WriteBeforeConfirming.is_set() {
            self.confirm_holds(&mut versions).await?;
        }
        for wave in 0..=Keys::WAVE_MAX {
            let keys: Vec<_> = self.holds.keys.keys().copied().filter(|key| self.keys.get(*key).wave == wave).collect();
            let (mut first_failure, mut may_renew) = (None, true);
            for (at, keys) in keys.chunks(self.batch_keys()).enumerate() {
                // Giving up now would leave the transaction partly applied, so each round trip gets a fresh timeout, and
                // a failed renewal is ignored.
                let deadline = Deadline::after(self.terms.timeout);
                if at > 0 && may_renew {
                    self.terms.deadline = deadline;
                    may_renew = self.renew().await.is_ok();
                }
                let ops: Vec<_> = keys.iter().map(|key| self.holds.op(*key, false, Step::Commit)).collect();
                for (key, outcome) in keys.iter().zip(self.send(&ops, WhenHeld::Fail, deadline).await) {
                    if let OwnedOutcome::Committed { version, has_written } = outcome {
                        self.holds.keys.remove(key);
                        versions[key.0] = version;
                        may_have_written |= has_written;
                        continue;
                    }
                    let failure = failure_of(outcome);
                    may_have_written |= self.is_write && failure.applied == Applied::Unknown;
                    first_failure.get_or_insert(failure);
                }
            }
            match first_failure {
                Some(failure) if may_have_written => return Err(Abort::Failed(Failure::unknown(failure.reason))),
                Some(failure) => return Err(Abort::Retry(Failure::not_applied(failure.reason))),
                None => {}
            }
        }
        Ok(versions)
    }

    /// Commits the keys that were only read. If several keys are written, also checks that their holds still exist
    /// wherever the owner may have failed. Nothing is written.
    async fn confirm_holds(&mut self, versions: &mut [Option<Version>]) -> Result<(), Abort> {
        let view = self.cache.dispatcher.view.load_full();
        let writes_several = self.holds.keys.values().filter(|held| held.is_written).nth(1).is_some();
        let confirm = |(key, held): (&KeyIndex, &Held)| {
            let step = match held.is_written {
                false => Step::Commit,
                true if writes_several && self.is_in_doubt(&view, held) => {
                    Step::Read { pick: Some(Pick::Nothing), is_access: false }
                }
                true => return None,
            };
            Some(self.holds.op(*key, false, step))
        };
        let ops: Vec<_> = self.holds.keys.iter().filter_map(confirm).collect();
        for (at, ops) in ops.chunks(self.batch_keys()).enumerate() {
            if at > 0 {
                self.extend_deadline();
                self.renew().await?;
            }
            for ((key, _), outcome) in ops.iter().zip(self.round_trip(ops, WhenHeld::Fail).await?) {
                if let OwnedOutcome::Committed { version, .. } = outcome {
                    versions[key.0] = version;
                }
            }
        }
        Ok(())
    }

    fn is_in_doubt(&self, view: &View, held: &Held) -> bool {
        let route = view.route(held.hash);
        held.responded_at.elapsed() >= CHECKED_AFTER
            || route.epoch != held.epoch
            || !route.primary.is_some_and(|node| self.cache.dispatcher.nodes.seems_alive(view, node))
    }
}
