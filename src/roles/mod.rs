//! The server roles of this binary: `node`, `router` and `dev`. Each takes its settings and runs until the cancellation
//! token is triggered.
//!
//! Reading order: this file → `node` → `router` → `dev` → `regroup` → `snapshot`. `parts` and `port` hold shared helpers.

mod dev;
mod inside;
mod local_disks;
mod node;
mod parts;
mod port;
mod privacy;
mod private_router;
mod regroup;
mod router;
mod snapshot;
mod systemd;

use tokio_util::sync::CancellationToken;

use crate::{
    build_info, descriptors,
    failure::Failure,
    settings::{Given, Role, Settings, build_for},
    signals, telemetry, traces,
};

/// Validates the settings, sets up logging, tracing and signal handling, and runs the role until it stops.
pub(crate) fn start(role: Role, given: &Given) -> Result<(), Failure> {
    let settings = build_for(role, given).map_err(|errors| Failure::Usage(errors.into()))?;
    telemetry::init(&settings.log, role)?;
    for warning in settings.warnings_for(role) {
        tracing::warn!("{warning}");
    }
    // The banner of `dev` has this line.
    if let Some(line) = build_info::UNOPTIMISED.filter(|_| role != Role::Dev) {
        tracing::info!("{line}");
    }
    descriptors::raise_limit();
    privacy::create_private_files();
    let traces = traces::start(&settings.traces, role)?;
    let stop_timeout = (role == Role::Node).then_some(settings.node.stop_timeout);
    let cancel = signals::cancel_on_signal(move || stop_timeout.into_iter().for_each(systemd::extend_stop))?;
    tracing::debug!(version = build_info::VERSION, %role, "ringhold starts");
    run(role, settings, &cancel)?;
    drop(traces);
    tracing::debug!(%role, "ringhold stopped");
    Ok(())
}

fn run(role: Role, settings: Settings, cancel: &CancellationToken) -> anyhow::Result<()> {
    match role {
        Role::Dev => dev::run(&settings, cancel),
        Role::Node => node::run(&settings.node, cancel),
        Role::Router => router::run(&settings.router, cancel),
        Role::Show => anyhow::bail!("settings are shown, not run"),
    }
}
