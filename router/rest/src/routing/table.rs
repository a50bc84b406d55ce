//! The list of all endpoints, and lookups in it for admission and the metrics.

use std::sync::LazyLock;

use bytes::Bytes;
use http::Method;
use ringhold_rest_admin::endpoints::{self as admin_endpoints, pages};
use ringhold_rest_core::{
    definition::{Endpoint, ItemEndpoint, match_route, near_miss::Signature},
    endpoints,
    parse::Limits,
};
use ringhold_router_core::cache::{ADMIN, Permission};

/// The path prefix of the analytics endpoints, which share one metrics label.
const ANALYTICS_PREFIX: &str = "/api/cache/analytics/";

/// Returns the definitions of all endpoints for these limits. `document` is the body of `/openapi.json`.
pub(crate) fn definitions(limits: &Limits, document: Bytes) -> Vec<Endpoint> {
    api_definitions(limits).chain(pages::definitions(document)).collect()
}

/// Returns the definitions of all endpoints except the pages. The busiest ones come first.
fn api_definitions(limits: &Limits) -> impl Iterator<Item = Endpoint> {
    endpoints::definitions(limits).chain(admin_endpoints::definitions(limits))
}

/// The facts about an endpoint that admission needs before axum has routed a request.
struct Route {
    method: Method,
    route: &'static str,
    permission: Permission,
    item_endpoint: Option<ItemEndpoint>,
}

impl Route {
    /// Returns whether a request is for this endpoint. Like axum, it compares the path without percent-decoding it.
    fn matches(&self, method: &Method, path: &str) -> bool {
        self.method == method && match_route(self.route, path).is_some()
    }
}

static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let entry = |Endpoint { method, path: route, permission, item_endpoint, .. }: Endpoint| Route {
        method,
        route,
        permission,
        item_endpoint,
    };
    definitions(&Limits::default(), Bytes::new()).into_iter().map(entry).collect()
});

/// Builds the table of routes now. Otherwise the first request would, and its worker would keep the megabytes that this takes.
pub(super) fn prepare() {
    LazyLock::force(&ROUTES);
}

/// Returns the endpoint and its required permission, if the request is for one of the busiest item endpoints.
pub(crate) fn hot_endpoint(method: &Method, path: &str) -> Option<(ItemEndpoint, Permission)> {
    // The busiest endpoints are at the start of the list, so the search stops after them.
    let mut definitions =
        ROUTES.iter().map_while(|entry| Some((entry, entry.item_endpoint.filter(|endpoint| endpoint.is_hot())?)));
    definitions.find(|(entry, _)| entry.matches(method, path)).map(|(entry, endpoint)| (endpoint, entry.permission))
}

/// Returns the permission that a request requires.
pub(crate) fn permission_for(method: &Method, path: &str) -> Permission {
    // axum serves HEAD on every GET route. CORS preflights carry no credentials and never reach a handler.
    let method = match *method {
        Method::HEAD => &Method::GET,
        Method::OPTIONS => return Permission::Public,
        _ => method,
    };
    // Unknown routes require the admin permission, so that a missing entry fails closed.
    ROUTES.iter().find(|entry| entry.matches(method, path)).map_or(ADMIN, |entry| entry.permission)
}

/// Returns the method and the route of every endpoint.
pub(super) fn signatures() -> Vec<Signature> {
    ROUTES.iter().map(|entry| (entry.method.clone(), entry.route)).collect()
}

/// Returns the route labels for metrics and traces: each path up to its path parameter.
pub fn labels() -> Vec<&'static str> {
    let label = |endpoint: Endpoint| match endpoint.path {
        path if path.starts_with(ANALYTICS_PREFIX) => ANALYTICS_PREFIX,
        path => path.split('{').next().unwrap_or_default(),
    };
    let mut labels: Vec<_> = api_definitions(&Limits::default()).map(label).collect();
    labels.dedup();
    labels
}

#[cfg(test)]
mod tests {
    use ringhold_rest_admin::openapi::openapi;
    use ringhold_router_core::cache::Scope;

    use super::*;

    #[test]
    fn unknown_routes_need_the_admin_permission() {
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
            assert_eq!(permission_for(&method.parse().unwrap(), path), ADMIN, "{method} {path}");
        }
    }

    #[test]
    fn head_needs_the_same_permission_as_get() {
        for path in ["/", "/metrics", "/api/cache/get/k", "/api/cache/keys", "/api/cluster", "/api/keys"] {
            assert_eq!(permission_for(&Method::HEAD, path), permission_for(&Method::GET, path), "{path}");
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
    fn only_the_expected_endpoints_are_admin_only() {
        let document = serde_json::to_value(openapi(&Limits::default(), true)).unwrap();
        let mut found = Vec::new();
        for (path, item) in document["paths"].as_object().unwrap() {
            for method in item.as_object().unwrap().keys() {
                let method: Method = method.to_uppercase().parse().unwrap();
                if matches!(permission_for(&method, path), Permission::Granted(Scope::Admin, _)) {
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
                "GET /api/cache/encryption-keys",
                "GET /api/clients",
                "GET /api/cluster/backup",
                "GET /api/cluster/backup/foreign-rows",
                "GET /api/config",
                "GET /api/config/history",
                "GET /api/config/schema",
                "GET /api/keys",
                "GET /api/namespaces/{namespace}/quota",
                "PATCH /api/cache/config",
                "PATCH /api/cluster/nodes/{id}",
                "PATCH /api/cluster/settings",
                "POST /api/cache/config",
                "POST /api/clients/close",
                "POST /api/cluster/apply",
                "POST /api/cluster/backup/unwrap-key",
                "POST /api/cluster/backup/wrap-key",
                "POST /api/cluster/cancel",
                "POST /api/cluster/maintenance",
                "POST /api/cluster/nodes/{id}/drain",
                "POST /api/cluster/nodes/{id}/remove",
                "POST /api/cluster/pause",
                "POST /api/cluster/resume",
                "POST /api/config/apply",
                "POST /api/config/diff",
                "POST /api/config/rollback",
                "POST /api/keys",
                "POST /api/keys/{id}/rotate",
                "PUT /api/keys/{id}",
                "PUT /api/namespaces/{namespace}/notifications",
                "PUT /api/namespaces/{namespace}/quota",
            ]
        );
    }
}
