//! The OpenAPI schemas of `delete`.

use utoipa::openapi::schema::ObjectBuilder;

use crate::openapi::schema::{Named, boolean, key_field, message, object, required, success};

pub(in crate::endpoints) fn add(all: &mut Named) {
    all.push(("DeleteResponse", delete().into()));
}

fn delete() -> ObjectBuilder {
    object("", [success(), required("found", boolean("Whether the item existed.")), message(), key_field()])
}
