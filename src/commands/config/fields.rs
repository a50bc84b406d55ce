//! `config get`, `set` and `unset`, which work on single fields.
//!
//! This file handles the fields of `/api/cache/config`. A command that names any other field is passed to `sections`.

use anyhow::Context;
use reqwest::Method;
use ringhold_model::cluster::{Field, Section};
use serde_json::{
    json,
    value::{RawValue, to_raw_value},
};

use super::{
    names::{self, is_in_cache_config},
    sections,
};
use crate::{
    cli::{FieldCommand, Output},
    client::{ApiResponse, Client, Path},
    failure::Failure,
    fields::Fields,
    output::{cell, describe, print_line},
    terminal::print_note,
    units::{parse_seconds, parse_size},
};

pub(super) async fn run(command: FieldCommand, client: &Client) -> Result<(), Failure> {
    match command {
        FieldCommand::Get { field, target } => get(field.as_deref(), target.backend.as_deref(), client).await,
        FieldCommand::Set { fields, target } => set(&resolved(&fields)?, target.backend.as_deref(), client).await,
        FieldCommand::Unset { all: true, target, .. } => unset_all(target.backend.as_deref(), client).await,
        FieldCommand::Unset { fields: given, target, .. } => {
            let mut fields = Vec::new();
            for name in &given {
                match names::section(name) {
                    Some(Section::Quota) => fields.extend(Section::Quota.fields()),
                    _ => fields.push(names::field(name)?),
                }
            }
            unset(&fields, target.backend.as_deref(), client).await
        }
    }
}

async fn get(name: Option<&str>, backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    if let Some(section) = name.and_then(names::section) {
        let values = to_raw_value(&sections::read(section, client).await?).context("the fields cannot be shown")?;
        return match client.output {
            Output::Json => print_line(values.get()),
            Output::Table => print_line(&describe(&Fields::of(&values).unwrap_or_default())),
        };
    }
    match name.map(names::field) {
        Some(Ok(field)) if !is_in_cache_config(field) => {
            let value = &sections::read(field.section(), client).await?[field.name()];
            print_value(&to_raw_value(value).context("the field cannot be shown")?, client)
        }
        Some(Ok(field)) => config(Some(field.name()), backend, client).await,
        // The response also has parts that cannot be set, such as `version`.
        Some(Err(_)) | None => config(name, backend, client).await,
    }
}

async fn set(fields: &[(Field, &str)], backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    if let Some(message) = fields.iter().find_map(|(field, text)| field.missing_unit(text)) {
        return Err(Failure::usage(message));
    }
    if fields.iter().all(|(field, _)| is_in_cache_config(*field)) {
        let changed: Vec<_> = fields.iter().map(|(field, _)| *field).collect();
        return change(&changed, patch(fields)?, backend, client).await;
    }
    let values = fields.iter().map(|(field, text)| Ok((*field, Some(field.read(text).map_err(Failure::usage)?))));
    sections::change(&values.collect::<Result<Vec<_>, Failure>>()?, backend, client).await
}

async fn unset(fields: &[Field], backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    if fields.iter().copied().all(is_in_cache_config) {
        let names: Vec<_> = fields.iter().map(|field| field.name()).collect();
        return change(fields, json!({"unset": names}).to_string(), backend, client).await;
    }
    sections::change(&fields.iter().map(|field| (*field, None)).collect::<Vec<_>>(), backend, client).await
}

/// Unsets the fields of the backend's configuration, apart from those that the router's release does not know.
async fn unset_all(backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &Path::new("/api/cache/config").query("backend", backend)).await?;
    let known = response.object("config")?;
    let fields: Vec<_> = Section::Cache.fields().filter(|field| known.get(field.name()).is_some()).collect();
    unset(&fields, backend, client).await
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
    let too_old = || Failure::usage(format!("this router's release has no field {name:?}; upgrade the router"));
    print_value(value.ok_or_else(|| names::field(name).err().unwrap_or_else(too_old))?, client)
}

fn print_value(value: &RawValue, client: &Client) -> Result<(), Failure> {
    match client.output {
        Output::Json => print_line(value.get()),
        Output::Table => print_line(&cell(value)),
    }
}

async fn change(fields: &[Field], body: String, backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/cache/config").query("backend", backend);
    let response = client.call_with(Method::PATCH, &path, body).await?;
    client.show(&response, || {
        let mut shown = response.object("config")?;
        // If only fields beside the backend's configuration were changed, show nothing else.
        if fields.iter().all(|field| field.section() != Section::Cache) {
            shown.0.clear();
        }
        for field in Section::Namespace.fields().chain(Section::Cluster.fields()).filter(|field| fields.contains(field))
        {
            shown.0.push((field.name().into(), response.field(field.name())?));
        }
        Ok(describe(&shown))
    })?;
    print_sources(&response, client);
    // The sentences after the first say what the change does not reach.
    let message = response.field("message").map(cell).unwrap_or_default();
    message.split(". ").skip(1).for_each(|remark| print_note(&format!("{remark}.")));
    Ok(())
}

/// Looks up the names of `name=value` pairs.
fn resolved(pairs: &[(String, String)]) -> Result<Vec<(Field, &str)>, Failure> {
    let mut fields = Vec::new();
    for (name, text) in pairs {
        let field = names::field(name)?;
        if fields.iter().any(|(earlier, _)| *earlier == field) {
            return Err(Failure::usage(format!("{name} is given twice")));
        }
        fields.push((field, text.as_str()));
    }
    Ok(fields)
}

/// Converts fields and their values into a JSON object. The router validates the values.
fn patch(fields: &[(Field, &str)]) -> Result<String, Failure> {
    let mut body = std::collections::BTreeMap::new();
    for (field, text) in fields {
        body.insert(field.name(), field_value(*field, text)?);
    }
    serde_json::to_string(&body).map_err(|error| Failure::Failed(error.into()))
}

/// Converts one field's value to JSON. The API accepts only plain numbers and lower-case names, so units and letter
/// case are resolved here.
fn field_value(field: Field, text: &str) -> Result<Box<RawValue>, Failure> {
    let lower_case = text.to_ascii_lowercase();
    if let Ok(raw) = serde_json::from_str::<&RawValue>(&lower_case) {
        return Ok(raw.to_owned());
    }
    let invalid = |expected| Failure::usage(format!("{} cannot be {text:?}; give {expected}", field.name()));
    let value = match field {
        _ if field.is_size() => {
            json!(parse_size(text).ok_or_else(|| invalid("bytes, or a size such as 512mb or 1GiB"))?)
        }
        _ if field.is_duration() => {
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

    fn patch(pairs: &[(String, String)]) -> Result<String, Failure> {
        super::patch(&resolved(pairs)?)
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
