//! The OpenAPI schemas of `export`.

use utoipa::openapi::schema::ObjectBuilder;

use crate::openapi::schema::{Named, count, covered_object, map, must, named, success, text, time, word};

pub(in crate::endpoints) fn add(all: &mut Named) {
    all.push(("ExportResponse", export().into()));
}

fn export() -> ObjectBuilder {
    covered_object(
        "An export in the JSON format.",
        [
            success(),
            must("format", word("", ["json"])),
            must("namespace", text("")),
            must("exported_at", time("When the export began.")),
            must("data", map("The items, by key.", named("CacheItem"))),
            must("total_items", count("")),
        ],
    )
}
