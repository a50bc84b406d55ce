//! The `cluster` command: status, membership changes and namespaces.
//!
//! This file dispatches the subcommands and implements those for maintenance. Reading order:
//! this file → `status` → `plan` → `nodes` → `wait` → `scale_in` → `recovery` → `namespaces`.

mod namespaces;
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
use serde_json::json;

use crate::{
    cli::{ClusterCommand, DrainArgs, MaintenanceCommand, RemoveArgs, WeightArgs},
    client::{Client, Path},
    failure::Failure,
    units::span,
};

pub(super) async fn run(command: ClusterCommand, client: &Client) -> Result<(), Failure> {
    match command {
        ClusterCommand::Status(arguments) => status::status(&arguments, client).await,
        ClusterCommand::Nodes => nodes::nodes(client).await,
        ClusterCommand::Routers => super::diagnostics::routers(client).await,
        ClusterCommand::Plan(change) => plan::plan(&change, client).await,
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
        ClusterCommand::Backup { file } => recovery::backup(&file, client).await,
        ClusterCommand::Restore(arguments) => recovery::restore(&arguments),
        ClusterCommand::Recover(arguments) => recovery::recover(&arguments).await,
        ClusterCommand::Namespaces(arguments) => namespaces::namespaces(&arguments, client).await,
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
