//! What a router knows of its callers, beside the replicated state.

use std::{sync::Arc, time::Duration};

use ringhold_model::cluster::SecretHash;
use tokio::sync::Semaphore;

use super::{
    caller::Identity,
    grant::Grant,
    keys::Keys,
    secret::{self, Secret},
    token::Tokens,
};
use crate::cache::rate_limit::Ledger;

/// Keys that are looked for in a newer state at the same time.
const LOOKS_MAX: usize = 2;

/// How callers are told apart, beside the keys that the cluster keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authentication {
    /// A key that opens everything, to make the first ones with.
    pub api_key: Option<Secret>,
    /// Signs the JSON web tokens that are taken; `None`: none are.
    pub jwt_secret: Option<Secret>,
    /// Who a token must be for (`aud`), one of these; empty: tokens that name an audience are for somebody else.
    pub jwt_audiences: Vec<String>,
}

/// Shared by all workers of a router.
#[derive(Debug)]
pub struct Admission {
    /// Whether callers are told apart.
    pub is_on: bool,
    /// Hash of the key of the settings.
    first_key: Option<SecretHash>,
    tokens: Option<Tokens>,
    everything: Arc<Grant>,
    /// Looks for keys that the view does not know; more are not looked for.
    pub(in crate::cache) looks: Semaphore,
    /// What callers and namespaces have spent here.
    pub(in crate::cache) ledger: Ledger,
    /// Requests a minute of a caller whose key says nothing of it; 0: no limit.
    pub(in crate::cache) requests_per_minute: u32,
    /// Longest wait for the counter of a limit, which all routers share.
    pub(in crate::cache) counter_wait: Duration,
}

impl Admission {
    /// As the settings say; without any of authentication nobody is asked who it is.
    pub fn new(settings: Option<&Authentication>, requests_per_minute: u32, counter_wait: Duration) -> Self {
        let tokens = |settings: &Authentication| {
            settings.jwt_secret.as_ref().map(|secret| Tokens::new(secret, &settings.jwt_audiences))
        };
        Self {
            is_on: settings.is_some(),
            first_key: settings.and_then(|settings| Some(secret::hash(&settings.api_key.as_ref()?.0))),
            tokens: settings.and_then(tokens),
            everything: Arc::new(Grant::everything()),
            looks: Semaphore::new(LOOKS_MAX),
            ledger: Ledger::default(),
            requests_per_minute,
            counter_wait,
        }
    }

    /// Who shows this key or token.
    pub(in crate::cache) fn recognise(&self, keys: &Keys, text: &str, now_ms: u64) -> Identity {
        let hash = secret::hash(text);
        if self.first_key.is_some_and(|first| secret::is_same(&first, &hash)) {
            return Identity::Holder(self.everything.clone(), None, None);
        }
        let found = match (secret::id_in(text), &self.tokens) {
            (Some(id), _) => keys.find(id, &hash, now_ms),
            (None, Some(tokens)) => tokens.find(text, &hash, now_ms),
            (None, None) => None,
        };
        found.unwrap_or(Identity::Unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_known(admission: &Admission, key: &str) -> bool {
        matches!(admission.recognise(&Keys::default(), key, 0), Identity::Holder(..))
    }

    #[test]
    fn only_the_first_key_opens_a_new_cluster() {
        let settings = Authentication { api_key: Some(Secret("first".into())), ..Authentication::default() };
        let gate = Admission::new(Some(&settings), 0, Duration::ZERO);
        assert!(is_known(&gate, "first"));
        for wrong in ["", "firs", "first ", "First", "a.b.c", "rh_00000000000000ab_secret"] {
            assert!(!is_known(&gate, wrong), "{wrong:?}");
        }
    }

    #[test]
    fn without_any_secret_in_the_settings_nothing_is_open() {
        let gate = Admission::new(Some(&Authentication::default()), 0, Duration::ZERO);
        for wrong in ["", "x", "a.b.c"] {
            assert!(!is_known(&gate, wrong), "{wrong:?}");
        }
    }
}
