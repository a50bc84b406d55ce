//! The OpenAPI schemas of `import`.

use crate::openapi::schema::{AnySchema, Named, any, any_of, item, list, map, named, object, required};

pub(in crate::endpoints) fn add(all: &mut Named) {
    all.push(("ImportItem", item::import_item().into()));
    all.push(("ImportDocument", import_document()));
    all.push(("ImportRequest", import()));
}

fn import_document() -> AnySchema {
    let item = any_of(
        "",
        [
            named("ImportItem"),
            any("Any other value is reported as a failed entry and does not affect the others.").into(),
        ],
    );
    object("An export in the JSON format.", [required("data", map("The items, by key.", item))]).into()
}

fn import() -> AnySchema {
    let items = list(
        "A list of items.",
        any("An item in the format of an export, with at least `key` and `value`. An invalid item fails without \
            affecting the others."),
    );
    any_of(
        "",
        [
            named("ImportDocument"),
            items.into(),
            object("An object that maps keys to their values.", []).min_properties(Some(1)).into(),
        ],
    )
}
