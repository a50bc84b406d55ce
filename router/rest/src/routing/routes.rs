//! Builds a worker's axum router, with the admission and CORS middleware.

use std::sync::Arc;

use axum::{Router, middleware, response::Response};
use http::{HeaderName, HeaderValue, Method, Uri, header};
use ringhold_rest_core::{
    context::state::ApiState,
    definition::near_miss,
    endpoints::events::LAST_EVENT_ID,
    respond::{self, X_REQUEST_ID},
};
use tower_http::cors::{AllowOrigin, CorsLayer};

use super::{admit, table};

/// How long browsers may cache the response to a CORS preflight, in seconds.
const PREFLIGHT_SECONDS: u64 = 600;

/// Builds the axum router for all endpoints. Most requests to the busiest endpoints bypass it.
pub(super) fn routes(routes: Router<Arc<ApiState>>, api: Arc<ApiState>) -> Router {
    let cors = cors(&api.options().allowed_origins);
    let routes = routes.with_state(api.clone()).fallback(unknown_route).method_not_allowed_fallback(wrong_method);
    // Admission runs inside the CORS layer, so that browsers may read its error responses.
    routes.layer(middleware::from_fn_with_state(api, admit::admit)).layer(cors)
}

async fn unknown_route(method: Method, uri: Uri) -> Response {
    near_miss::unknown_route(&table::signatures(), &method, uri.path())
}

async fn wrong_method(uri: Uri) -> Response {
    near_miss::wrong_method(&table::signatures(), uri.path())
}

fn cors(origins: &[String]) -> CorsLayer {
    let allowed = if origins.iter().any(|origin| origin == "*") {
        AllowOrigin::any()
    } else {
        AllowOrigin::list(origins.iter().filter_map(|origin| HeaderValue::from_str(origin).ok()))
    };
    CorsLayer::new()
        .allow_origin(allowed)
        .allow_methods([Method::GET, Method::POST, Method::PATCH, Method::DELETE, Method::PUT])
        .allow_headers([
            header::CONTENT_TYPE,
            header::AUTHORIZATION,
            HeaderName::from_static("x-api-key"),
            HeaderName::from_static("x-cache-namespace"),
            header::IF_MATCH,
            header::IF_NONE_MATCH,
            LAST_EVENT_ID,
            X_REQUEST_ID,
            // Web pages that trace their requests send these headers (W3C Trace Context and Baggage).
            HeaderName::from_static("traceparent"),
            HeaderName::from_static("tracestate"),
            HeaderName::from_static("baggage"),
        ])
        .expose_headers([
            X_REQUEST_ID,
            respond::X_CACHE_COVERAGE,
            header::ETAG,
            header::AGE,
            respond::CACHE_STATUS,
            header::RETRY_AFTER,
            respond::RATE_LIMIT,
            respond::RATE_LIMIT_POLICY,
        ])
        .max_age(std::time::Duration::from_secs(PREFLIGHT_SECONDS))
}
