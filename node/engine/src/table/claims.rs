//! Who loads what is missing: one caller a key, while the others wait for it.
//!
//! Only the range's primary knows, for as long as it leads, in bounded memory. A token that it does not know is refused, so nothing of this has
//! to be replicated: a takeover ends the claims of its range, and a claim for which there is no room gets no token.
//! Each space has a share of the table, so that the claims of one namespace cannot stop those of another.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
};

use ringhold_model::{OpId, Version, wire::Fault};

use super::range::{Commit, Tickets, Waiters, Woken};

/// Most claims of one space in one shard.
const SPACE_CLAIMS_MAX: usize = 1_024;
/// When a shard has this many claims, only spaces with fewer than `SPACE_CLAIMS_MIN` get more.
const SHARD_CLAIMS_MAX: usize = 4 * SPACE_CLAIMS_MAX;
/// Claims that a space can always have in one shard, whatever the others hold.
const SPACE_CLAIMS_MIN: usize = 32;
/// Most invalidated tags that a claim remembers; with more it ends.
const TAGS_MAX: usize = 64;
/// Set in the numbers of tokens, and in no record's version.
const IS_TOKEN: u64 = 1 << 63;

/// Number of a space, and hash of a key in it.
type Place = (u16, u64);

/// The claims of a shard.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// By the number of the space, then by hash. No inner map is empty.
    spaces: BTreeMap<u16, HashMap<u64, Claim>>,
    /// No claim expires before this time, so a full table is not searched for expired ones in vain.
    first_end_ms: u64,
}

/// The right to load what is missing. When it is dropped, those who wait for it look again.
#[derive(Debug)]
pub(crate) struct Claim {
    key: Box<str>,
    by: OpId,
    token: Version,
    ends_at_ms: u64,
    /// Tags that were invalidated since it began: what has one of them may have been loaded before.
    invalidated: Vec<Box<str>>,
    waiters: Waiters,
}

impl Claim {
    /// One that nobody has yet; the version's number was never given out before.
    pub(crate) fn new(key: &str, by: OpId, unique: Version, ends_at_ms: u64) -> Self {
        let token = Version { seq: unique.seq | IS_TOKEN, ..unique };
        Self { key: key.into(), by, token, ends_at_ms, invalidated: Vec::new(), waiters: Waiters::default() }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut woken = Woken::default();
        self.waiters.lost(&mut woken);
        woken.tell();
    }
}

impl Claims {
    /// Enters a claim, unless there is one that holds. Gives the token of the one that counts, and whether the same operation made it.
    ///
    /// # Errors
    /// `TooManyLeases` when the space has its whole share.
    pub(crate) fn enter(&mut self, place: Place, claim: Claim, now_ms: u64) -> Result<(Version, bool), Fault> {
        if let Some(there) = self.holding(place, now_ms).filter(|there| there.key == claim.key) {
            return Ok((there.token, there.by == claim.by));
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

    /// Frees the claims whose time is over.
    pub(crate) fn forget_expired(&mut self, now_ms: u64) {
        if self.first_end_ms <= now_ms {
            self.retain(|_, claim| claim.ends_at_ms > now_ms);
            let ends = self.spaces.values().flat_map(HashMap::values).map(|claim| claim.ends_at_ms);
            self.first_end_ms = ends.min().unwrap_or(u64::MAX);
        }
    }

    /// The token that stands for the version of what is there, for who stores something with these tags.
    pub(crate) fn token(&self, place: Place, tags: &[&str], now_ms: u64) -> Option<Version> {
        let claim = self.holding(place, now_ms)?;
        let is_invalidated = |tag: &&str| claim.invalidated.iter().any(|invalidated| **invalidated == **tag);
        (!tags.iter().any(is_invalidated)).then_some(claim.token)
    }

    /// Waits for the end of a claim, at most for as many milliseconds as it still holds. `None`: it has ended.
    pub(crate) fn wait(&mut self, (space, hash): Place, token: Version, now_ms: u64) -> Option<(Commit, u64)> {
        let claim = self.spaces.get_mut(&space)?.get_mut(&hash);
        let claim = claim.filter(|claim| claim.token == token && claim.ends_at_ms > now_ms)?;
        claim.waiters.forget_gone();
        let mut tickets = Tickets::default();
        tickets.wait(&mut claim.waiters, 0, 0);
        Some((tickets.commit()?, claim.ends_at_ms - now_ms))
    }

    /// The key is written or deleted. Who waits for the claim waits for effect `seq` from now on, if that is still to be committed.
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

    /// Ends those of a space, or of some hashes.
    pub(crate) fn end_all(&mut self, is_over: impl Fn(Place) -> bool) {
        self.retain(|place, _| !is_over(place));
    }

    /// Records of a space are invalidated by their tags, or because their keys match.
    pub(crate) fn invalidate(&mut self, space: u16, tags: &[&str], matches: impl Fn(&str) -> bool) {
        let Some(claims) = self.spaces.get_mut(&space) else { return };
        claims.retain(|_, claim| {
            for tag in tags {
                if !claim.invalidated.iter().any(|known| **known == **tag) {
                    claim.invalidated.push((*tag).into());
                }
            }
            claim.invalidated.len() <= TAGS_MAX && !matches(&claim.key)
        });
        if claims.is_empty() {
            self.spaces.remove(&space);
        }
    }

    fn holding(&self, (space, hash): Place, now_ms: u64) -> Option<&Claim> {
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
