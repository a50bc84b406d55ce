//! Assembles the OpenAPI document.

use bytes::Bytes;
use ringhold_rest_core::{
    definition::Endpoint,
    endpoints as core_endpoints,
    openapi::{Documented, schema},
    parse::Limits,
};
use utoipa::openapi::{
    Info, OpenApi, OpenApiBuilder, PathItem, Paths,
    info::{InfoBuilder, LicenseBuilder},
    schema::ComponentsBuilder,
    server::Server,
    tag::TagBuilder,
};

use super::{enums, guard, schemas, shared};
use crate::endpoints::{self, pages};

const ABOUT: &str = "Ringhold is a distributed cache. Requests and responses are JSON in UTF-8, and times are RFC 3339 in UTC.\n\nA \
    successful response has `\"success\": true`. An error has `detail` in FastAPI's format, a stable `code` and the `request_id`. \
    A miss is 200, except under `/api/cache/raw`, where a body is the value itself and a miss is 404. \
    If a write fails with 503 or 504, `outcome` says whether it was certainly not applied (`not_applied`) or may \
    have been (`unknown`).\n\nResponses that several nodes contribute to have the field `coverage` and the header \
    `X-Cache-Coverage: 3/3`.";

/// Builds the OpenAPI document of all endpoints. With `is_guarded`, it includes their authentication requirements.
/// The result is deterministic.
pub fn openapi(limits: &Limits, is_guarded: bool) -> OpenApi {
    let definitions = core_endpoints::definitions(limits)
        .chain(endpoints::definitions(limits))
        .chain(pages::definitions(Bytes::new()));
    let mut definitions: Vec<_> = definitions.filter_map(Endpoint::document).collect();
    let components = schemas::components(ComponentsBuilder::new(), core_endpoints::schemas(limits), limits);
    let components = shared::shared_parameters()
        .into_iter()
        .fold(components, |components, (name, parameter)| components.parameter(name, parameter));
    let components =
        shared::shared_responses().fold(components, |components, (name, response)| components.response(name, response));
    let components = if is_guarded { guard::schemes(components) } else { components };
    // The last schema with a given name wins. Schemas that reject unknown fields go last, so that a type used in both a
    // strict request and a response rejects unknown fields.
    let schemas = definitions.iter_mut().flat_map(|endpoint| std::mem::take(&mut endpoint.schemas));
    let (closed, open): (Vec<_>, Vec<_>) = schemas.partition(|(_, schema)| schema::derived::is_closed(schema));
    let components = open.into_iter().chain(closed).fold(components, |all, (name, schema)| all.schema(name, schema));
    let tags = shared::TAGS.map(|(name, about)| TagBuilder::new().name(name).description(Some(about)).build());
    let mut document = OpenApiBuilder::new()
        .info(info())
        // A relative server URL keeps working behind a proxy that adds a path prefix.
        .servers(Some([Server::new(".")]))
        .tags(Some(tags))
        .paths(paths(definitions, is_guarded))
        .components(Some(components.build()))
        .build();
    enums::refer_to_named(&mut document);
    document
}

fn info() -> Info {
    InfoBuilder::new()
        .title("Ringhold Cache Management API")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(ABOUT))
        .license(Some(LicenseBuilder::new().name("MIT").identifier(Some("MIT")).build()))
        .build()
}

fn paths(definitions: Vec<Documented>, is_guarded: bool) -> Paths {
    let mut paths = Paths::new();
    for Documented { path, method, permission, operation, errors, .. } in definitions {
        let operation = guard::limited(permission, shared::with_errors(operation, &errors));
        let operation = if is_guarded { guard::guarded(&path, permission, operation) } else { operation };
        let item = PathItem::new(method, operation);
        match paths.paths.get_mut(&path) {
            Some(known) => known.merge_operations(item),
            None => {
                paths.paths.insert(path, item);
            }
        }
    }
    paths
}

#[cfg(test)]
mod tests;
