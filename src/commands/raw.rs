//! `set --raw` and `get --raw`, which store and read bytes through the raw route.

use std::io::{self, Write};

use reqwest::{
    Method, StatusCode,
    header::{CONTENT_TYPE, ETAG, HeaderValue, IF_MATCH, IF_NONE_MATCH},
};
use ringhold_model::key::DEFAULT_NAMESPACE;
use serde_json::json;

use super::{input, point::is_dot_segment};
use crate::{
    cli::{GetArgs, Output, StoreArgs},
    client::{Client, Path, Unverified, has_request_id},
    failure::Failure,
    output::print_line,
    terminal::Escaping,
};

/// The largest value that a router can be set to accept, in bytes.
const VALUE_BYTES_MAX: u64 = 64 << 20;

pub(super) async fn set(StoreArgs { item, content_type, .. }: &StoreArgs, client: &Client) -> Result<(), Failure> {
    let path = path(&item.key, item.target.backend.as_deref(), client)?.query("ttl", item.ttl);
    let path = item.tags.iter().fold(path, |path, tag| path.query("tag", Some(tag)));
    let mut request = client.request(Method::PUT, &path.query("strategy", item.strategy.as_deref()));
    for (name, flag, value) in [
        (CONTENT_TYPE, "--content-type", content_type.clone()),
        (IF_MATCH, "--if-version", item.if_version.as_ref().map(|version| format!("\"{version}\""))),
        (IF_NONE_MATCH, "--if-absent", item.if_absent.then(|| "*".to_owned())),
    ] {
        let Some(value) = value else { continue };
        let value =
            HeaderValue::try_from(value).map_err(|_| Failure::usage(format!("{flag} has invalid characters")))?;
        request = request.header(name, value);
    }
    let value = match (&item.value, &item.file) {
        (Some(value), None) if value != "-" => value.clone().into_bytes(),
        (_, file) => input::read_bytes(file.as_deref().unwrap_or("-".as_ref()), VALUE_BYTES_MAX)?,
    };
    let size = value.len() as u64;
    if size > VALUE_BYTES_MAX {
        return Err(Failure::failed("the value is larger than 64 MiB, which is the most that an item can hold"));
    }
    let response = client.with_stall_timeout(|| 0, client.send(request.body(value))).await?;
    let is_stored = response.status() == StatusCode::NO_CONTENT && response.headers().contains_key(ETAG);
    if !(is_stored && (has_request_id(response.headers()) || client.reaches_router().await?)) {
        return Err(Unverified::read(response, client.timeout).await.failure());
    }
    let version = response.headers().get(ETAG).and_then(|tag| tag.to_str().ok()).map(|tag| tag.trim_matches('"'));
    match client.output {
        Output::Table => print_line("Stored"),
        Output::Json => {
            print_line(&json!({"success": true, "key": item.key, "size": size, "version": version}).to_string())
        }
    }
}

/// Writes a value to standard output. A miss is [`Failure::NotFound`].
pub(super) async fn get(arguments: &GetArgs, client: &Client) -> Result<(), Failure> {
    let path = path(&arguments.key, arguments.target.backend.as_deref(), client)?;
    let mut response = client.with_stall_timeout(|| 0, client.send(client.request(Method::GET, &path))).await?;
    // A value may be any bytes, so only this header shows where it comes from. Each cache on the way adds its own name.
    let mut caches = response.headers().get_all("cache-status").iter().filter_map(|value| value.to_str().ok());
    match (response.status(), caches.any(|names| names.contains("Ringhold;"))) {
        (StatusCode::OK, true) => {}
        (StatusCode::NOT_FOUND, true) => {
            return Err(Failure::NotFound(format!("{:?} is not in the cache", arguments.key)));
        }
        _ => return Err(Unverified::read(response, client.timeout).await.failure()),
    }
    let mut out = Escaping::new(io::stdout());
    while let Some(chunk) = client.next_chunk(&mut response).await? {
        out.write_all(chunk.as_ref()).map_err(Failure::of_output)?;
    }
    out.flush().map_err(Failure::of_output)
}

fn path(key: &str, backend: Option<&str>, client: &Client) -> Result<Path, Failure> {
    if is_dot_segment(key) {
        return Err(Failure::usage(format!(
            "--raw sends the key in a URL, which cannot hold {key:?}; use another key"
        )));
    }
    let namespace = client.namespace().unwrap_or(DEFAULT_NAMESPACE);
    Ok(Path::new("/api/cache/raw").namespace(namespace).segment(key).query("backend", backend))
}
