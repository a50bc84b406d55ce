//! The `keys` command, which lists one page of keys or scans all of them.

use anyhow::Context;
use reqwest::Method;
use serde_json::value::RawValue;

use super::walk;
use crate::{
    cli::{KeysArgs, Output},
    client::{Client, Path},
    failure::Failure,
    fields::Fields,
    output::{list, print, print_line},
    terminal::print_note,
};

const COLUMNS: &[&str] = &["key", "data_type", "size", "ttl", "access_count", "last_accessed", "created_at"];
/// The page size for `--all`, which is the largest that the API allows.
const WALK_PAGE: u32 = 1_000;

pub(super) async fn keys(arguments: &KeysArgs, client: &Client) -> Result<(), Failure> {
    if arguments.all {
        return walk(arguments, client).await;
    }
    let path = path(arguments, arguments.limit).query("offset", Some(arguments.offset));
    let response = walk::call(client, client.request(Method::GET, &path)).await?;
    response.warn_if_incomplete();
    if client.output == Output::Json {
        return print_line(response.text());
    }
    let keys = response.list("keys")?;
    if !keys.is_empty() {
        print_line(&list(&keys, COLUMNS))?;
    }
    if let Some(total) = response.fields().number("total_keys") {
        print_note(&format!("{} of {total} keys", keys.len()));
    }
    Ok(())
}

async fn walk(arguments: &KeysArgs, client: &Client) -> Result<(), Failure> {
    let mut cursor = Some(String::new());
    while let Some(at) = cursor {
        let path = path(arguments, WALK_PAGE).query("cursor", Some(at)).query("include_total", Some(false));
        let response = client.call(Method::GET, &path).await?;
        response.warn_if_incomplete();
        let keys: Vec<&RawValue> =
            serde_json::from_str(response.field("keys")?.get()).context("the list of keys cannot be read")?;
        let mut page = String::new();
        for raw in keys {
            match client.output {
                Output::Json => page.push_str(raw.get()),
                Output::Table => page.push_str(&Fields::of(raw).and_then(|key| key.text("key")).unwrap_or_default()),
            }
            page.push('\n');
        }
        print(&page)?;
        cursor = response.fields().text("next_cursor");
    }
    Ok(())
}

fn path(arguments: &KeysArgs, limit: u32) -> Path {
    let path = Path::new("/api/cache/keys").query("pattern", arguments.pattern.as_deref()).query("limit", Some(limit));
    path.query("backend", arguments.target.backend.as_deref())
}
