//! The cache of tokens whose signatures have been verified, so that a token costs one verification and not one per request.

use std::{collections::HashMap, mem, sync::Arc};

use parking_lot::Mutex;
use ringhold_model::cluster::SecretHash;

use crate::identity::{CredentialRefusal, Grant, Identity};

/// The total length of the tokens in one generation of the cache, in bytes. Only their grants are kept, which are smaller.
const GENERATION_BYTES_MAX: usize = 8 << 20;
/// The length that a short token counts as, which limits a generation to 8,192 tokens.
const TOKEN_BYTES_MIN: usize = 1 << 10;
/// How far the issuer's clock may be ahead of the agreed time, in seconds.
const LEEWAY_S: f64 = 30.0;

/// The grant and the validity period of a correctly signed token. The times are seconds since the Unix epoch.
#[derive(Clone)]
pub(super) struct Verified {
    pub(super) grant: Result<Arc<Grant>, CredentialRefusal>,
    pub(super) starts_at_s: f64,
    pub(super) ends_at_s: f64,
}

impl Verified {
    /// Returns the result for a token that is refused at any time.
    pub(super) const fn refused(refusal: CredentialRefusal) -> Self {
        Self { grant: Err(refusal), starts_at_s: f64::NEG_INFINITY, ends_at_s: f64::INFINITY }
    }

    /// Returns the identity of the token's holder at `now_ms`.
    pub(super) fn identity(self, now_ms: u64) -> Identity {
        let now_s = now_ms as f64 / 1_000.0;
        match self.grant {
            _ if now_s >= self.ends_at_s => Identity::Refused(CredentialRefusal::Expired),
            _ if self.starts_at_s > now_s + LEEWAY_S => Identity::Refused(CredentialRefusal::Early),
            Ok(grant) => Identity::Holder(grant, Some((self.ends_at_s * 1_000.0) as u64), None),
            Err(refusal) => Identity::Refused(refusal),
        }
    }
}

/// The verified tokens by their hashes. All workers take the lock, but never across an `await`.
///
/// A full generation replaces the previous one, and a token that is found in the previous one moves to the current one. So the
/// tokens in use stay cached, however many others come and go.
#[derive(Default)]
pub(super) struct VerifiedTokens(Mutex<Generations>);

#[derive(Default)]
struct Generations {
    current: HashMap<[u8; 32], Verified>,
    current_bytes: usize,
    previous: HashMap<[u8; 32], Verified>,
}

impl VerifiedTokens {
    /// Returns the result for a token of `bytes` bytes, unless the key that signed it has been removed since.
    pub(super) fn get(&self, hash: &SecretHash, bytes: usize) -> Option<Verified> {
        let is_current = |known: &Verified| !known.grant.as_ref().is_ok_and(|grant| grant.is_withdrawn());
        let mut generations = self.0.lock();
        if let Some(known) = generations.current.get(&hash.0) {
            return Some(known.clone()).filter(is_current);
        }
        let known = generations.previous.remove(&hash.0).filter(is_current)?;
        drop(generations);
        self.insert(hash, bytes, known.clone());
        Some(known)
    }

    /// Stores the result for a token of `bytes` bytes.
    pub(super) fn insert(&self, hash: &SecretHash, bytes: usize, verified: Verified) {
        let mut generations = self.0.lock();
        generations.current.insert(hash.0, verified);
        generations.current_bytes += bytes.max(TOKEN_BYTES_MIN);
        if generations.current_bytes >= GENERATION_BYTES_MAX {
            let next = Generations { previous: mem::take(&mut generations.current), ..Generations::default() };
            let oldest = mem::replace(&mut *generations, next);
            // Free the oldest generation without the lock, so that other workers need not wait.
            drop(generations);
            drop(oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::secret::hash;

    #[test]
    fn a_token_in_use_outlasts_any_number_of_others() {
        let (tokens, bytes) = (VerifiedTokens::default(), GENERATION_BYTES_MAX / 8);
        let insert = |text: &str| tokens.insert(&hash(text), bytes, Verified::refused(CredentialRefusal::Scope));
        insert("busy");
        for other in 0..100 {
            insert(&other.to_string());
            assert!(tokens.get(&hash("busy"), bytes).is_some(), "after {other}");
        }
        let generations = tokens.0.lock();
        assert!(generations.current.len() + generations.previous.len() <= 16);
    }
}
