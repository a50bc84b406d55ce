//! The endpoint that shows callers their own identity and permissions.

use std::sync::Arc;

use http::Method;
use ringhold_model::{cluster::Scopes, pattern::Pattern};
use ringhold_rest_core::{
    context::{origin::caller, state::ApiState},
    definition::{Endpoint, EndpointBuilder, Input, Success},
    error::{ApiError, CallKind},
    openapi::example::NOW_MS,
    respond::splice::time,
};
use ringhold_router_core::cache::{Caller, Permission};
use serde::Serialize;
use utoipa::{ToSchema, openapi::schema::ArrayBuilder};

use super::api_keys::{scope_words, scopes};

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "Works with any valid API key or token. If authentication is off, everybody may do everything.";
    let example = Success(WhoAmI {
        is_authentication_on: true,
        who: "key 5d1f0c3a9b7e4286 (shop backend)".into(),
        scopes: vec!["read", "write"],
        namespaces: Some(vec!["shop".into()]),
        key_patterns: Some(vec!["cart:*".into()]),
        rate_limit_per_minute: Some(6_000),
        expires_at: Some(time(NOW_MS + 7_776_000_000)),
    });
    let whoami = EndpointBuilder::new(Method::GET, "/api/whoami", Permission::Known, whoami)
        .about("whoAmI", "access", "Show the caller's permissions", about)
        .responds("The caller's identity, permissions and rate limit.", example, &[500, 503, 504]);
    [whoami]
}

#[derive(Serialize, ToSchema)]
#[schema(as = WhoAmIResponse)]
struct WhoAmI {
    /// Whether this router requires authentication (`CACHE_AUTH_ENABLED`).
    is_authentication_on: bool,
    /// The caller's API key, token or address, as it appears in the audit log.
    who: String,
    #[schema(schema_with = granted_scopes)]
    scopes: Vec<&'static str>,
    /// The namespaces that the caller may access. Null if it may access all of them.
    #[schema(required)]
    namespaces: Option<Vec<String>>,
    /// Patterns of the cache keys that the caller may access. Null if it may access all of them.
    #[schema(required)]
    key_patterns: Option<Vec<String>>,
    /// The caller's limit of requests per minute, across all routers. Null if there is no limit.
    #[schema(required)]
    rate_limit_per_minute: Option<u32>,
    /// When the caller's API key, its secret or the token expires. Null if the credential never expires, or if there is none.
    #[schema(required, format = DateTime)]
    expires_at: Option<String>,
}

fn granted_scopes() -> ArrayBuilder {
    scopes().description(Some("The caller's scopes. `admin` includes the other scopes."))
}

async fn whoami(api: Arc<ApiState>, input: Input) -> Result<Success<WhoAmI>, ApiError> {
    api.await_view(input.deadline, CallKind::Read).await?;
    let who = input.head.extensions.get::<Caller>();
    let grant = who.and_then(Caller::grant);
    let text = |pattern: &Pattern| pattern.as_str().to_owned();
    Ok(Success(WhoAmI {
        is_authentication_on: api.shared.admission.is_on,
        who: caller(&input.head.extensions).map(|caller| caller.who).unwrap_or_default(),
        scopes: scope_words(grant.map_or(Scopes { read: true, write: true, admin: true }, |grant| grant.scopes)),
        namespaces: grant.and_then(|grant| grant.namespaces.clone()),
        key_patterns: grant.and_then(|grant| Some(grant.patterns.as_ref()?.iter().map(text).collect())),
        rate_limit_per_minute: who.and_then(|who| api.cache.requests_per_minute(who)),
        expires_at: who.and_then(Caller::ends_at_ms).map(time),
    }))
}
