//! Verifies JSON web tokens (RFC 7519): HS256 with a shared secret, and RS256 or ES256 with an identity provider's keys.
//!
//! The key decides the algorithm. Of a token's header, only `alg`, `kid` and `crit` are read, so keys and URLs in it (`jwk`,
//! `jku`, `x5u`, `x5c`) have no effect. The claims are parsed only after the signature has been verified.

use std::{net::IpAddr, sync::Arc};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{digest::SHA256_OUTPUT_LEN, hmac};
use ringhold_model::cluster::SecretHash;
use serde::{Deserialize, de::DeserializeOwned};
use tokio::time::{Instant, timeout_at};

use super::{
    claims::Claims,
    key_set::ALGORITHMS,
    lanes::Lanes,
    provider::Provider,
    verified::{Verified, VerifiedTokens},
};
use crate::{
    clock::ClusterClock,
    identity::{CredentialRefusal, Identity, Secret, secret},
};

/// The longest token whose header is parsed before its signature is verified, in bytes. No HTTP request holds a longer one.
const UNVERIFIED_BYTES_MAX: usize = 32 * 1024;

/// Verifies tokens and caches the results.
#[derive(Default)]
pub(super) struct Tokens {
    /// The keys for HS256: the current secret, and the previous one during a rotation.
    secrets: Vec<hmac::Key>,
    /// The accepted values of the `aud` claim.
    audiences: Vec<String>,
    pub(super) provider: Option<Arc<Provider>>,
    verified: VerifiedTokens,
    lanes: Lanes,
}

/// The parts of a token. Only the signature is decoded.
struct Parts<'t> {
    header: &'t str,
    claims: &'t str,
    /// The header and the claims, which is what the signature covers.
    signed: &'t str,
    signature: Vec<u8>,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    crit: Option<serde_json::Value>,
}

/// The header of a provider's token. That of an HS256 token may have anything as its `kid`.
#[derive(Deserialize)]
struct KeyedHeader {
    alg: String,
    kid: Option<String>,
    crit: Option<serde_json::Value>,
}

impl std::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tokens").finish_non_exhaustive()
    }
}

impl Tokens {
    /// Creates a verifier for these secrets. If `audiences` is empty, only HS256 tokens without an `aud` claim are accepted.
    pub(super) fn new<'s>(
        secrets: impl IntoIterator<Item = &'s Secret>,
        audiences: &[String],
        provider: Option<Arc<Provider>>,
    ) -> Self {
        let secrets =
            secrets.into_iter().map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret.0.as_bytes())).collect();
        Self { secrets, audiences: audiences.to_vec(), provider, ..Self::default() }
    }

    /// Returns the identity of a token that is cached or signed with a shared secret. `hash` is the token's hash.
    pub(super) fn find(&self, token: &str, hash: &SecretHash, now_ms: u64) -> Option<Identity> {
        if let Some(known) = self.verified.get(hash, token.len()) {
            return Some(known.identity(now_ms));
        }
        let verified = self.verify_with_secrets(&Parts::of(token)?)?;
        self.verified.insert(hash, token.len(), verified.clone());
        Some(verified.identity(now_ms))
    }

    fn verify_with_secrets(&self, parts: &Parts<'_>) -> Option<Verified> {
        let has_signed = |key: &hmac::Key| hmac::verify(key, parts.signed.as_bytes(), &parts.signature).is_ok();
        if parts.signature.len() != SHA256_OUTPUT_LEN || !self.secrets.iter().any(has_signed) {
            return None;
        }
        Some(match (decode::<Header>(parts.header), decode::<Claims>(parts.claims)) {
            (Some(header), _) if header.alg != "HS256" => Verified::refused(CredentialRefusal::Algorithm),
            (Some(header), _) if header.crit.is_some() => Verified::refused(CredentialRefusal::Critical),
            (Some(_), Some(claims)) => claims.judge(&self.audiences, parts.signed),
            _ => Verified::refused(CredentialRefusal::Malformed),
        })
    }

    /// Identifies the holder of a token that [`Self::find`] does not know by the provider's keys. If the token's key is
    /// unknown, it waits for the keys to be fetched again.
    pub(super) async fn find_at_provider(&self, token: &str, address: IpAddr, clock: &ClusterClock) -> Identity {
        let parts = Some(token).filter(|token| token.len() <= UNVERIFIED_BYTES_MAX).and_then(Parts::of);
        let header = parts.as_ref().and_then(|parts| decode::<KeyedHeader>(parts.header));
        let (Some(parts), Some(header)) = (parts, header) else { return Identity::Unknown };
        let provider = match (&self.provider, ALGORITHMS.contains(&header.alg.as_str())) {
            (Some(provider), true) => provider,
            (None, true) => return Identity::Refused(CredentialRefusal::NoProvider),
            (_, false) if header.alg == "HS256" => return Identity::Unknown,
            (_, false) => return Identity::Refused(CredentialRefusal::Algorithm),
        };
        let deadline = Instant::now() + provider.timeout;
        let verify = || timeout_at(deadline, self.verify_with_keys(provider, (token, &parts, &header), address, clock));
        let identity = verify().await.unwrap_or(Identity::Refused(CredentialRefusal::Busy));
        if !matches!(identity, Identity::Refused(CredentialRefusal::UnknownKey)) {
            return identity;
        }
        match provider.refresh(&secret::hash(token), deadline).await {
            Ok(()) => verify().await.unwrap_or(Identity::Refused(CredentialRefusal::Busy)),
            Err(refusal) => Identity::Refused(refusal),
        }
    }

    async fn verify_with_keys(
        &self,
        provider: &Provider,
        (token, parts, header): (&str, &Parts<'_>, &KeyedHeader),
        address: IpAddr,
        clock: &ClusterClock,
    ) -> Identity {
        let (id, keys) = (header.kid.as_deref(), provider.keys.load_full());
        let refusal =
            || id.and_then(|id| keys.exclusion_of(id)).map_or(CredentialRefusal::UnknownKey, |why| why.refusal);
        let unverified = if keys.has(id) { Identity::Unknown } else { Identity::Refused(refusal()) };
        if keys.candidates(id, &header.alg).is_empty() {
            return unverified;
        }
        let (hash, turn) = (secret::hash(token), self.lanes.turn(address).await);
        // During the wait, another connection may have sent the same token, and the keys may have changed.
        if let Some(known) = self.verified.get(&hash, token.len()) {
            return known.identity(clock.now_ms());
        }
        let keys = provider.keys.load();
        let candidates = keys.candidates(id, &header.alg);
        let Some(key) = candidates.iter().find(|key| key.has_signed(parts.signed.as_bytes(), &parts.signature)) else {
            turn.fail(candidates.len());
            return unverified;
        };
        let verified = match decode(parts.claims) {
            _ if header.crit.is_some() => Verified::refused(CredentialRefusal::Critical),
            Some(claims) => provider.rules.judge((&claims, parts.signed), &self.audiences, key.withdrawn.clone()),
            None => Verified::refused(CredentialRefusal::Malformed),
        };
        self.verified.insert(&hash, token.len(), verified.clone());
        verified.identity(clock.now_ms())
    }
}

impl<'t> Parts<'t> {
    fn of(token: &'t str) -> Option<Self> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        Some(Self { header, claims, signed, signature: URL_SAFE_NO_PAD.decode(signature).ok()? })
    }
}

fn decode<T: DeserializeOwned>(encoded: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()
}
