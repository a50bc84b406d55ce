//! The `get` and `delete` commands.

use reqwest::Method;
use serde_json::{json, value::RawValue};

use crate::{
    cli::{DeleteArgs, GetArgs, Output},
    client::{ApiResponse, Client, Path},
    failure::Failure,
    fields::Fields,
    output::{describe, print_line},
};

/// Prints a key's value, or with `--full` the whole item. A miss is [`Failure::NotFound`].
pub(super) async fn get(arguments: &GetArgs, client: &Client) -> Result<(), Failure> {
    let backend = arguments.target.backend.as_deref();
    if is_dot_segment(&arguments.key) {
        let path = Path::new("/api/cache/get-batch").query("backend", backend);
        let response = client.call_with(Method::POST, &path, json!([arguments.key]).to_string()).await?;
        let results = response.list("results")?;
        let result = results.first().and_then(|result| result.get("result")).and_then(Fields::of);
        return show(arguments, &result.unwrap_or_default(), client.output);
    }
    let path = Path::new("/api/cache/get").segment(&arguments.key).query("backend", backend);
    show(arguments, &client.call(Method::GET, &path).await?.fields(), client.output)
}

pub(super) fn show(arguments: &GetArgs, response: &Fields<'_>, output: Output) -> Result<(), Failure> {
    let is_found = response.get("found").is_some_and(|found| found.get() == "true");
    let Some(raw) = response.get("cache_item").filter(|_| is_found) else {
        return Err(Failure::NotFound(format!("{:?} is not in the cache", arguments.key)));
    };
    let item = Fields::of(raw).unwrap_or_default();
    match (arguments.full, output) {
        (true, Output::Json) => print_line(raw.get()),
        (true, Output::Table) => print_line(&describe(&item)),
        (false, _) => print(value(&item), output),
    }
}

/// Prints a value in the selected output format.
pub(super) fn print(value: &RawValue, output: Output) -> Result<(), Failure> {
    match output {
        Output::Json => print_line(value.get()),
        Output::Table => print_line(&bare(value)),
    }
}

fn value<'a>(item: &Fields<'a>) -> &'a RawValue {
    item.get("value").unwrap_or(RawValue::NULL)
}

/// Formats a string without quotes, so that `get` prints what `set` was given, and any other value as JSON.
pub(super) fn bare(value: &RawValue) -> String {
    serde_json::from_str::<String>(value.get()).unwrap_or_else(|_| value.get().to_owned())
}

/// Deletes the keys one by one. If any did not exist, returns [`Failure::NotFound`] after deleting the others.
pub(super) async fn delete(arguments: &DeleteArgs, client: &Client) -> Result<(), Failure> {
    let mut missing = Vec::new();
    for key in &arguments.keys {
        let response = delete_one(key, arguments.target.backend.as_deref(), client).await?;
        let fields = response.fields();
        let is_found = fields.get("found").is_some_and(|found| found.get() == "true");
        let is_missing = !is_found && fields.number("deleted_count").unwrap_or_default() == 0;
        if is_missing {
            missing.push(format!("{key:?}"));
        }
        if !is_missing || client.output == Output::Json {
            client.show(&response, || Ok(response.message()))?;
        }
    }
    match &missing[..] {
        [] => Ok(()),
        [key] => Err(Failure::NotFound(format!("{key} is not in the cache"))),
        keys => Err(Failure::NotFound(format!("{} are not in the cache", keys.join(", ")))),
    }
}

async fn delete_one(key: &str, backend: Option<&str>, client: &Client) -> Result<ApiResponse, Failure> {
    if is_dot_segment(key) {
        let path = Path::new("/api/cache/clear").query("pattern", Some(key)).query("backend", backend);
        return client.call(Method::POST, &path).await;
    }
    let path = Path::new("/api/cache/delete").segment(key).query("backend", backend);
    client.call(Method::DELETE, &path).await
}

/// Returns whether a key is `.` or `..`. These cannot be URL path segments, even when escaped, because URLs are
/// normalised before they are sent (WHATWG URL, "double-dot path segment"). They must be sent in a body or as a
/// pattern, where a dot is literal.
pub(super) fn is_dot_segment(key: &str) -> bool {
    matches!(key, "." | "..")
}
