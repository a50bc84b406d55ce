//! The OpenAPI schemas of `export`.

use utoipa::openapi::schema::ObjectBuilder;

use crate::openapi::schema::{
    Named, count, covered_object, list, map, named, object, optional, required, success, text, time, word,
};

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
            required(
                "data",
                map(
                    "The items, by key. If several backends have a key, the further names end in a tab and the backend.",
                    named("CacheItem"),
                ),
            ),
            required("total_items", count("")),
            optional("omitted", omitted()),
        ],
    )
}

pub(in crate::endpoints) fn omitted() -> ObjectBuilder {
    object(
        "The items that the export lacks because their values could not be read. Present only if there are any.",
        [
            required("count", count("")),
            required("reason", text("Why the first item could not be read.")),
            required("keys", list("The keys of as many items as fit into 32 KiB.", text(""))),
        ],
    )
}
