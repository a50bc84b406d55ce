//! The `clear` and `invalidate` commands.

use std::borrow::Cow;

use reqwest::{Method, header::CONTENT_TYPE};
use ringhold_model::config::Backend;
use serde_json::{json, value::RawValue};

use super::{left_out, walk};
use crate::{
    cli::{ClearArgs, InvalidateArgs, Output},
    client::{ApiResponse, Client, Path, given},
    failure::Failure,
    output::print_line,
};

pub(super) async fn clear(arguments: &ClearArgs, client: &Client) -> Result<(), Failure> {
    let (path, backend) = (Path::new("/api/cache/clear"), arguments.target.backend.as_deref());
    if arguments.all && backend.is_none() {
        return clear_everywhere(&path, client).await;
    }
    let path = path.query("pattern", arguments.pattern.as_deref()).query("backend", backend);
    let response = walk::call(client, client.request(Method::POST, &path)).await?;
    left_out::warn_of_removal(&response, "matching items");
    show(&response, client)
}

/// Clears every configured backend, with one API call each. A failure on one backend does not stop the others.
async fn clear_everywhere(path: &Path, client: &Client) -> Result<(), Failure> {
    let (mut responses, mut outcome) = (Vec::new(), Ok(()));
    for backend in Backend::ALL {
        match client.call_configured(Method::POST, &path.clone().query("backend", Some(backend))).await {
            Ok(response) => responses.extend(response),
            Err(failure) => outcome = outcome.and(Err(failure)),
        }
    }
    outcome?;
    let count: u64 = responses.iter().filter_map(|response| response.fields().number("deleted_count")).sum();
    match client.output {
        Output::Table => print_line(&removed(count)),
        // Print the first backend's response, with its count replaced by the total.
        Output::Json => {
            let own = |(name, value): &(Cow<'_, str>, &RawValue)| match name.as_ref() {
                "deleted_count" => format!("\"{name}\":{count}"),
                "message" => format!("\"{name}\":\"Cleared {count} items\""),
                _ => format!("\"{name}\":{}", value.get()),
            };
            let fields = responses.first().map(ApiResponse::fields).unwrap_or_default();
            print_line(&format!("{{{}}}", fields.0.iter().map(own).collect::<Vec<_>>().join(",")))
        }
    }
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
