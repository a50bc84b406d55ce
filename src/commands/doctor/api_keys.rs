//! Finds the stored API keys that the routers refuse.

use reqwest::Method;
use ringhold_model::pattern::has_caret_class;
use serde::Deserialize;

use crate::{
    client::{Client, Path},
    commands::cluster::responses,
};

#[derive(Deserialize)]
struct Listing {
    keys: Vec<ApiKey>,
}

#[derive(Deserialize)]
struct ApiKey {
    id: String,
    name: String,
    key_patterns: Option<Vec<String>>,
}

/// Returns a sentence for each refused key. Only an administrator may list the keys, so others get none.
pub(super) async fn problems(client: &Client) -> Vec<String> {
    let response = client.call(Method::GET, &Path::new("/api/keys")).await;
    let Ok(Listing { keys }) = response.and_then(|response| responses::read(&response)) else { return Vec::new() };
    let problem = |ApiKey { id, name, key_patterns }: ApiKey| {
        let pattern = key_patterns?.into_iter().find(|pattern| has_caret_class(pattern))?;
        Some(format!(
            "the API key {id} ({name}) has the pattern {pattern}, in which `[^` does not negate the class, so routers from \
             release 0.7.0 on refuse the key; create one with `[!`, and revoke this one"
        ))
    };
    keys.into_iter().filter_map(problem).collect()
}
