//! The route of `delete`, with parameters and examples for the OpenAPI document.

use http::Method;
use ringhold_router_core::cache::{Permission, Reach, Scope};

use super::response;
use crate::{
    definition::{Endpoint, ItemEndpoint},
    endpoints::items::{GUARDED, item_endpoint},
    openapi::{
        example::{KEY, body},
        operation::json_response,
    },
    parse::Limits,
};

pub(in crate::endpoints) const DELETING: &str = "Deletes the key from all backends, or from the one that is named. A conditional delete that names none applies to the \
     default backend.";
const DELETED: &str = "The item was deleted, or did not exist.";

pub(in crate::endpoints) fn delete(limits: &Limits) -> Endpoint {
    item_endpoint!(DELETE "/api/cache/delete/{*key}", Write, Delete)
        .about("delete", "cache", "Delete an item", DELETING)
        .keyed(limits)
        .backend_filter_param()
        .responds_with(json_response(DELETED, "DeleteResponse", body(|out| response::deleted(out, KEY, true))), GUARDED)
}
