//! Builds the 404 and 405 errors of requests that match no endpoint, and names the route that the client probably meant.
//!
//! A hint quotes only the endpoint definitions, never the request's path.

use axum::response::{IntoResponse as _, Response};
use http::Method;

use super::match_route;
use crate::{error::ApiError, respond::Hint};

/// The path prefix of the item endpoints.
const CACHE_PREFIX: &str = "/api/cache";

/// The prefixes that clients omit or add by mistake, with the most likely one first.
const PREFIXES: [&str; 3] = [CACHE_PREFIX, "/api", ""];

/// The number of characters of a path that are compared, which bounds the work for a long path.
const PATH_CHARS_MAX: usize = 256;

/// The method and the route of an endpoint.
pub type Signature = (Method, &'static str);

/// Returns the 404 response for a path that matches no route. Its hint names the closest of `endpoints`, if one is close.
pub fn unknown_route(endpoints: &[Signature], method: &Method, path: &str) -> Response {
    let mut found = closest(endpoints, method, &normalize(path));
    if found.iter().any(|endpoint| endpoint.0 == *method) {
        found.retain(|endpoint| endpoint.0 == *method);
    }
    with_hint(ApiError::UnknownRoute, &found)
}

/// Returns the 405 response for a path whose route lacks the request's method. Its hint names the route's methods.
pub fn wrong_method(endpoints: &[Signature], path: &str) -> Response {
    with_hint(ApiError::MethodNotAllowed, &matching(endpoints, path))
}

fn with_hint(error: ApiError, meant: &[Signature]) -> Response {
    let mut response = error.into_response();
    if !meant.is_empty() {
        response.extensions_mut().insert(Hint(format!("Did you mean {}?", describe(meant))));
    }
    response
}

/// Returns the path in lower case, with hyphens for underscores, and without doubled or trailing slashes.
fn normalize(path: &str) -> String {
    let start: String = path.chars().take(PATH_CHARS_MAX).collect();
    let start = start.to_ascii_lowercase().replace('_', "-");
    let segments: Vec<&str> = start.split('/').filter(|segment| !segment.is_empty()).collect();
    format!("/{}", segments.join("/"))
}

/// Returns the endpoints that the first successful correction of a normalized path leads to.
fn closest(endpoints: &[Signature], method: &Method, path: &str) -> Vec<Signature> {
    let bare = PREFIXES.iter().find_map(|prefix| path.strip_prefix(*prefix)).unwrap_or(path);
    if bare.len() <= 1 {
        return Vec::new();
    }
    let mut guesses = vec![path.to_owned()];
    // `/api/cache/keys/…` means an item, not an API key.
    if !path.starts_with("/api/cache/keys/") {
        guesses.extend(PREFIXES.iter().map(|prefix| format!("{prefix}{bare}")));
    }
    // The last path parameter, which is usually the key, may be missing.
    let with_parameter: Vec<String> = guesses.iter().map(|guess| format!("{guess}/_")).collect();
    guesses.extend(with_parameter);
    guesses.extend(endpoints.iter().filter(|endpoint| is_typo(path, endpoint.1)).map(|endpoint| endpoint.1.to_owned()));
    guesses.extend(item_path(method, path));
    guesses.iter().map(|guess| matching(endpoints, guess)).find(|found| !found.is_empty()).unwrap_or_default()
}

/// Returns whether one edit turns `path` into `route`.
fn is_typo(path: &str, route: &str) -> bool {
    path.len().abs_diff(route.len()) <= 1 && strsim::osa_distance(path, route) == 1
}

/// Corrects a path with a misplaced key, such as `/api/cache/{key}` or `/api/cache/set/{key}`.
fn item_path(method: &Method, path: &str) -> Option<String> {
    let rest = path.strip_prefix(CACHE_PREFIX)?.strip_prefix('/')?;
    let rest = rest.strip_prefix("keys/").unwrap_or(rest);
    if let Some((operation, _)) = rest.split_once('/') {
        // Without the rest of its path, an operation such as `clear` would do more than was meant.
        return (operation == "set").then(|| format!("{CACHE_PREFIX}/set"));
    }
    match method.as_str() {
        "GET" | "HEAD" => Some(format!("{CACHE_PREFIX}/get/{rest}")),
        "DELETE" => Some(format!("{CACHE_PREFIX}/delete/{rest}")),
        "PUT" => Some(format!("{CACHE_PREFIX}/set")),
        _ => None,
    }
}

/// Returns the endpoints whose route matches `path`.
fn matching(endpoints: &[Signature], path: &str) -> Vec<Signature> {
    endpoints.iter().filter(|endpoint| match_route(endpoint.1, path).is_some()).cloned().collect()
}

/// Lists endpoints as the API reference writes them, for example `GET /api/cache/get/{key}`.
fn describe(endpoints: &[Signature]) -> String {
    let names: Vec<String> = endpoints.iter().map(|(method, route)| format!("{method} {route}")).collect();
    names.join(" or ").replace("{*", "{")
}
