//! Stampede protection: one client claims a missing key and computes its value, while the other clients wait.
//!
//! Claims exist only in the memory of the range's primary. They need no replication, because an unknown token is
//! refused: a takeover simply ends the range's claims. The table is bounded, and each space has its own share, so that
//! one namespace cannot block the claims of another.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
};

use ringhold_model::{OpId, Version, wire::Fault};

use super::{
    invalidations::{Invalidations, LogPosition},
    range::{Commit, Tickets, Waiters, Wakeups},
};

/// The most claims of one space in one shard.
const SPACE_CLAIMS_MAX: usize = 1_024;
/// When a shard has this many claims, only spaces with fewer than `SPACE_CLAIMS_MIN` get more.
const SHARD_CLAIMS_MAX: usize = 4 * SPACE_CLAIMS_MAX;
/// The number of claims that a space can always have in one shard, regardless of other spaces.
const SPACE_CLAIMS_MIN: usize = 32;
/// The bit that marks a sequence number as a token. No record's version has it set.
const IS_TOKEN: u64 = 1 << 63;

/// A space's number and a key's hash.
type Place = (u16, u64);

/// The claims of a shard.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// The claims by space number and key hash. No inner map is empty.
    spaces: BTreeMap<u16, HashMap<u64, Claim>>,
    /// No claim expires before this time. Until then, a full table is not scanned for expired claims.
    first_end_ms: u64,
}

/// One client's right to compute a missing value. Dropping it wakes its waiters, which then read the key again.
#[derive(Debug)]
pub(crate) struct Claim {
    key: Box<str>,
    by: OpId,
    token: Version,
    ends_at_ms: u64,
    /// A value with a tag that was invalidated after this position may be outdated, and is refused.
    since: LogPosition,
    waiters: Waiters,
}

impl Claim {
    /// Creates a claim. Its token is derived from `unique`, whose sequence number must never have been used before.
    pub(crate) fn new(key: &str, by: OpId, unique: Version, ends_at_ms: u64, since: LogPosition) -> Self {
        let token = Version { seq: unique.seq | IS_TOKEN, ..unique };
        Self { key: key.into(), by, token, ends_at_ms, since, waiters: Waiters::default() }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut wakeups = Wakeups::default();
        self.waiters.lost(&mut wakeups);
        wakeups.wake();
    }
}

impl Claims {
    /// Inserts a claim unless the key has a valid one already. Returns the token of the claim in force, and whether it
    /// belongs to the same operation.
    ///
    /// # Errors
    /// `TooManyLeases` if the space has used up its share of the table.
    pub(crate) fn enter(&mut self, place: Place, claim: Claim, now_ms: u64) -> Result<(Version, bool), Fault> {
        if let Some(existing) = self.find_valid(place, now_ms).filter(|existing| existing.key == claim.key) {
            return Ok((existing.token, existing.by == claim.by));
        }
        let (space, hash) = place;
        if !self.has_room(space) {
            self.forget_expired(now_ms);
            if !self.has_room(space) {
                return Err(Fault::TooManyLeases);
            }
        }
        let token = claim.token;
        self.first_end_ms = self.first_end_ms.min(claim.ends_at_ms);
        self.spaces.entry(space).or_default().insert(hash, claim);
        Ok((token, true))
    }

    /// Removes the expired claims.
    pub(crate) fn forget_expired(&mut self, now_ms: u64) {
        if self.first_end_ms <= now_ms {
            self.retain(|_, claim| claim.ends_at_ms > now_ms);
            let ends = self.spaces.values().flat_map(HashMap::values).map(|claim| claim.ends_at_ms);
            self.first_end_ms = ends.min().unwrap_or(u64::MAX);
        }
    }

    /// Returns the token that a write with these tags must present, or `None` if there is no valid claim or one of the
    /// tags was invalidated.
    pub(crate) fn token(&self, place: Place, tags: &[&str], log: &Invalidations, now_ms: u64) -> Option<Version> {
        let claim = self.find_valid(place, now_ms)?;
        (!log.has_any(place.0, &claim.since, tags)).then_some(claim.token)
    }

    /// Returns a future that completes when the claim ends, and the claim's remaining time in milliseconds. Returns
    /// `None` if it has ended already.
    pub(crate) fn wait(&mut self, (space, hash): Place, token: Version, now_ms: u64) -> Option<(Commit, u64)> {
        let claim = self.spaces.get_mut(&space)?.get_mut(&hash);
        let claim = claim.filter(|claim| claim.token == token && claim.ends_at_ms > now_ms)?;
        claim.waiters.forget_gone();
        let mut tickets = Tickets::default();
        tickets.wait(&mut claim.waiters, 0, 0);
        Some((tickets.commit()?, claim.ends_at_ms - now_ms))
    }

    /// Ends a key's claim because the key was written or deleted. If that change is not committed yet, `seq` is its
    /// sequence number, and the clients that wait for the claim are woken only when it commits.
    pub(crate) fn end(&mut self, (space, hash): Place, waiters: &mut Waiters, seq: Option<u64>) {
        let Some(claims) = self.spaces.get_mut(&space) else { return };
        let Some(mut claim) = claims.remove(&hash) else { return };
        if claims.is_empty() {
            self.spaces.remove(&space);
        }
        if let Some(seq) = seq {
            waiters.join(mem::take(&mut claim.waiters), seq);
        }
    }

    /// Ends all claims whose space and hash match `is_over`.
    pub(crate) fn end_all(&mut self, is_over: impl Fn(Place) -> bool) {
        self.retain(|place, _| !is_over(place));
    }

    /// Ends the claims of a space whose keys match an invalidation's pattern.
    pub(crate) fn invalidate(&mut self, space: u16, matches: impl Fn(&str) -> bool) {
        let Some(claims) = self.spaces.get_mut(&space) else { return };
        claims.retain(|_, claim| !matches(&claim.key));
        if claims.is_empty() {
            self.spaces.remove(&space);
        }
    }

    pub(crate) fn has(&self, place: Place, now_ms: u64) -> bool {
        self.find_valid(place, now_ms).is_some()
    }

    fn find_valid(&self, (space, hash): Place, now_ms: u64) -> Option<&Claim> {
        self.spaces.get(&space)?.get(&hash).filter(|claim| claim.ends_at_ms > now_ms)
    }

    fn has_room(&self, space: u16) -> bool {
        let own = self.spaces.get(&space).map_or(0, HashMap::len);
        let all = || self.spaces.values().map(HashMap::len).sum::<usize>();
        own < SPACE_CLAIMS_MIN || (own < SPACE_CLAIMS_MAX && all() < SHARD_CLAIMS_MAX)
    }

    fn retain(&mut self, keeps: impl Fn(Place, &Claim) -> bool) {
        self.spaces.retain(|space, claims| {
            claims.retain(|hash, claim| keeps((*space, *hash), claim));
            !claims.is_empty()
        });
    }
}
