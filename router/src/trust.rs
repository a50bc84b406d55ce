//! The other systems whose word a router takes about its clients.

use std::{path::PathBuf, sync::Arc, time::Duration};

use ringhold_router_core::{
    Options, Shared,
    cache::{ClaimRules, Provider, Secret},
    connections::{Proxies, TrustedProxy},
};
use thiserror::Error;

use crate::jwks::{Fetcher, JwksSource};

/// The proxies and the issuers of tokens that a router trusts, beyond those of its `Authentication`. By default there are
/// none. The issuers matter only if authentication is on.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// The proxies whose `X-Forwarded-For` header gives the address of a REST client.
    pub proxies: Vec<TrustedProxy>,
    /// A second secret for HS256 tokens, which is accepted during a rotation.
    pub previous_jwt_secret: Option<Secret>,
    /// The identity provider whose RS256 and ES256 tokens are accepted, if they name one of the router's audiences.
    pub provider: Option<IdentityProvider>,
}

/// The settings for the tokens of an identity provider.
#[derive(Clone, Debug)]
pub struct IdentityProvider {
    /// The place of the provider's public keys.
    pub jwks: JwksSource,
    /// The CA certificates for an HTTPS URL, in PEM format. If `None`, the system's are used.
    pub ca_file: Option<PathBuf>,
    /// The issuer, and the claims that grant scopes and namespaces.
    pub claims: ClaimRules,
    /// The interval at which the keys are fetched, and so the time for which a removed key's tokens still work.
    pub refresh_interval: Duration,
    /// The shortest time between two fetches for unknown keys, and the time after which a failed fetch is repeated.
    pub refresh_gap: Duration,
}

impl IdentityProvider {
    /// Returns the default settings: a URL is fetched every minute, and a file is read every second.
    pub const fn new(jwks: JwksSource, claims: ClaimRules) -> Self {
        let refresh_interval = Duration::from_secs(if jwks.is_file() { 1 } else { 60 });
        Self { jwks, ca_file: None, claims, refresh_interval, refresh_gap: Duration::from_secs(5) }
    }
}

/// An error in what a router is told to trust.
#[derive(Debug, Error)]
pub enum TrustError {
    /// An identity provider is given without an audience.
    #[error("CACHE_JWT_JWKS needs CACHE_JWT_AUDIENCE, because a provider also issues tokens for other services")]
    NoAudience,
    /// The file of keys, or the CA certificates for their URL, cannot be used.
    #[error("cannot use the keys of CACHE_JWT_JWKS: {0}")]
    Keys(String),
}

/// A [`Trust`] whose files have been checked.
#[derive(Debug, Default)]
pub(crate) struct Trusted {
    trust: Trust,
    provider: Option<(Arc<Provider>, Fetcher, Duration)>,
}

impl Trusted {
    /// Checks the files, but contacts nobody, so that a router starts while its provider or proxy is down.
    pub(crate) fn load(trust: Trust, options: &Options) -> Result<Self, TrustError> {
        let (Some(settings), Some(authentication)) = (&trust.provider, &options.authentication) else {
            return Ok(Self { trust, provider: None });
        };
        if authentication.jwt_audiences.is_empty() {
            return Err(TrustError::NoAudience);
        }
        let provider = Provider::new(settings.claims.clone(), settings.refresh_gap, options.request_timeout);
        let fetcher = Fetcher::new(settings.jwks.clone(), settings.ca_file.clone());
        if let Some(document) = fetcher.check().map_err(TrustError::Keys)? {
            provider.replace_keys(&document).map_err(TrustError::Keys)?;
        }
        let provider = Some((Arc::new(provider), fetcher, settings.refresh_interval));
        Ok(Self { trust, provider })
    }

    /// Makes the state of a router's workers trust these proxies and issuers.
    pub(crate) fn apply_to(&self, shared: Shared) -> Shared {
        let provider = self.provider.as_ref().map(|(provider, ..)| provider.clone());
        shared.trusting(Proxies::new(&self.trust.proxies), self.trust.previous_jwt_secret.as_ref(), provider)
    }

    /// Keeps the proxies' addresses and the provider's keys current. It never completes.
    pub(crate) async fn follow(&self, shared: &Shared) {
        let keys = async {
            if let Some((provider, fetcher, interval)) = &self.provider {
                provider.follow(*interval, || fetcher.fetch()).await;
            }
        };
        tokio::join!(shared.proxies.follow(), keys);
    }
}
