//! The `cluster` command: status, membership changes, settings and namespaces.
//!
//! This file dispatches the subcommands and implements those for settings, quotas and namespaces. Reading order:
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
use ringhold_model::cluster::Section;
use serde_json::{Value, json};

use crate::{
    cli::{
        ClusterCommand, DrainArgs, MaintenanceCommand, NamespacesArgs, Output, QuotaArgs, RemoveArgs, SettingsArgs,
        WeightArgs,
    },
    client::{Client, Path, given},
    failure::Failure,
    fields::Fields,
    output::{describe, list, print_line},
    terminal::print_note,
    units::span,
};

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
        ClusterCommand::Maintenance(command) => maintenance(command, client).await,
        ClusterCommand::Settings(arguments) => settings(&arguments, client).await,
        ClusterCommand::Config(command) => super::config::fields::run(command, client).await,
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

async fn maintenance(command: MaintenanceCommand, client: &Client) -> Result<(), Failure> {
    let (body, text) = match command {
        MaintenanceCommand::On { seconds } => {
            (json!({"enabled": true, "seconds": seconds}), format!("maintenance mode is on for {}", span(seconds)))
        }
        MaintenanceCommand::Off => (json!({"enabled": false}), "maintenance mode is off".to_owned()),
    };
    let response = client.call_with(Method::POST, &Path::new("/api/cluster/maintenance"), body.to_string()).await?;
    response.warn_if_incomplete();
    client.show(&response, || Ok(text))
}

async fn quota(arguments: &QuotaArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/namespaces").namespace(&arguments.namespace).segment("quota");
    // Routers before release 0.3.0 cannot report a quota, which must not keep it from being set.
    let before = client.call(Method::GET, &path).await.ok();
    let response = client.call_with(Method::PUT, &path, json!(arguments).to_string()).await?;
    let old = before.as_ref().and_then(|before| before.object("quota").ok()).unwrap_or_default();
    if let Some(note) = removal_note(arguments, &old) {
        print_note(&note);
    }
    client.show_all(&response)
}

/// Names the limits of the `old` quota that were removed because they were not given.
fn removal_note(arguments: &QuotaArgs, old: &Fields<'_>) -> Option<String> {
    let sent = json!(arguments);
    let removed = Section::Quota.fields().filter(|field| sent.get(field.name()).is_some_and(Value::is_null));
    let pairs = removed
        .filter_map(|field| Some(format!("{}={}", field.qualified_name(), field.text(old.number(field.name())?))));
    let pairs = pairs.collect::<Vec<_>>().join(" ");
    (!pairs.is_empty()).then(|| {
        format!(
            "warning: the limits that were not given are removed. To restore them, run `ringhold -n {} config set {pairs}`, \
             which changes only what it names",
            arguments.namespace
        )
    })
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
}
