//! The endpoint that shows which nodes hold a key.

use std::sync::Arc;

use http::Method;
use ringhold_router_core::cache::{Permission, Reach, Scope};
use serde::Serialize;
use utoipa::ToSchema;

use crate::{
    context::{
        origin::admitted_caller,
        state::{ApiState, namespace_name},
    },
    definition::{Endpoint, EndpointBuilder, Input, Success},
    error::{ApiError, CallKind},
    openapi::{example::KEY, schema},
    parse::{self, Limits},
};

const ROUTE: &str = "/api/cache/locate/{*key}";

pub(super) fn definitions(limits: &Limits) -> [Endpoint; 1] {
    let example = Place { key: KEY.into(), range: Some(517), primary: Some(2), copies: vec![1] };
    let endpoint = EndpointBuilder::new(Method::GET, ROUTE, Permission::Granted(Scope::Read, Reach::Keys), locate)
        .about(
            "locate",
            "keys",
            "Find the nodes that hold a key",
            "Shows the key's range and the nodes that hold it. The item need not exist.",
        )
        .in_namespace()
        .path("key", schema::key(limits), "The cache key, percent-encoded. It may contain `/`.")
        .responds("The key's range, primary and replicas.", Success(example), &[422, 500, 503, 504]);
    [endpoint]
}

#[derive(Serialize, ToSchema)]
#[schema(as = LocateResponse)]
struct Place {
    key: String,
    /// The number of the hash range that the key belongs to. Null if the namespace does not exist yet.
    #[schema(required)]
    range: Option<u16>,
    /// The id of the range's primary node. Null if the range has no primary, or if the namespace does not exist yet.
    #[schema(required)]
    primary: Option<u64>,
    /// The ids of the other nodes that hold an in-sync replica of the range.
    copies: Vec<u64>,
}

async fn locate(api: Arc<ApiState>, input: Input) -> Result<Success<Place>, ApiError> {
    let key = parse::path_key(input.path_parameter(), &api.options().limits)?;
    api.to_api_error(admitted_caller(&input.head.extensions)?.check_key(&key), CallKind::Read)?;
    let found = api.cache.find_namespace(namespace_name(&input.head.headers)?, input.deadline).await;
    let Some(namespace) = api.to_api_error(found, CallKind::Read)? else {
        return Ok(Success(Place { key: key.into_owned(), range: None, primary: None, copies: Vec::new() }));
    };
    let view = api.shared.view.load();
    let hash = view.hash(namespace, &key);
    let route = view.route(hash);
    Ok(Success(Place {
        key: key.into_owned(),
        range: Some(view.state.range_of(hash).0),
        primary: route.primary.map(|node| node.0),
        copies: route.copies().iter().map(|node| node.0).collect(),
    }))
}
