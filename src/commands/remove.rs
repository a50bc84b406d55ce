//! The `clear` and `invalidate` commands.

use reqwest::{Method, header::CONTENT_TYPE};
use serde_json::json;

use super::walk;
use crate::{
    cli::{ClearArgs, InvalidateArgs},
    client::{ApiResponse, Client, Path, given},
    failure::Failure,
};

pub(super) async fn clear(arguments: &ClearArgs, client: &Client) -> Result<(), Failure> {
    let clear = async |backend: Option<&str>| {
        let path =
            Path::new("/api/cache/clear").query("pattern", arguments.pattern.as_deref()).query("backend", backend);
        walk::call(client, client.request(Method::POST, &path)).await
    };
    let response = clear(arguments.target.backend.as_deref()).await?;
    show(&response, client)?;
    // During an upgrade, a router of release 0.6.0 clears only the default backend, and names the others that have matches.
    let others =
        response.fields().get("other_backends").and_then(|list| serde_json::from_str::<Vec<String>>(list.get()).ok());
    for backend in others.unwrap_or_default() {
        show(&clear(Some(&backend)).await?, client)?;
    }
    Ok(())
}

pub(super) async fn invalidate(arguments: &InvalidateArgs, client: &Client) -> Result<(), Failure> {
    let InvalidateArgs { tags, pattern, target } = arguments;
    let body = given(json!({"tags": tags, "pattern": pattern, "backend": target.backend}));
    let request = client.request(Method::POST, &Path::new("/api/cache/invalidate"));
    show(&walk::call(client, request.header(CONTENT_TYPE, "application/json").body(body)).await?, client)
}

fn show(response: &ApiResponse, client: &Client) -> Result<(), Failure> {
    client.show(response, || Ok(removed(response.fields().number("deleted_count").unwrap_or_default())))
}

fn removed(count: u64) -> String {
    format!("{count} removed")
}
