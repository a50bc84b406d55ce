//! Admission: authenticates and authorises a request, and applies rate limits, before a handler sees it.

use std::{net::IpAddr, sync::Arc};

use axum::{
    body::HttpBody,
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use http::Method;
use ringhold_model::wire::Fault;
use ringhold_rest_core::{
    context::{origin::Origin, parsed_headers::ParsedHeaders, state::ApiState},
    error::{ApiError, CallKind},
    parse::raw_path,
    respond,
};
use ringhold_router_core::{
    cache::{ADMIN, Cache, Caller, CredentialRefusal, Failure, Permission, RateLimitStatus, Reach, Reason, Scope},
    connections::Peer,
    usage,
};

use super::{revocable::RevocableBody, table::permission_for};

/// The axum middleware that either rejects a request, or attaches its caller and passes it to the routes.
pub(super) async fn admit(
    State(api): State<Arc<ApiState>>,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let origin = request.extensions().get::<Origin>();
    let peer = origin.ok_or_else(|| ApiError::Internal("the request has no origin".into()))?.peer.clone();
    let (method, uri) = (request.method(), request.uri());
    let parsed = ParsedHeaders::for_uri(&api, method, uri, request.headers());
    let permission = permission_for(method, uri.path());
    let is_raw = raw_path::split(uri.path()).is_some();
    let (caller, limit_status) = check(&api, (method, permission), &parsed, (&peer, peer.address), is_raw).await?;
    request.extensions_mut().insert(caller.clone());
    let response = match caller.grant() {
        None => next.run(request).await,
        Some(_) => {
            api.to_api_error(run_while_valid(&api.cache, (&caller, permission), request, next).await, CallKind::Read)?
        }
    };
    Ok(respond::with_rate_limit(response, limit_status))
}

/// Runs a handler, and aborts its upload, its work and its streamed response when the caller's credential is revoked or
/// expires.
async fn run_while_valid(
    cache: &Cache,
    (caller, permission): (&Caller, Permission),
    request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let response = tokio::select! {
        biased;
        response = next.run(request.map(|body| RevocableBody::wrap(body, cache, caller))) => response,
        // Two kinds of handlers are not aborted. Admin requests end within the request deadline, and one that rotates
        // its own API key must still deliver the new secret. A transaction, whose route accepts any authenticated
        // caller, checks the credential before its commit and must then report the result.
        failure = cache.lapsed(caller), if permission != ADMIN && permission != Permission::Known => return Err(failure),
    };
    if response.status().is_client_error() {
        // The handler reports an aborted upload as malformed, so check whether the credential is the real cause.
        cache.confirm(caller)?;
    }
    let is_streamed = response.body().size_hint().exact().is_none();
    Ok(if is_streamed { response.map(|body| RevocableBody::wrap(body, cache, caller)) } else { response })
}

/// Authenticates the caller, charges its rate limit and checks its permissions. Returns the caller, and its rate
/// limit status if it has a limit. `address` is the client's, which differs from the peer's behind a trusted proxy.
///
/// A request for a namespace's data then waits for its turn, and is shed under overload. Health checks and administration
/// never wait. Only item requests may also be shed by the nodes, because they have no earlier steps that would be wasted.
pub(super) async fn check(
    api: &ApiState,
    (method, permission): (&Method, Permission),
    parsed: &ParsedHeaders,
    (peer, address): (&Peer, IpAddr),
    is_item_request: bool,
) -> Result<(Caller, Option<RateLimitStatus>), ApiError> {
    if let Err(error) = &parsed.site_check {
        return Err(error.clone());
    }
    if permission == Permission::Public {
        let caller = Caller::anyone(address);
        usage::assign("", &caller);
        return Ok((caller, None));
    }
    let caller = api.cache.identify(parsed.credential.as_deref(), address).await;
    if !peer.activity.is_assigned(caller.tenant()) {
        api.to_api_error(Box::pin(await_slot(api, &caller, peer)).await, CallKind::Read)?;
    }
    // An invalid namespace name is reported later, by the handler.
    let namespace = parsed.namespace().ok();
    let is_administration =
        matches!(permission, Permission::Granted(Scope::Admin, _) | Permission::Granted(_, Reach::Cluster));
    usage::assign(namespace.filter(|_| !is_administration).unwrap_or_default(), &caller);
    if !is_administration {
        api.to_api_error(usage::admit(is_item_request).await, call_kind(method))?;
    }
    // The request is charged before permissions are checked, so that guessing API keys is rate limited too.
    let limit_status = api.to_api_error(api.cache.charge_request(&caller).await, CallKind::Read)?;
    if let Some(refusal) = caller.refusal() {
        return Err(refused_token(refusal, method));
    }
    if let Err(failure) = caller.check(permission, namespace) {
        return Err(parsed.credential_conflict().unwrap_or_else(|| api.error(&failure, CallKind::Read)));
    }
    if let (Permission::Granted(_, Reach::Keys), Some(name)) = (permission, namespace) {
        api.to_api_error(api.cache.check_operations(name), CallKind::Read)?;
    }
    Ok((caller, limit_status))
}

fn call_kind(method: &Method) -> CallKind {
    if *method == Method::GET || *method == Method::HEAD { CallKind::Read } else { CallKind::Write }
}

/// Returns the error for a refused token. If the token may be valid, it is 503, so that the client keeps it and retries.
#[cold]
fn refused_token(refusal: CredentialRefusal, method: &Method) -> ApiError {
    if refusal.is_retryable() {
        ApiError::unavailable(refusal.text(), call_kind(method))
    } else {
        ApiError::Unauthorized(refusal.text())
    }
}

/// Waits until the connection has been assigned one of the connection slots of the caller's tenant.
///
/// # Errors
/// Fails if the caller's credential is revoked or expires during the wait, or if the request times out.
async fn await_slot(api: &ApiState, caller: &Caller, peer: &Peer) -> Result<(), Failure> {
    tokio::select! {
        biased;
        () = peer.activity.assign(caller.tenant()) => api.cache.confirm(caller),
        failure = api.cache.lapsed(caller) => Err(failure),
        () = tokio::time::sleep_until(api.deadline().instant()) => {
            Err(Failure::not_applied(Reason::Refused(Fault::Overloaded)))
        }
    }
}
