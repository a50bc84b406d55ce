//! What the headers of a request say to admission and to the calls about items. Clients mostly say the same again and again, so it is
//! read once and kept for as long as they do.

use http::{HeaderMap, HeaderValue, Method, uri::Authority};
use ringhold_model::wire::Condition;

use super::{
    core::{Core, Declared, namespace_name},
    credential::credential,
    site::{check_host, check_site},
};
use crate::{
    http::RequestIds,
    rest::{ApiError, condition},
};

/// See the module.
pub(crate) struct Said {
    /// The client's name for the request.
    pub(super) id: Option<HeaderValue>,
    /// Whether pages and names of hosts allow the call at all.
    pub(super) welcome: Result<(), ApiError>,
    pub(super) credential: Option<String>,
    pub(super) body: Declared,
    namespace: Result<String, ApiError>,
    conditions: Result<Vec<Condition>, ApiError>,
}

impl Said {
    /// Reads the headers. `target`: the host that the request's target names.
    pub(super) fn new(core: &Core, method: &Method, target: Option<&Authority>, headers: &HeaderMap) -> Self {
        Self {
            id: RequestIds::given(headers).cloned(),
            welcome: check_site(core, method, headers).and_then(|()| check_host(core, target, headers)),
            credential: credential(headers).map(str::to_owned),
            body: Declared::of(headers),
            namespace: namespace_name(headers).map(str::to_owned),
            conditions: condition::in_headers(headers),
        }
    }

    /// The name of the namespace.
    pub(super) fn namespace(&self) -> Result<&str, ApiError> {
        self.namespace.as_deref().map_err(ApiError::clone)
    }

    /// On what conditions the call is to be done.
    pub(super) fn conditions(&self) -> Result<&[Condition], ApiError> {
        self.conditions.as_deref().map_err(ApiError::clone)
    }
}
