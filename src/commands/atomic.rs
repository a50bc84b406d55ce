//! The `incr`, `getset` and `touch` commands.

use reqwest::Method;
use serde_json::json;

use super::{
    point::{bare, is_dot_segment},
    set,
};
use crate::{
    cli::{IncrArgs, Output, SetArgs, TouchArgs},
    client::{ApiResponse, Client, Path, given},
    failure::Failure,
    fields::Fields,
    output::print_line,
};

pub(super) async fn incr(arguments: &IncrArgs, client: &Client) -> Result<(), Failure> {
    let IncrArgs { key, by, initial, min, max, ttl, target } = arguments;
    let body =
        given(json!({"by": by, "initial": initial, "min": min, "max": max, "ttl": ttl, "backend": target.backend}));
    let response = call(client, "/api/cache/incr", key, body).await?;
    client.show(&response, || Ok(response.field("value")?.get().to_owned()))
}

/// Stores a value and prints the one that it replaced, if any.
pub(super) async fn getset(arguments: &SetArgs, client: &Client) -> Result<(), Failure> {
    let response = call(client, "/api/cache/getset", &arguments.key, set::body(arguments)?).await?;
    if client.output == Output::Json {
        return print_line(response.text());
    }
    let before = response.field("cache_item").ok().and_then(Fields::of);
    before.and_then(|item| item.get("value").map(bare)).map_or(Ok(()), |value| print_line(&value))
}

/// Sets an item's TTL. Returns [`Failure::NotFound`] if the key does not exist.
pub(super) async fn touch(arguments: &TouchArgs, client: &Client) -> Result<(), Failure> {
    let TouchArgs { key, ttl, target } = arguments;
    let body = given(json!({"ttl": ttl, "backend": target.backend}));
    let response = call(client, "/api/cache/touch", key, body).await?;
    if !response.is_found()? {
        return Err(Failure::NotFound(format!("{key:?} is not in the cache")));
    }
    client.show(&response, || Ok(response.message()))
}

async fn call(client: &Client, path: &str, key: &str, body: String) -> Result<ApiResponse, Failure> {
    if is_dot_segment(key) {
        return Err(Failure::usage("the keys \".\" and \"..\" cannot be sent in a URL; use `get` and `set` with them"));
    }
    client.call_with(Method::POST, &Path::new(path).segment(key), body).await
}
