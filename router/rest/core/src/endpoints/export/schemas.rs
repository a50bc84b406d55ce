//! The OpenAPI schemas of `export`.

use utoipa::openapi::schema::ObjectBuilder;

use crate::openapi::schema::{Named, count, covered_object, map, named, required, success, text, time, word};

pub(in crate::endpoints) fn add(all: &mut Named) {
    all.push(("ExportResponse", export().into()));
}

fn export() -> ObjectBuilder {
    covered_object(
        "An export in the JSON format.",
        [
            success(),
            required("format", word("", ["json"])),
            required("namespace", text("")),
            required("exported_at", time("When the export began.")),
            required("data", map("The items, by key.", named("CacheItem"))),
            required("total_items", count("")),
        ],
    )
}
