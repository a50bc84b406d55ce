//! Builds and runs a node's control plane: `Options` → `build` → `run`.

use std::{
    net::{SocketAddr, TcpListener},
    sync::Arc,
    thread::{self, JoinHandle},
};

use ringhold_model::cluster::Addresses;
use ringhold_rpc::{
    Callers, CallersOptions,
    tls::{Tls, connector},
};
use tokio::{sync::mpsc, task::JoinSet};

use crate::{
    announce,
    bootstrap::{ConsentCall, sorted},
    borrow, cache_settings, clock_check, disk_reports, election,
    error::{BuildError, RunError},
    folder::Folder,
    handle::Handle,
    identity::Identity,
    idle, leader,
    leasing::{self, Leasing},
    level_floor,
    lifecycle::Lifecycle,
    listen::{self, Sink},
    options::{Formation, Listen, Options},
    probing, propose, rejoin,
    shared::{Parts, ProposeCall, PublishedStatus, Settings, Shared},
    start, status,
    store::StoreError,
    token_renewal,
};

/// The capacity of the queue of consent requests. Seeds send them only while a cluster is being formed.
const CONSENTS_MAX: usize = 16;
/// The capacity of the queue of proposals from handles to the control thread.
const PROPOSALS_MAX: usize = 1024;

/// A node's control plane that has bound its port and opened its data folder, but is not running yet.
pub struct Node {
    listener: TcpListener,
    shared: Arc<Shared>,
    lifecycle: Lifecycle,
    consents: mpsc::Receiver<ConsentCall>,
    proposals: mpsc::Receiver<ProposeCall>,
    leases: leasing::Inbox,
    sink: Sink,
    tls: Option<Arc<Tls>>,
}

impl Node {
    /// Binds the port, locks the data folder, increments the boot count and opens the log. Blocking.
    pub fn build(options: Options) -> Result<Self, BuildError> {
        let (listener, bound) = bind(options.listen)?;
        let rpc = advertised(options.advertise, bound)?;
        let folder = Folder::open(&options.folder)?;
        let identity = Identity::begin(&folder, options.store, rand::random())?;
        let note = rejoin::Note::read(&folder, &identity)?;
        let formation =
            note.as_ref().map_or_else(|| options.formation.clone(), |note| note.formation(options.formation.clone()));
        let (consents, consents_taken) = mpsc::channel(CONSENTS_MAX);
        let (proposals, proposals_taken) = mpsc::channel(PROPOSALS_MAX);
        let (leasing, leases) = Leasing::new();
        let connector = connector(options.tls.clone());
        let shared = Arc::new(Shared::new(Parts {
            settings: Settings {
                zone: options.zone,
                weight: options.weight,
                value_keys: options.value_keys,
                cache: options.cache_settings,
                formation: formation.clone(),
                founding: options.founding,
                timings: options.timings,
                compaction: options.compaction,
                has_data_plane: options.data_sink.is_some(),
                has_raft: true,
            },
            addresses: Addresses { rpc, health: options.health },
            peers: Callers::new(CallersOptions::default(), Arc::clone(&connector)),
            anonymous_peers: Callers::new(CallersOptions::default(), connector),
            consents,
            proposals,
            leasing,
            proposer: rand::random(),
        }));
        let on_fatal = options.on_fatal;
        let on_fatal = Arc::new(move |error: &StoreError| on_fatal(&error.to_string()));
        let mut lifecycle = Lifecycle::open(Arc::clone(&shared), folder, identity, options.store, on_fatal)?;
        lifecycle.only_cluster = note.map(|note| note.cluster);
        if !lifecycle.is_member()? {
            check_formation(&formation, &shared.addresses.rpc)?;
        }
        Ok(Self {
            listener,
            shared,
            lifecycle,
            consents: consents_taken,
            proposals: proposals_taken,
            leases,
            sink: options.data_sink,
            tls: options.tls,
        })
    }

    /// Returns a handle through which the rest of the process uses the control plane.
    pub fn handle(&self) -> Handle {
        Handle::new(Arc::clone(&self.shared))
    }

    /// Tells the other nodes this node's address for as long as it is polled. Use it during slow work before
    /// [`Self::run`].
    pub async fn announce<T>(&self) -> T {
        announce::announce_early(&self.shared, Callers::new(CallersOptions::default(), connector(self.tls.clone())))
            .await
    }

    /// Runs until [`Handle::shutdown`] or a failure. Run it on a dedicated `current_thread` runtime, so that neither
    /// client load nor other slow work delays heartbeats.
    pub async fn run(self) -> Result<(), RunError> {
        let shared = self.shared;
        let cancel = shared.cancel.clone();
        let mut tasks = JoinSet::new();
        tasks.spawn(propose::serve_handles(Arc::clone(&shared), self.proposals));
        tasks.spawn(status::run(Arc::clone(&shared)));
        tasks.spawn(idle::run(Arc::clone(&shared)));
        tasks.spawn(announce::keep_announcing(Arc::clone(&shared)));
        tasks.spawn(borrow::run(Arc::clone(&shared)));
        tasks.spawn(clock_check::run(Arc::clone(&shared)));
        tasks.spawn(disk_reports::run(Arc::clone(&shared)));
        tasks.spawn(probing::run(Arc::clone(&shared)));
        tasks.spawn(election::campaign::run(Arc::clone(&shared)));
        tasks.spawn(election::tenure::run(Arc::clone(&shared)));
        tasks.spawn(level_floor::run(Arc::clone(&shared)));
        tasks.spawn(leader::keep_members(Arc::clone(&shared)));
        tasks.spawn(leader::do_duties(Arc::clone(&shared)));
        tasks.spawn(leader::do_urgent(Arc::clone(&shared)));
        tasks.spawn(leasing::server::run(Arc::clone(&shared), self.leases));
        tasks.spawn(leasing::client::run(Arc::clone(&shared)));
        tasks.spawn(cache_settings::keep_reported(Arc::clone(&shared)));
        tasks.spawn(token_renewal::record_missing_token(Arc::clone(&shared)));
        let mut started = JoinSet::new();
        started.spawn(start::announce_start(Arc::clone(&shared)));
        let mut serving = JoinSet::new();
        serving.spawn(listen::serve(self.listener, Arc::clone(&shared), self.sink, self.tls));
        let mut lifecycle = Box::pin(self.lifecycle.run(self.consents));
        let ended = loop {
            tokio::select! {
                ended = &mut lifecycle => break ended,
                Some(refused) = started.join_next() => if let Ok(Some(node)) = refused {
                    cancel.cancel();
                    break lifecycle.await.and(Err(RunError::Removed(node)));
                },
                node = rejoin::removal(&shared) => {
                    cancel.cancel();
                    break lifecycle.await.and(Err(RunError::Removed(node)));
                }
                Some(served) = serving.join_next() => if !cancel.is_cancelled() {
                    cancel.cancel();
                    let why = served.map_or_else(|error| error.to_string(), |served| format!("{served:?}"));
                    tracing::error!(why, "the listener on the internal port failed, so this node stops");
                },
            }
        };
        cancel.cancel();
        while serving.join_next().await.is_some() {}
        while tasks.join_next().await.is_some() {}
        // A `Handle` can outlive the node. Reset the shared state, so that it reports neither a leader nor a lease from
        // now on.
        shared.set_published_status(PublishedStatus::default());
        shared.leasing.lease.set_until(0);
        shared.peers.close().await;
        shared.anonymous_peers.close().await;
        ended
    }

    /// Runs the node on a new thread with its own runtime.
    pub fn spawn_thread(self) -> Result<NodeThread, RunError> {
        let handle = self.handle();
        let cancel = self.shared.cancel.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(RunError::Thread)?;
        let thread = thread::Builder::new()
            .name("raft".to_owned())
            .spawn(move || {
                // The guard wakes the callers of `Handle::ending` even if this thread panics.
                let _ended = cancel.drop_guard();
                runtime.block_on(self.run())
            })
            .map_err(RunError::Thread)?;
        Ok(NodeThread { handle, thread: Some(thread) })
    }
}

/// A running node and its thread. Dropping it stops the node and joins the thread.
pub struct NodeThread {
    handle: Handle,
    thread: Option<JoinHandle<Result<(), RunError>>>,
}

impl NodeThread {
    /// Returns the node's handle.
    pub const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Returns whether the node's thread has ended, on request or because of a failure.
    pub fn is_finished(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Stops the node, joins its thread, and returns the result of the run. Blocking.
    pub fn stop(mut self) -> Result<(), RunError> {
        self.handle.shutdown();
        self.join()
    }

    /// Joins the node's thread without asking the node to stop. Blocking.
    pub fn wait(mut self) -> Result<(), RunError> {
        self.join()
    }

    fn join(&mut self) -> Result<(), RunError> {
        self.thread.take().map_or(Ok(()), |thread| thread.join().unwrap_or(Err(RunError::Panicked)))
    }
}

impl Drop for NodeThread {
    fn drop(&mut self) {
        self.handle.shutdown();
        if let Err(error) = self.join() {
            tracing::error!(%error, "the control plane ended with an error");
        }
    }
}

/// Returns the address to advertise to other nodes: the configured one, or else the bound one. A bound wildcard address
/// such as `0.0.0.0` is rejected, because peers cannot connect to it.
fn advertised(given: Option<String>, bound: SocketAddr) -> Result<String, BuildError> {
    match given {
        Some(address) => Ok(address),
        None if bound.ip().is_unspecified() => Err(BuildError::Settings(format!(
            "the node listens on {bound}, which other nodes cannot connect to; set its address with --advertise"
        ))),
        None => Ok(bound.to_string()),
    }
}

fn bind(listen: Listen) -> Result<(TcpListener, SocketAddr), BuildError> {
    let (listener, address) = match listen {
        Listen::Bound(listener) => (Ok(listener), "the socket given".to_owned()),
        Listen::At(address) => (TcpListener::bind(&address), address),
    };
    let failed = |source| BuildError::Listen { address: address.clone(), source };
    let listener = listener.map_err(failed)?;
    listener.set_nonblocking(true).map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}

/// Checks the settings of a node that is in no cluster yet: a seed list must include the node itself, and a join list
/// must not be empty.
fn check_formation(formation: &Formation, me: &str) -> Result<(), BuildError> {
    match formation {
        Formation::Seeds(seeds) if !seeds.iter().any(|seed| seed == me) => Err(BuildError::Settings(format!(
            "the list of seeds {:?} does not name this node's own address {me}; correct the list or the advertised \
             address, or use --join to enter a running cluster",
            sorted(seeds)
        ))),
        Formation::Join(addresses) if addresses.is_empty() => {
            Err(BuildError::Settings("there is no address to join".to_owned()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringhold_model::NodeId;

    use super::*;
    use crate::{ProposeError, folder_check};

    #[tokio::test]
    async fn a_restart_proposes_nothing_before_raft_knows_the_voters() {
        let folder = tempfile::tempdir().unwrap();
        let build = || Node::build(Options::new(folder.path(), Listen::At("127.0.0.1:0".into()))).unwrap();
        drop(build());
        let shared = build().shared;

        assert_eq!(folder_check::run(&shared, NodeId(1), Duration::ZERO).await, Err(ProposeError::NoLeader));

        let next = shared.name(ringhold_model::cluster::Command::CancelMoves);
        assert_eq!(next.request.n, 1, "no request id was used");
    }
}
