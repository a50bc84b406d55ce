//! The OpenAPI schemas of `warm`.

use crate::{
    openapi::schema::{AnySchema, Named, map, named},
    parse::Limits,
};

pub(in crate::endpoints) fn add(all: &mut Named, limits: &Limits) {
    all.push(("WarmRequest", warm(limits)));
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
