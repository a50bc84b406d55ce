//! The OpenAPI schemas of `warm`.

use crate::{
    openapi::schema::{AnySchema, Named, any, any_of, list, map, named},
    parse::Limits,
};

pub(in crate::endpoints) fn add(all: &mut Named, limits: &Limits) {
    all.push(("WarmRequest", warm(limits)));
    all.push(("WarmCheckRequest", warmed_keys(limits)));
}

fn warm(limits: &Limits) -> AnySchema {
    map(
        "An object that maps keys to their values. Data types are inferred, and whatever no query parameter sets \
        takes its default.",
        named("Value"),
    )
    .max_properties(Some(limits.batch_items))
    .into()
}

fn warmed_keys(limits: &Limits) -> AnySchema {
    let other = any("Any other value is reported as a failed entry and does not affect the others.");
    list("The keys that the warm-up has stored.", any_of("", [named("Key"), other.into()]))
        .max_items(Some(limits.batch_items))
        .into()
}
