//! Tests the tokens of an identity provider, against an issuer on loopback.

mod keys;
mod refusals;
mod shapes;

use std::time::Duration;

use ringhold_harness::{
    cluster::{Cluster, Options},
    issuer::{in_seconds, merged},
    resp::Client,
    wait,
};
use ringhold_router::{ClaimRules, IdentityProvider, Trust};
use serde_json::{Value, json};

use super::require_credentials;

const ISSUER: &str = "https://idp.example/";
/// The audiences of the tests: a name, an API's identifier at Auth0, and an application's id at Entra.
const AUDIENCES: [&str; 3] = ["ringhold", "https://cache.example.com", "6e74172b-be56-4843-9ff4-e66a39bb12e3"];
/// An interval that no test waits for.
const NEVER: Duration = Duration::from_secs(3_600);
/// An interval for tests that wait for a fetch.
const OFTEN: Duration = Duration::from_millis(50);

/// Returns the settings of a provider whose keys are fetched once, and once more for the first unknown key.
fn provider(jwks: &str, claims: ClaimRules) -> IdentityProvider {
    let mut provider = IdentityProvider::new(jwks.parse().expect("a place for keys"), claims);
    (provider.refresh_interval, provider.refresh_gap) = (NEVER, NEVER);
    provider
}

/// Returns the settings of a provider whose keys are fetched all the time.
fn followed(jwks: &str) -> IdentityProvider {
    let mut provider = provider(jwks, ClaimRules::new(ISSUER));
    (provider.refresh_interval, provider.refresh_gap) = (OFTEN, OFTEN);
    provider
}

fn router(router: &mut ringhold_router::Options) {
    require_credentials(router);
    router.authentication.as_mut().expect("it is on").jwt_audiences = AUDIENCES.map(str::to_owned).into();
}

fn trust(provider: IdentityProvider) -> Trust {
    Trust { provider: Some(provider), ..Trust::default() }
}

async fn trusting(provider: IdentityProvider) -> Cluster {
    Cluster::start_with(Options { nodes: 1, router, trust: trust(provider), ..Options::default() }).await
}

/// Returns the claims of a valid token, with `changes`.
fn claims(changes: Value) -> Value {
    let valid =
        json!({"iss": ISSUER, "aud": AUDIENCES[0], "sub": "ann", "exp": in_seconds(3_600), "scope": "read write"});
    merged(valid, changes)
}

async fn redis(cluster: &Cluster) -> Client {
    Client::connect(cluster.redis_addresses()[0]).await
}

async fn status(cluster: &Cluster, token: &str) -> u16 {
    cluster.api().with_key(token).get("/api/cache/get/k").await.status
}

/// Returns the warning of `/health` about the provider's keys, if there is one.
async fn warning(cluster: &Cluster) -> Option<String> {
    let health = cluster.api().get("/health").await.ok();
    let mut warnings = health["warnings"].as_array()?.iter().filter_map(Value::as_str);
    warnings.find(|warning| warning.contains("CACHE_JWT_JWKS")).map(str::to_owned)
}

async fn await_warning(cluster: &Cluster, cause: &str) -> String {
    wait::until(cause, async || warning(cluster).await.filter(|warning| warning.contains(cause))).await
}
