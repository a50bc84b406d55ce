//! Looks up endpoints for admission, the metrics and the OpenAPI document.

use std::sync::LazyLock;

use http::Method;
use ringhold_router_core::cache::{ADMIN, Permission};
use utoipa::openapi::OpenApi;

use super::{
    call::{Call, open_part},
    item_request::ItemCall,
};
use crate::{
    endpoints::{self, pages},
    openapi,
    rest::Limits,
};

/// Calls whose paths begin so are counted together.
const COUNTED_TOGETHER: &str = "/api/cache/analytics/";

/// Every call, under these limits; first those that are counted by themselves.
pub(crate) fn calls(limits: &Limits) -> Vec<Call> {
    endpoints::calls(limits).chain(pages::calls()).collect()
}

/// What a call is known by before it is routed.
struct Known {
    method: Method,
    route: &'static str,
    need: Permission,
    item_call: Option<ItemCall>,
}

impl Known {
    /// Paths are compared as they came, percent signs and all, as the router does.
    fn is(&self, method: &Method, path: &str) -> bool {
        self.method == method && open_part(self.route, path).is_some()
    }
}

static KNOWN: LazyLock<Vec<Known>> = LazyLock::new(|| {
    let known = |Call { method, path: route, need, item_call, .. }: Call| Known { method, route, need, item_call };
    calls(&Limits::default()).into_iter().map(known).collect()
});

/// The frequent call about items that a request is, and what it asks of its caller.
pub(crate) fn frequent_call(method: &Method, path: &str) -> Option<(ItemCall, Permission)> {
    // They are the first ones.
    let mut calls = KNOWN.iter().map_while(|known| Some((known, known.item_call.filter(|call| call.is_frequent())?)));
    calls.find(|(known, _)| known.is(method, path)).map(|(known, call)| (call, known.need))
}

/// What a call asks of its caller.
pub(crate) fn need_of(method: &Method, path: &str) -> Permission {
    // The router answers HEAD wherever it answers GET. Preflights carry no credentials, and no handler ever sees them.
    let method = match *method {
        Method::HEAD => &Method::GET,
        Method::OPTIONS => return Permission::Public,
        _ => method,
    };
    // What is not known is for who may do everything.
    KNOWN.iter().find(|known| known.is(method, path)).map_or(ADMIN, |known| known.need)
}

/// The routes as metrics and traces name them: up to where they are open.
pub fn labels() -> Vec<&'static str> {
    let label = |call: Call| match call.path {
        path if path.starts_with(COUNTED_TOGETHER) => COUNTED_TOGETHER,
        path => path.split('{').next().unwrap_or_default(),
    };
    let mut labels: Vec<_> = endpoints::calls(&Limits::default()).map(label).collect();
    labels.dedup();
    labels
}

/// The document of all calls. `is_guarded`: with what each asks of its caller.
pub(crate) fn openapi(limits: &Limits, is_guarded: bool) -> OpenApi {
    let documented = calls(limits).into_iter().filter_map(Call::document).collect();
    openapi::openapi(documented, endpoints::schemas(limits), limits, is_guarded)
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
