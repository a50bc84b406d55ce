//! The `cluster` command: status, membership changes, configuration and namespaces.
//!
//! This file dispatches the subcommands and implements those for settings, configuration and quotas. Reading order:
//! this file → `status` → `plan` → `nodes` → `wait` → `scale_in` → `recovery`.

mod nodes;
mod plan;
mod poll;
mod recovery;
pub(super) mod responses;
#[cfg(test)]
#[path = "cluster/tests/samples.rs"]
pub(super) mod samples;
mod scale_in;
pub(super) mod status;
mod wait;

use reqwest::Method;
use serde_json::{
    json,
    value::{RawValue, to_raw_value},
};

use crate::{
    cli::{
        ClusterCommand, ConfigCommand, DrainArgs, NamespacesArgs, Output, QuotaArgs, RemoveArgs, SettingsArgs,
        WeightArgs,
    },
    client::{Client, Path, given},
    failure::Failure,
    output::{cell, describe, list, print_line},
    units::{parse_seconds, parse_size},
};

/// The configuration fields that `cluster config set` accepts.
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
    "default_backend",
];
/// The fields that are not part of any backend's configuration: one applies to the namespace, and one to the cluster.
const BESIDE_CONFIG: [&str; 2] = ["read_from", "default_backend"];

pub(super) async fn run(command: ClusterCommand, client: &Client) -> Result<(), Failure> {
    match command {
        ClusterCommand::Status(arguments) => status::status(&arguments, client).await,
        ClusterCommand::Nodes => nodes::nodes(client).await,
        ClusterCommand::Routers => super::diagnostics::routers(client).await,
        ClusterCommand::Plan(change) => plan::plan(&change, client).await,
        ClusterCommand::Apply(arguments) => plan::apply(&arguments, client).await,
        ClusterCommand::Pause => plan::moves("pause", client).await,
        ClusterCommand::Resume => plan::moves("resume", client).await,
        ClusterCommand::Cancel => plan::moves("cancel", client).await,
        ClusterCommand::Drain(DrainArgs { node, wait, cancel }) => {
            nodes::change(Method::POST, node, "/drain", json!({"cancel": cancel}), client).await?;
            if wait { wait::until_empty(node, client).await } else { Ok(()) }
        }
        ClusterCommand::Remove(RemoveArgs { node, force }) => {
            nodes::change(Method::POST, node, "/remove", json!({"force": force}), client).await
        }
        ClusterCommand::ScaleIn(arguments) => scale_in::scale_in(&arguments, client).await,
        ClusterCommand::Weight(WeightArgs { node, weight }) => {
            nodes::change(Method::PATCH, node, "", json!({"weight": weight.0}), client).await
        }
        ClusterCommand::SafeToStop { node } => nodes::safe_to_stop(node, client).await,
        ClusterCommand::Settings(arguments) => settings(&arguments, client).await,
        ClusterCommand::Config(ConfigCommand::Get { field, target }) => {
            config(field.as_deref(), target.backend.as_deref(), client).await
        }
        ClusterCommand::Config(ConfigCommand::Set { fields, target }) => {
            change(&fields, target.backend.as_deref(), client).await
        }
        ClusterCommand::Backup { file } => recovery::backup(&file, client).await,
        ClusterCommand::Restore(arguments) => recovery::restore(&arguments),
        ClusterCommand::Recover(arguments) => recovery::recover(&arguments).await,
        ClusterCommand::Quota(arguments) => quota(&arguments, client).await,
        ClusterCommand::Namespaces(arguments) => namespaces(&arguments, client).await,
    }
}

/// Shows the replication settings, or changes those that are given.
async fn settings(arguments: &SettingsArgs, client: &Client) -> Result<(), Failure> {
    let response = match given(json!(arguments)) {
        none if none == "{}" => client.call(Method::GET, &status::path()).await?,
        body => client.call_with(Method::PATCH, &Path::new("/api/cluster/settings"), body).await?,
    };
    response.warn_if_incomplete();
    match client.output {
        Output::Json => print_line(response.field("settings")?.get()),
        Output::Table => print_line(&describe(&response.object("settings")?)),
    }
}

async fn config(field: Option<&str>, backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &Path::new("/api/cache/config").query("backend", backend)).await?;
    let Some(name) = field else { return client.show_all(&response) };
    let config = response.object("config")?;
    let value = config.get(name).or_else(|| response.fields().get(name));
    let value =
        value.ok_or_else(|| Failure::usage(format!("there is no {name:?}; the fields are {}", FIELDS.join(", "))))?;
    match client.output {
        Output::Json => print_line(value.get()),
        Output::Table => print_line(&cell(value)),
    }
}

async fn change(fields: &[(String, String)], backend: Option<&str>, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/cache/config").query("backend", backend);
    let response = client.call_with(Method::PATCH, &path, patch(fields)?).await?;
    client.show(&response, || {
        let mut shown = response.object("config")?;
        // If only fields beside the backend's configuration were changed, show nothing else.
        if fields.iter().all(|(name, _)| BESIDE_CONFIG.contains(&name.as_str())) {
            shown.0.clear();
        }
        for name in BESIDE_CONFIG.into_iter().filter(|name| fields.iter().any(|(given, _)| given == name)) {
            shown.0.push((name.into(), response.field(name)?));
        }
        Ok(describe(&shown))
    })
}

/// Converts `name=value` pairs into a JSON object. The router validates the values.
fn patch(fields: &[(String, String)]) -> Result<String, Failure> {
    let unknown: Vec<_> = fields.iter().map(|(name, _)| name.as_str()).filter(|name| !FIELDS.contains(name)).collect();
    if !unknown.is_empty() {
        return Err(Failure::usage(format!(
            "there is no {}; the fields are {}",
            unknown.join(", "),
            FIELDS.join(", ")
        )));
    }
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

async fn quota(arguments: &QuotaArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/namespaces").namespace(&arguments.namespace).segment("quota");
    client.show_all(&client.call_with(Method::PUT, &path, json!(arguments).to_string()).await?)
}

async fn namespaces(arguments: &NamespacesArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/namespaces");
    let Some(name) = &arguments.remove else {
        let response = client.call(Method::GET, &path).await?;
        return client.show(&response, || Ok(list(&response.list("namespaces")?, &[])));
    };
    let response = client.call(Method::DELETE, &path.namespace(name)).await?;
    let missing =
        || Failure::NotFound(format!("there is no namespace {name}; `ringhold cluster namespaces` lists them"));
    client.show_or(&response, (!response.is_found()?).then(missing), || Ok(response.message()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_quota_sends_only_the_reservations_that_were_given() {
        let arguments = QuotaArgs {
            namespace: "shop".into(),
            max_memory: None,
            max_items: None,
            max_operations_per_second: None,
            max_value_size: None,
            reserved_memory: None,
            reserved_items: Some(0),
        };
        let body = json!(arguments);
        assert_eq!((body.get("reserved_memory"), &body["reserved_items"]), (None, &json!(0)), "null would remove one");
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
