//! The list of all endpoints, and lookups in it for admission and the metrics.

use std::sync::LazyLock;

use bytes::Bytes;
use http::Method;
use ringhold_router_core::cache::{ADMIN, Permission};

use crate::{
    admin::{self, endpoints::pages},
    definition::{Call, ItemCall, open_part},
    endpoints,
    parse::Limits,
};

/// The path prefix of the analytics endpoints, which share one metrics label.
const COUNTED_TOGETHER: &str = "/api/cache/analytics/";

/// Returns the definitions of all endpoints for these limits. `document` is the body of `/openapi.json`.
pub(crate) fn calls(limits: &Limits, document: Bytes) -> Vec<Call> {
    api_calls(limits).chain(pages::calls(document)).collect()
}

/// Returns the definitions of all endpoints except the pages. The busiest ones come first.
fn api_calls(limits: &Limits) -> impl Iterator<Item = Call> {
    endpoints::calls(limits).chain(admin::endpoints::calls(limits))
}

/// The facts about an endpoint that admission needs before axum has routed a request.
struct Known {
    method: Method,
    route: &'static str,
    need: Permission,
    item_call: Option<ItemCall>,
}

impl Known {
    /// Returns whether a request is for this endpoint. Like axum, it compares the path without percent-decoding it.
    fn is(&self, method: &Method, path: &str) -> bool {
        self.method == method && open_part(self.route, path).is_some()
    }
}

static KNOWN: LazyLock<Vec<Known>> = LazyLock::new(|| {
    let known = |Call { method, path: route, need, item_call, .. }: Call| Known { method, route, need, item_call };
    calls(&Limits::default(), Bytes::new()).into_iter().map(known).collect()
});

/// Returns the endpoint and its required permission, if the request is for one of the busiest item endpoints.
pub(crate) fn frequent_call(method: &Method, path: &str) -> Option<(ItemCall, Permission)> {
    // The busiest endpoints are at the start of the list, so the search stops after them.
    let mut calls = KNOWN.iter().map_while(|known| Some((known, known.item_call.filter(|call| call.is_frequent())?)));
    calls.find(|(known, _)| known.is(method, path)).map(|(known, call)| (call, known.need))
}

/// Returns the permission that a request requires.
pub(crate) fn need_of(method: &Method, path: &str) -> Permission {
    // axum serves HEAD on every GET route. CORS preflights carry no credentials and never reach a handler.
    let method = match *method {
        Method::HEAD => &Method::GET,
        Method::OPTIONS => return Permission::Public,
        _ => method,
    };
    // Unknown routes require the admin permission, so that a missing entry fails closed.
    KNOWN.iter().find(|known| known.is(method, path)).map_or(ADMIN, |known| known.need)
}

/// Returns the route labels for metrics and traces: each path up to its path parameter.
pub fn labels() -> Vec<&'static str> {
    let label = |call: Call| match call.path {
        path if path.starts_with(COUNTED_TOGETHER) => COUNTED_TOGETHER,
        path => path.split('{').next().unwrap_or_default(),
    };
    let mut labels: Vec<_> = api_calls(&Limits::default()).map(label).collect();
    labels.dedup();
    labels
}

#[cfg(test)]
mod tests {
    use ringhold_router_core::cache::Scope;

    use super::*;
    use crate::admin::openapi::openapi;

    #[test]
    fn what_is_not_listed_is_for_admins() {
        for (method, path) in [
            ("GET", "/api/keys"),
            ("GET", "/api/cache/unheard-of"),
            ("POST", "/"),
            ("PUT", "/health"),
            ("DELETE", "/api/namespaces/a"),
            ("GET", "/api//cache/keys"),
            ("GET", "/API/CACHE/KEYS"),
            ("GET", "/api/cache/%67et/k"),
            ("TRACE", "/"),
            ("GET", "/docsx"),
            ("get", "/health"),
        ] {
            assert_eq!(need_of(&method.parse().unwrap(), path), ADMIN, "{method} {path}");
        }
    }

    #[test]
    fn head_asks_for_what_get_asks_for() {
        for path in ["/", "/metrics", "/api/cache/get/k", "/api/cache/keys", "/api/cluster", "/api/keys"] {
            assert_eq!(need_of(&Method::HEAD, path), need_of(&Method::GET, path), "{path}");
        }
    }

    #[test]
    fn every_call_is_counted_under_a_route_of_its_own() {
        let labels = labels();
        for once in ["/api/cache/get/", "/api/cache/analytics/", "/api/cache/config", "/api/keys/", "/metrics"] {
            assert_eq!(labels.iter().filter(|label| **label == once).count(), 1, "{once}");
        }
        assert!(!labels.contains(&"/"), "pages are no calls");
    }

    /// Lists the admin-only endpoints, so that an endpoint cannot become admin-only by accident.
    #[test]
    fn calls_for_admins_are_those_that_are_meant() {
        let document = serde_json::to_value(openapi(&Limits::default(), true)).unwrap();
        let mut found = Vec::new();
        for (path, item) in document["paths"].as_object().unwrap() {
            for method in item.as_object().unwrap().keys() {
                let method: Method = method.to_uppercase().parse().unwrap();
                if matches!(need_of(&method, path), Permission::Granted(Scope::Admin, _)) {
                    found.push(format!("{method} {path}"));
                }
            }
        }
        found.sort();
        assert_eq!(
            found,
            [
                "DELETE /api/keys/{id}",
                "DELETE /api/namespaces/{namespace}",
                "GET /api/audit",
                "GET /api/cluster/backup",
                "GET /api/cluster/backup/foreign-rows",
                "GET /api/keys",
                "PATCH /api/cache/config",
                "PATCH /api/cluster/nodes/{id}",
                "PATCH /api/cluster/settings",
                "POST /api/cache/config",
                "POST /api/cluster/apply",
                "POST /api/cluster/backup/unwrap-key",
                "POST /api/cluster/backup/wrap-key",
                "POST /api/cluster/cancel",
                "POST /api/cluster/nodes/{id}/drain",
                "POST /api/cluster/nodes/{id}/remove",
                "POST /api/cluster/pause",
                "POST /api/cluster/resume",
                "POST /api/keys",
                "POST /api/keys/{id}/rotate",
                "PUT /api/keys/{id}",
                "PUT /api/namespaces/{namespace}/notifications",
                "PUT /api/namespaces/{namespace}/quota",
            ]
        );
    }
}
