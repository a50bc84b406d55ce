//! Helpers that the roles share: binding ports, and turning settings into node options.

use std::{net::TcpListener, path::PathBuf, sync::Arc};

use anyhow::Context;
use ringhold_node::{Formation, Listen, Options, ProcessMemory};

use super::{port, privacy};
use crate::{
    build_info, memory,
    settings::{Machine, NodeSettings},
};

pub(super) fn bind(address: &str, what: &str) -> anyhow::Result<TcpListener> {
    port::bind(address).with_context(|| format!("cannot listen on the {what} {address}; is another node running?"))
}

/// The folder, sockets and seeds of one node. Its other options come from the settings.
pub(super) struct NodeLocation {
    /// The number of nodes on this machine, including this one.
    pub(super) nodes_here: usize,
    pub(super) folder: PathBuf,
    pub(super) listen: TcpListener,
    pub(super) health: TcpListener,
    pub(super) formation: Formation,
}

/// Describes the memory of a process with this many nodes.
pub(super) fn process_memory(nodes: usize) -> Arc<ProcessMemory> {
    let machine = Machine::here();
    Arc::new(ProcessMemory::new(machine.is_confined.then_some(machine.memory), nodes, memory::purge))
}

/// Returns a node's options, after making its existing files private.
pub(super) fn node_options(settings: &NodeSettings, location: NodeLocation, memory: &ProcessMemory) -> Options {
    let NodeLocation { nodes_here, folder, listen, health, formation } = location;
    let (data, initial, cap) = (folder.clone(), settings.initial.clone(), memory.cap());
    let backends = settings.backends.clone().in_folder(&folder);
    privacy::close_node(&folder, &backends);
    Options {
        formation,
        backends,
        row_format: settings.row_format,
        sealing: settings.sealing.clone(),
        zone: settings.zone.clone(),
        weight: settings.weight,
        store: settings.store,
        workers: settings.workers,
        metrics: settings.metrics_enabled,
        tracking: settings.performance_tracking,
        machine_warnings: Arc::new(move |max_memory| Machine::here().warnings(nodes_here, max_memory, cap, &data)),
        cache_settings: settings.initial.cache.clone(),
        ignored_settings: Arc::new(move |state, node| initial.ignored_in(state, node)),
        release: build_info::VERSION,
        ..Options::new(folder, Listen::Bound(listen), health, settings.founding.clone())
    }
}
