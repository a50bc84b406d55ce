//! The commit on holds below [`ATOMIC_COMMITS`](ringhold_model::FeatureLevel::ATOMIC_COMMITS), where nodes store no intents.
//!
//! A failure after the first write leaves the transaction partly applied. So the holds of written keys whose owner may have failed are
//! checked first, and the destination of a move is written before its source.

use std::time::Duration;

use ringhold_model::{
    Version,
    wire::{Pick, Step},
};
use ringhold_rpc::Deadline;

use super::{
    Abort, Transaction,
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
    /// Commits each written key by itself, and adds its resulting version to `versions`.
    pub(super) async fn commit_per_key(&mut self, versions: &mut [Option<Version>]) -> Result<(), Abort> {
        let mut may_have_written = false;
        self.check_doubtful_holds().await?;
        self.confirm_reads(versions).await?;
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
        Ok(())
    }

    async fn check_doubtful_holds(&mut self) -> Result<(), Abort> {
        let view = self.cache.dispatcher.view.load_full();
        let written = || self.holds.keys.iter().filter(|(_, held)| held.is_written);
        let writes_several = written().nth(1).is_some();
        let doubtful = written().filter(|(_, held)| writes_several && self.is_in_doubt(&view, held));
        let keys: Vec<_> = doubtful.map(|(key, _)| *key).collect();
        self.send_to_each(&keys, &Step::Read { pick: Some(Pick::Nothing), is_access: false }).await.map(drop)
    }

    fn is_in_doubt(&self, view: &View, held: &Held) -> bool {
        let route = view.route(held.hash);
        held.responded_at.elapsed() >= CHECKED_AFTER
            || route.epoch != held.epoch
            || !route.primary.is_some_and(|node| self.cache.dispatcher.nodes.seems_alive(view, node))
    }
}
