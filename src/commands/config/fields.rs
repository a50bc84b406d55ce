//! `config get`, `set` and `unset`, which work on single fields of one namespace and backend.

use reqwest::Method;
use serde_json::{
    json,
    value::{RawValue, to_raw_value},
};

use crate::{
    cli::{FieldCommand, Output},
    client::{ApiResponse, Client, Path},
    failure::Failure,
    output::{cell, describe, print_line},
    terminal::print_note,
    units::{parse_seconds, parse_size},
};

/// The configuration fields that `set` and `unset` accept.
const FIELDS: &[&str] = &[
    "strategy",
    "max_memory",
    "max_items",
    "default_ttl",
    "cleanup_interval",
    "compression_enabled",
    "encryption_enabled",
    "lfu_aging",
    "read_from",
    "write_behind_ack",
    "default_backend",
];
/// The fields that are not part of any backend's configuration: they apply to the namespace or to the cluster.
const BESIDE_CONFIG: [&str; 3] = ["read_from", "write_behind_ack", "default_backend"];

pub(in crate::commands) async fn run(command: FieldCommand, client: &Client) -> Result<(), Failure> {
    match command {
        FieldCommand::Get { field, target } => config(field.as_deref(), target.backend.as_deref(), client).await,
        FieldCommand::Set { fields, target } => {
            let names: Vec<_> = fields.iter().map(|(name, _)| name.as_str()).collect();
            change(&names, patch(&fields)?, target.backend.as_deref(), client).await
        }
        FieldCommand::Unset { fields, all, target } => {
            let whole = FIELDS.iter().copied().filter(|name| all && !BESIDE_CONFIG.contains(name));
            let names: Vec<_> = fields.iter().map(String::as_str).chain(whole).collect();
            check_names(names.iter().copied())?;
            change(&names, json!({"unset": names}).to_string(), target.backend.as_deref(), client).await
        }
    }
}

/// Says on standard error where the values come from, so that standard output has only the values.
fn print_sources(response: &ApiResponse, client: &Client) {
    let sources = response.object("sources").ok().filter(|_| client.output == Output::Table).unwrap_or_default();
    for (source, label) in
        [("own", "Set here"), ("inherited", "Inherited from the namespace default"), ("built_in", "Built-in defaults")]
    {
        let names: Vec<_> =
            sources.0.iter().filter(|(_, value)| cell(value) == source).map(|(name, _)| &**name).collect();
        if !names.is_empty() {
            print_note(&format!("{label}: {}", names.join(", ")));
        }
    }
}

async fn config(field: Option<&str>, backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &Path::new("/api/cache/config").query("backend", backend)).await?;
    let Some(name) = field else {
        let mut shown = response.payload();
        shown.0.retain(|(name, _)| name != "sources");
        return client.show(&response, || Ok(describe(&shown))).map(|()| print_sources(&response, client));
    };
    let config = response.object("config")?;
    let value = config.get(name).or_else(|| response.fields().get(name));
    let value =
        value.ok_or_else(|| Failure::usage(format!("there is no {name:?}; the fields are {}", FIELDS.join(", "))))?;
    match client.output {
        Output::Json => print_line(value.get()),
        Output::Table => print_line(&cell(value)),
    }
}

async fn change(names: &[&str], body: String, backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/cache/config").query("backend", backend);
    let response = client.call_with(Method::PATCH, &path, body).await?;
    client.show(&response, || {
        let mut shown = response.object("config")?;
        // If only fields beside the backend's configuration were changed, show nothing else.
        if names.iter().all(|name| BESIDE_CONFIG.contains(name)) {
            shown.0.clear();
        }
        for name in BESIDE_CONFIG.into_iter().filter(|name| names.contains(name)) {
            shown.0.push((name.into(), response.field(name)?));
        }
        Ok(describe(&shown))
    })?;
    print_sources(&response, client);
    Ok(())
}

fn check_names<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), Failure> {
    let unknown: Vec<_> = names.filter(|name| !FIELDS.contains(name)).collect();
    if unknown.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(format!("there is no {}; the fields are {}", unknown.join(", "), FIELDS.join(", "))))
}

/// Converts `name=value` pairs into a JSON object. The router validates the values.
fn patch(fields: &[(String, String)]) -> Result<String, Failure> {
    check_names(fields.iter().map(|(name, _)| name.as_str()))?;
    let mut body = std::collections::BTreeMap::new();
    for (name, text) in fields {
        let value = field_value(name, text)?;
        if body.insert(name, value).is_some() {
            return Err(Failure::usage(format!("{name} is given twice")));
        }
    }
    serde_json::to_string(&body).map_err(|error| Failure::Failed(error.into()))
}

/// Converts one field's value to JSON. The API accepts only plain numbers and lower-case names, so units and letter
/// case are resolved here.
fn field_value(name: &str, text: &str) -> Result<Box<RawValue>, Failure> {
    let lower_case = text.to_ascii_lowercase();
    if let Ok(raw) = serde_json::from_str::<&RawValue>(&lower_case) {
        return Ok(raw.to_owned());
    }
    let invalid = |expected| Failure::usage(format!("{name} cannot be {text:?}; give {expected}"));
    let value = match name {
        "max_memory" => json!(parse_size(text).ok_or_else(|| invalid("bytes, or a size such as 512mb or 1GiB"))?),
        "default_ttl" | "cleanup_interval" => {
            json!(parse_seconds(text).ok_or_else(|| invalid("seconds, or a time such as 90s, 10m or 1h30m"))?)
        }
        _ => json!(lower_case),
    };
    to_raw_value(&value).map_err(|error| Failure::Failed(error.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_patch_keeps_json_values_and_quotes_words() {
        let body = patch(&pairs(&[("max_items", "5"), ("strategy", "lru"), ("compression_enabled", "false")])).unwrap();
        assert_eq!(body, r#"{"compression_enabled":false,"max_items":5,"strategy":"lru"}"#);
    }

    #[test]
    fn a_patch_resolves_units_and_letter_case() {
        let typed = [("max_memory", "1GiB"), ("default_ttl", "10m"), ("cleanup_interval", "90"), ("strategy", "LFU")];
        let body = patch(&pairs(&typed)).unwrap();
        assert_eq!(body, r#"{"cleanup_interval":90,"default_ttl":600,"max_memory":1073741824,"strategy":"lfu"}"#);
        for (name, text, hint) in [("max_memory", "10 minutes", "512mb"), ("default_ttl", "1gb", "10m")] {
            let refused = patch(&pairs(&[(name, text)])).unwrap_err();
            assert!(refused.code() == 2 && refused.text().contains(hint), "{refused:?}");
        }
    }

    #[test]
    fn unknown_and_repeated_fields_are_named() {
        for (fields, word) in
            [(pairs(&[("max_item", "5")]), "max_item"), (pairs(&[("max_items", "5"), ("max_items", "6")]), "twice")]
        {
            let Err(Failure::Usage(error)) = patch(&fields) else { panic!("{fields:?}") };
            assert!(error.to_string().contains(word), "{error}");
        }
    }
}
