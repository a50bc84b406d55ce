//! Assembles the node and router processes that run on the simulated hosts, from the production code.

use std::sync::Arc;

use ringhold_model::{NodeId, RouterId, cluster::Starts, wire::Channel};
use ringhold_node::simulated::Simulated as NodeProcess;
use ringhold_raft::{
    Handle, Timings,
    simulated::{Deciders, Disk, Options, Simulated as ControlProcess},
};
use ringhold_router::simulated::Client;
use ringhold_rpc::{
    BoxedStream, Connector, Deadline, Hello, Listener as _, ServeLimits, Service, Welcome, accept_hello,
    serve_connection,
};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    authority::CLUSTER,
    determinism::now_ms,
    hosts::HostId,
    net::{Net, SimulatedListener},
    scenario::Storage,
    store::Store,
};

/// The timeout for a peer's handshake.
const HELLO_MAX: Duration = Duration::from_secs(2);

/// Returns a host's network address, which contains its index.
pub(crate) fn address(host: HostId) -> String {
    format!("machine:{}", host.0)
}

/// The handles through which the simulation inspects a node's process.
#[derive(Clone)]
pub(crate) struct Process {
    pub(crate) control: Handle,
    pub(crate) node: NodeProcess,
}

/// A node's host, and the state that survives its restarts.
pub(crate) struct NodeMachine {
    pub(crate) host: HostId,
    /// The node's id, which stays the same across restarts.
    pub(crate) id: NodeId,
    pub(crate) birth: u64,
    pub(crate) boot: u64,
    pub(crate) starts: Starts,
    pub(crate) address: String,
    /// An earlier copy of the data folder.
    pub(crate) copy: Option<FolderCopy>,
    pub(crate) zone: String,
    /// The disk for the node's Raft log. It is unused in runs where the simulated authority replaces Raft.
    pub(crate) disk: Disk,
    /// The rows on the node's own disk, which is its write store or its journal.
    pub(crate) rows: Store,
    /// The ranges that the node last saved, with its boot count at that time. The simulation never deletes this file, so
    /// that only the Raft log keeps a later incarnation from using it again.
    pub(crate) saved: Option<(u64, Vec<u8>)>,
    /// The node's process, or `None` while the node is down.
    pub(crate) process: Option<Process>,
}

/// A volume snapshot of a node's data folder.
pub(crate) struct FolderCopy {
    boot: u64,
    starts: Starts,
    disk: Disk,
    saved: Option<(u64, Vec<u8>)>,
}

impl NodeMachine {
    pub(crate) fn copy_folder(&mut self) {
        self.copy = Some(FolderCopy {
            boot: self.boot,
            starts: self.starts.clone(),
            disk: self.disk.copy(),
            saved: self.saved.clone(),
        });
    }

    /// Puts the copy of the data folder in its place, if there is one.
    pub(crate) fn restore_folder(&mut self) {
        if let Some(FolderCopy { boot, starts, disk, saved }) = self.copy.take() {
            (self.boot, self.starts, self.disk, self.saved) = (boot, starts, disk, saved);
        }
    }
}

/// Creates a node's process. Returns its handles and the future that its host must run.
pub(crate) fn node(
    machine: &NodeMachine,
    net: &Net,
    deciders: Deciders,
    (timings, chunk_bytes, persists): (Timings, usize, bool),
    (storage, shared): (Option<Storage>, &Store),
) -> (Process, impl Future<Output = ()> + Send + 'static) {
    let connector = net.connector(machine.host);
    let options = Options {
        cluster: CLUSTER,
        node: machine.id,
        birth: machine.birth,
        boot: machine.boot,
        address: machine.address.clone(),
        zone: machine.zone.clone(),
        proposer: machine.id.0 << 48 | machine.boot << 32 | now_ms(),
        deciders,
        timings,
    };
    let control = ControlProcess::new(options, Arc::clone(&connector)).with_starts(machine.starts.clone());
    let (handle, settings, own) = (control.handle(), (chunk_bytes, persists), Box::new(machine.rows.open()));
    let node = match storage {
        None => NodeProcess::new(handle, chunk_bytes, persists),
        Some(Storage::OwnDisks(_)) => NodeProcess::storing(handle, settings, own, None),
        Some(Storage::Shared(_)) => NodeProcess::storing(handle, settings, Box::new(shared.clone()), Some(own)),
    };
    assert!(machine.saved.iter().all(|(_, file)| node.load(file)), "a node cannot read its own file");
    let process = Process { control: control.handle(), node };
    let listener = net.listen(machine.host, &machine.address);
    let running = run_node(control, process.node.clone(), machine.id, listener, connector);
    (process, running)
}

async fn run_node(
    control: ControlProcess,
    node: NodeProcess,
    id: NodeId,
    listener: SimulatedListener,
    connector: Arc<dyn Connector>,
) {
    let cancel = CancellationToken::new();
    node.read_disks().await.expect("a node's store works when the node starts");
    let served = serve(listener, id, control.service(), node.service());
    tokio::join!(control.run(), node.run(connector, &cancel), served);
}

async fn serve(mut listener: SimulatedListener, id: NodeId, control: Arc<dyn Service>, data: Arc<dyn Service>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok(stream) => drop(connections.spawn(connection(stream, id, Arc::clone(&control), Arc::clone(&data)))),
                Err(_) => return,
            },
        }
    }
}

async fn connection(stream: BoxedStream, id: NodeId, control: Arc<dyn Service>, data: Arc<dyn Service>) {
    let welcome = |hello: &Hello| {
        let welcome = Welcome { cluster: CLUSTER, node: Some(id) };
        welcome.check(hello).map(|()| welcome)
    };
    let Ok((stream, hello)) = accept_hello(stream, welcome, Deadline::after(HELLO_MAX)).await else { return };
    let service = match hello.channel {
        Channel::Data => data,
        Channel::Control => control,
    };
    // The error is ignored, because the peer notices the closed connection.
    drop(serve_connection(stream, hello, service, ServeLimits::default(), CancellationToken::new()).await);
}

/// A router's host, and the handle through which clients call it.
pub(crate) struct RouterMachine {
    pub(crate) host: HostId,
    pub(crate) client: Arc<Client>,
}

/// Creates a router. Returns its handle and the future that its host must run. `seeds` are node addresses.
pub(crate) fn router(
    host: HostId,
    (number, zone): (u64, &str),
    net: &Net,
    seeds: Vec<String>,
) -> (RouterMachine, impl Future<Output = ()> + Send + 'static) {
    let client = Arc::new(Client::in_zone(RouterId(number), net.connector(host), zone));
    let following = Arc::clone(&client);
    let running = async move { following.watch(seeds, CancellationToken::new()).await };
    (RouterMachine { host, client }, running)
}
