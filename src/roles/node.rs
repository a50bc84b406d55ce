//! `ringhold node`: runs one node until it receives a stop signal.

use std::{env, os::unix::process::CommandExt as _, process::Command};

use ringhold_node::{Formation, Node};
use tokio_util::sync::CancellationToken;

use super::{
    inside::Inside,
    parts::{self, NodeLocation},
};
use crate::{log_queue, memory, settings::NodeSettings};

/// Runs the node until `cancel` is triggered. A node that was removed automatically starts again as a new one. With
/// `RINGHOLD_REJOIN`, so does one that an operator has removed, or whose data folder is outdated.
pub(super) fn run(settings: &NodeSettings, cancel: &CancellationToken) -> anyhow::Result<()> {
    memory::purge_while_quiet()?;
    let node = build(settings)?;
    let control = node.handle();
    let ended = node.run(cancel.clone());
    let dismissed = control.confirmed_removal().or(control.node_id().filter(|_| control.is_folder_outdated()));
    let folder = match (control.prepare_to_rejoin(&settings.data)?, dismissed) {
        _ if cancel.is_cancelled() => return Ok(ended?),
        (Some(folder), _) => folder,
        (None, Some(id)) if settings.rejoins => ringhold_raft::set_aside(&settings.data, control.cluster_id(), id)?,
        (None, _) => return Ok(ended?),
    };
    tracing::warn!(
        node.id = control.node_id().map(|id| id.0),
        folder = %folder.display(),
        "this node was removed from its cluster, or its data folder is an outdated copy; it restarts, sets its files aside, and \
         joins as a new node"
    );
    log_queue::flush(log_queue::EXIT_WAIT);
    // Replace the process, so that no thread still uses the files when they are moved. This returns only on failure.
    Err(Command::new(env::current_exe()?).args(env::args_os().skip(1)).exec().into())
}

/// Builds the node and logs its addresses.
fn build(settings: &NodeSettings) -> anyhow::Result<Node> {
    let listen = parts::bind(&settings.listen, "internal address")?;
    let health = parts::bind(&settings.health_listen, "health address")?;
    let advertise = advertised(&settings.advertise, &listen)?;
    let health_address = settings.advertise_health.clone().unwrap_or_else(|| settings.health_listen.clone());
    let addresses = [advertise.clone(), health_address, health.local_addr()?.to_string()];
    let inside = Inside::of_node(settings.internal_tls.as_ref(), listen.local_addr()?, &addresses)?;
    let location = NodeLocation {
        nodes_here: 1,
        folder: settings.data.clone(),
        listen,
        health,
        formation: formation(&settings.seeds, &settings.join, &advertise),
    };
    let memory = parts::process_memory(1);
    let mut options = parts::node_options(settings, location, &memory);
    options.advertise = Some(advertise.clone());
    options.advertise_health.clone_from(&settings.advertise_health);
    options.tls = inside.tls;
    options.encrypts_health = settings.health_tls;
    let node = Node::build(options)?
        .persisting(settings.persists)
        .discarding_unreadable(settings.discards_unreadable)
        .with_adviser(settings.has_adviser)
        .with_memory(memory)
        .with_notes(inside.notes)
        .on_machine(settings.machine.clone())
        .waiting_for_peers(settings.waits_for_peers)
        .draining_on_stop(settings.drains_on_stop)
        .stopping_within(settings.stop_timeout);
    if let Some(level) = settings.feature_level {
        node.handle().limit_level(level);
    }
    tracing::info!(
        node.address = advertise,
        health = %node.health_address(),
        data = %settings.data.display(),
        "this node is listening for routers and other nodes"
    );
    Ok(node)
}

/// Decides how the node finds its cluster. If both lists are set, a node on the seed list forms the cluster with the
/// other seeds, and any other node joins it. This lets all nodes start with the same settings.
fn formation(seeds: &[String], join: &[String], advertise: &str) -> Formation {
    let is_seed = seeds.iter().any(|seed| seed == advertise);
    match (seeds, join) {
        ([], []) => Formation::Alone,
        (_, [_, ..]) if !is_seed => Formation::Join(join.to_vec()),
        _ => Formation::Seeds(seeds.to_vec()),
    }
}

/// Returns the address to advertise, replacing port 0 with the port that was bound.
fn advertised(wanted: &str, listen: &std::net::TcpListener) -> anyhow::Result<String> {
    Ok(match wanted.strip_suffix(":0") {
        Some(host) => format!("{host}:{}", listen.local_addr()?.port()),
        None => wanted.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_nodes_that_are_started_alike_the_seeds_form_the_cluster_and_the_others_join() {
        let seeds = ["a:1".to_owned(), "b:1".to_owned()];
        let formed = |seeds: &[String], join: &[String], me| format!("{:?}", formation(seeds, join, me));
        assert!(formed(&seeds, &seeds, "b:1").starts_with("Seeds"));
        assert!(formed(&seeds, &seeds, "c:1").starts_with("Join"));
        assert!(formed(&seeds, &[], "c:1").starts_with("Seeds"), "the node itself says what is wrong with it");
        assert!(formed(&[], &seeds, "a:1").starts_with("Join"));
        assert!(formed(&[], &[], "a:1").starts_with("Alone"));
    }
}
