//! Stampede protection: lets one caller claim a missing key, and lets the others wait for that claim to end.

use ringhold_model::{
    OpId, Version,
    wire::{Conflict, Fault, PointOp},
};

use super::context::{RequestContext, Waits};
use crate::{
    records::RecordLocation,
    table::{Claim, Commit, Engine, Now, Outcome},
};

impl Engine {
    /// Grants one caller the right to load a missing value. The decision may rest on uncommitted writes to the key, so
    /// the response waits until they are committed.
    pub(crate) fn claim(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        n: u64,
        (seen, lease_ms): (Option<Version>, u64),
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        let (number, now_ms) = (context.info.number, context.now.mono_ms);
        let mut shard = self.shard_of(op.hash).lock();
        if context.info.is_removed() {
            return Err(Fault::UnknownNamespace);
        }
        let part = shard.part_index(&self.shared, op.hash);
        context.check_taken_over(&mut shard.parts[part].range, op)?;
        if shard.holds.blocks(&self.shared.total, number, op.hash, now_ms) {
            return Err(Fault::Held);
        }
        let current = shard.find(number, op.hash, op.key.as_bytes()).map(|at| shard.slots.get(at));
        let version = current.filter(|slot| shard.is_visible(slot, context.now)).map(|slot| slot.block().version());
        waits.on_key(&mut shard.parts[part], op.hash);
        let outcome = if version == seen {
            let by = OpId { router: context.router, n };
            let unique = Version { epoch: op.epoch, seq: self.shared.tick() };
            let since = self.shared.invalidations.position(number);
            let claim = Claim::new(op.key, by, unique, now_ms.saturating_add(lease_ms), since);
            let (token, is_own) = shard.claims.enter((number, op.hash), claim, now_ms)?;
            Outcome::Claimed { token, is_own }
        } else {
            Outcome::Conflict(Conflict::Unmet { at: 0, version })
        };
        if self.shared.lease.holds_now() { Ok(outcome) } else { Err(Fault::NoLease) }
    }

    /// Returns how many claims have outlasted the log of invalidated tags, after which they admit no value with tags.
    pub fn claim_overflows(&self) -> u64 {
        self.shared.invalidations.overflows()
    }

    /// Returns a future that completes when the claim has ended and the value stored under it is readable, with the
    /// longest useful wait in milliseconds. Returns `None` if there is nothing to wait for.
    pub fn claim_end(&self, location: RecordLocation, token: Version, now: Now) -> Option<(Commit, u64)> {
        let number = self.view.load().space(location.namespace, location.backend)?.number;
        let mut shard = self.shard_of(location.hash).lock();
        shard.claims.wait((number, location.hash), token, now.mono_ms)
    }
}
