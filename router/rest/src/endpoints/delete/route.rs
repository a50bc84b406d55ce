//! The route of `delete`, with parameters and examples for the OpenAPI document.

use http::Method;
use ringhold_router_core::cache::{Permission, Reach, Scope};

use super::response;
use crate::{
    definition::{Call, ItemCall},
    endpoints::items::{GUARDED, item_call},
    openapi::{
        example::{KEY, body},
        operation::answer,
    },
    parse::Limits,
};

const DELETED: &str = "The item was deleted, or did not exist.";

pub(in crate::endpoints) fn delete(limits: &Limits) -> Call {
    item_call!(DELETE "/api/cache/delete/{*key}", Write, Delete)
        .about("delete", "cache", "Delete an item", "")
        .keyed(limits)
        .of_backend()
        .sends(answer(DELETED, "DeleteResponse", body(|out| response::deleted(out, KEY, true))), GUARDED)
}
