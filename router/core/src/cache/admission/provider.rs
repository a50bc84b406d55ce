//! An identity provider as the router knows it: its rules, its current keys, and when to fetch them again.
//!
//! This module does no IO. One task [follows](Provider::follow) the keys with a function that fetches them, and requests only
//! ask that task for an early fetch. So no token can choose what is fetched, or cause more than one fetch per gap.
//!
//! A provider may sign with a new key at once. A token's key therefore counts as unknown only if it is missing from a fetch
//! that began after the router first saw that token.

use std::{collections::HashMap, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use ringhold_model::cluster::SecretHash;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until, timeout_at},
};

use super::{
    claim_rules::ClaimRules,
    key_set::{KeySet, Skipped},
};
use crate::identity::CredentialRefusal;

/// The most tokens with unknown keys that are remembered. One that is forgotten only waits for another fetch.
const TOKENS_MAX: usize = 1_024;

/// The state of an identity provider, which all workers of a router share.
#[derive(Debug)]
pub struct Provider {
    pub(super) rules: ClaimRules,
    /// The longest time that a request waits for keys and for its verification.
    pub(super) timeout: Duration,
    /// The shortest time between two fetches that tokens ask for, and the time after which a failed fetch is repeated.
    gap: Duration,
    /// Written by the task that follows the keys, and read by all workers without a lock.
    pub(super) keys: ArcSwap<KeySet>,
    /// The last fetch that has ended.
    last_fetch: watch::Sender<Option<Fetch>>,
    /// Written by requests. `wanted` tells the task that follows the keys of a change.
    demand: Mutex<Demand>,
    wanted: Notify,
}

/// The fetches that tokens with unknown keys have asked for.
#[derive(Debug, Default)]
struct Demand {
    /// The time of the last such fetch, which may still be to come.
    due_at: Option<Instant>,
    /// When each token was first seen, by its hash.
    first_seen: HashMap<[u8; 32], Instant>,
}

#[derive(Debug)]
struct Fetch {
    began_at: Instant,
    failure: Option<String>,
}

impl Provider {
    /// Creates a provider that has no keys yet. Tokens with unknown keys cause at most one fetch per `gap`, and wait for it
    /// for at most `timeout`.
    pub fn new(rules: ClaimRules, gap: Duration, timeout: Duration) -> Self {
        let (keys, demand, wanted) = Default::default();
        Self { rules, timeout, gap, keys, last_fetch: watch::Sender::new(None), demand, wanted }
    }

    /// Replaces the keys with those of a JSON Web Key Set, which ends the tokens of the keys that it lacks.
    ///
    /// # Errors
    /// The document is no key set. The keys then stay as they are.
    pub fn replace_keys(&self, document: &[u8]) -> Result<(), String> {
        let mut keys = KeySet::parse(document)?;
        if keys.succeed(&self.keys.load()) {
            tracing::info!(keys = keys.count(), "the identity provider has new keys");
            for key in &keys.skipped {
                let reason = key.exclusion.reason;
                tracing::info!(key.id = key.id, "key {} of CACHE_JWT_JWKS is not used, because {reason}", key.number);
            }
            self.keys.store(Arc::new(keys));
        }
        Ok(())
    }

    /// Fetches the keys now, after every `interval`, and when a token has an unknown key. It never completes.
    pub async fn follow<F>(&self, interval: Duration, fetch: impl Fn() -> F)
    where
        F: Future<Output = Result<Vec<u8>, String>>,
    {
        loop {
            let (began_at, warned) = (Instant::now(), self.warning());
            let failure = fetch().await.and_then(|document| self.replace_keys(&document)).err();
            let has_failed = failure.is_some();
            self.last_fetch.send_replace(Some(Fetch { began_at, failure }));
            match self.warning() {
                warning if warning == warned => {}
                Some(warning) => tracing::warn!("{warning}"),
                None => tracing::info!("the keys of CACHE_JWT_JWKS can be used again"),
            }
            tokio::select! {
                () = sleep(if has_failed { self.gap.min(interval) } else { interval }) => {}
                () = self.demanded_after(began_at), if !has_failed => {}
            }
        }
    }

    /// Completes when a fetch is due that the one of `began_at` does not cover.
    async fn demanded_after(&self, began_at: Instant) {
        loop {
            let due_at = self.demand.lock().due_at;
            match due_at.filter(|due_at| *due_at > began_at) {
                Some(due_at) => return sleep_until(due_at).await,
                None => self.wanted.notified().await,
            }
        }
    }

    /// Returns a warning if the last fetch has failed, or has found no usable key.
    pub fn warning(&self) -> Option<String> {
        let keys = self.keys.load();
        let explain = |key: &Skipped| format!("; key {} is not used, because {}", key.number, key.exclusion.reason);
        match (&self.last_fetch.borrow().as_ref()?.failure, keys.count() > 0) {
            (None, true) => None,
            (None, false) => Some(format!(
                "CACHE_JWT_JWKS has no signing key for RS256 (2,048 bits or more) or ES256, so the identity provider's tokens \
                 are refused{}",
                keys.skipped.iter().map(explain).collect::<String>()
            )),
            (Some(failure), true) => Some(format!(
                "the keys of CACHE_JWT_JWKS cannot be fetched, so the router keeps those that it has and misses changes: \
                 {failure}"
            )),
            (Some(failure), false) => Some(format!(
                "the keys of CACHE_JWT_JWKS cannot be fetched, so the identity provider's tokens cannot be verified: {failure}"
            )),
        }
    }

    /// Waits for a fetch that is recent enough to judge the token with this hash. It fails at once if that fetch comes too
    /// late, and during an outage, because the fetch is then being repeated anyway.
    pub(super) async fn refresh(&self, token: &SecretHash, deadline: Instant) -> Result<(), CredentialRefusal> {
        let ((since, due_at), mut fetches) = (self.ask(token), self.last_fetch.subscribe());
        let is_over = |last: &Option<Fetch>| {
            last.as_ref().is_some_and(|fetch| fetch.failure.is_some() || fetch.began_at >= since)
        };
        if due_at >= deadline && !is_over(&fetches.borrow()) {
            return Err(CredentialRefusal::KeysPending);
        }
        match timeout_at(deadline, fetches.wait_for(is_over)).await {
            Ok(Ok(last)) if last.as_ref().is_some_and(|fetch| fetch.failure.is_none()) => Ok(()),
            _ => Err(CredentialRefusal::KeysUnavailable),
        }
    }

    /// Schedules a fetch as early as the gap allows, unless the token has had one within the gap. Returns the time from
    /// which a fetch counts for the token, and the time at which such a fetch is due.
    fn ask(&self, token: &SecretHash) -> (Instant, Instant) {
        let (mut demand, now) = (self.demand.lock(), Instant::now());
        if demand.first_seen.len() >= TOKENS_MAX {
            demand.first_seen.clear();
        }
        let first_seen = *demand.first_seen.entry(token.0).or_insert(now);
        let (since, due_at) = match demand.due_at.filter(|due_at| now < *due_at + self.gap) {
            None => (now, now),
            Some(due_at) if due_at >= first_seen => return (first_seen, due_at),
            Some(due_at) => (first_seen, due_at + self.gap),
        };
        demand.due_at = Some(due_at);
        self.wanted.notify_one();
        (since, due_at)
    }
}
