//! A node's control plane for simulations. It provides a real [`Handle`], and runs on the caller's runtime over any
//! network.
//!
//! The lease client, the forwarding of proposals, the `NodeStart` proposal and the control service are the production
//! code. The cluster state is decided either by the nodes themselves with Raft ([`Member`]), or by an *authority*: one
//! simulated leader on the network, which can misbehave in ways that Raft rarely does.
//!
//! Reading order: this file → `member` → `disk` → `crash_point`.

mod crash_point;
mod disk;
mod member;

use std::{collections::BTreeSet, future::Future, sync::Arc, time::Duration};

pub use crash_point::{CrashPoint, Moment, StoreWrite};
pub use disk::Disk;
pub use member::Member;

use ringhold_model::{
    ClusterId, NodeId,
    cluster::{Addresses, Starts},
    wire::{self, Channel, Fault, KnownNode, LeasesReply, Method, NodeStatus, WatchReply, WatchRequest},
};
use ringhold_rpc::{Call, Callers, CallersOptions, Connector, Deadline, Handled, Service, tls::Role};
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

use crate::{
    handle::Handle,
    leasing::{Inbox, Leasing, client},
    options::{Compaction, Formation, Founding, Timings},
    propose,
    service::Control,
    shared::{Me, Parts, ProposeCall, PublishedStatus, Settings, Shared},
    start,
};

/// The time for which the authority may hold one state poll open.
const POLL_WAIT: Duration = Duration::from_millis(500);
/// The time beyond [`POLL_WAIT`] after which a state poll times out.
const POLL_SLACK: Duration = Duration::from_millis(300);
/// The term that is recorded for the authority. It stays the same even if the simulation changes leaders.
const TERM: u64 = 1;
/// The pause after a failed state poll.
const POLL_PAUSE: Duration = Duration::from_millis(50);

/// The options of one incarnation of a simulated node.
#[derive(Clone, Debug)]
pub struct Options {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// The node's id.
    pub node: NodeId,
    /// The id of the node's data folder.
    pub birth: u64,
    /// The number of times that the node has started.
    pub boot: u64,
    /// The address at which other nodes reach this node.
    pub address: String,
    /// The node's failure domain.
    pub zone: String,
    /// The proposer id in this incarnation's request ids. It must be nonzero, and unique among all incarnations.
    pub proposer: u64,
    /// The source of the cluster state and of leases.
    pub deciders: Deciders,
    /// The intervals and timeouts of leases and elections.
    pub timings: Timings,
}

/// The source of the cluster state and of leases in a simulation.
#[derive(Clone, Debug)]
pub enum Deciders {
    /// A single simulated leader with this id and address decides.
    Authority(NodeId, String),
    /// The nodes decide with Raft, and this node takes part.
    Members(Member),
}

/// The control plane of one incarnation of a simulated node.
pub struct Simulated {
    shared: Arc<Shared>,
    proposals: mpsc::Receiver<ProposeCall>,
    leases: Inbox,
    deciders: Deciders,
}

impl Simulated {
    /// Creates the control plane. Its start is proposed to the cluster only when [`run`](Self::run) is polled.
    pub fn new(options: Options, connector: Arc<dyn Connector>) -> Self {
        let (consents, _) = mpsc::channel(1);
        let (proposed, proposals) = mpsc::channel(256);
        let (leasing, leases) = Leasing::new();
        let identity = CallersOptions { cluster: options.cluster, from: Some(options.node) };
        let addresses = Addresses { rpc: options.address, health: String::new() };
        let (formation, founding) = match &options.deciders {
            Deciders::Authority(..) => (Formation::Alone, Founding::default()),
            Deciders::Members(Member { founders, founding, .. }) => {
                let seeds = founders.iter().map(|seed| seed.addresses.rpc.clone());
                (Formation::Seeds(seeds.collect()), founding.clone())
            }
        };
        let compaction = match &options.deciders {
            Deciders::Members(Member { compaction: Some(compaction), .. }) => *compaction,
            _ => Compaction::default(),
        };
        let shared = Shared::new(Parts {
            settings: Settings {
                value_keys: Vec::new(),
                cache: Default::default(),
                zone: options.zone,
                weight: 100,
                formation,
                founding,
                timings: options.timings,
                compaction,
                has_data_plane: true,
                has_raft: matches!(options.deciders, Deciders::Members(_)),
            },
            addresses,
            peers: Callers::new(identity, Arc::clone(&connector)),
            anonymous_peers: Callers::new(CallersOptions::default(), connector),
            consents,
            proposals: proposed,
            leasing,
            proposer: options.proposer,
        });
        let mut starts = Starts::default();
        starts.push(options.boot, options.proposer);
        shared.set_me(Me {
            starts,
            cluster: options.cluster,
            node: Some(options.node),
            birth: options.birth,
            boot: options.boot,
            registered: true,
            ..Me::default()
        });
        match &options.deciders {
            // Record the authority as the leader, so that proposals are forwarded to it.
            Deciders::Authority(authority, address) => {
                shared.learn([known(*authority, address.clone())]);
                shared.election.record_leader_message(TERM, *authority);
            }
            Deciders::Members(Member { founders, disk, .. }) => {
                disk.begin();
                shared.learn(founders.iter().map(|seed| known(seed.id, seed.addresses.rpc.clone())));
            }
        }
        Self { shared: Arc::new(shared), proposals, leases, deciders: options.deciders }
    }

    /// Sets the tokens in the node's data folder. By default, it has only the token of this start.
    #[must_use]
    pub fn with_starts(self, starts: Starts) -> Self {
        self.shared.set_me(Me { starts, ..Me::clone(&self.shared.me()) });
        self
    }

    /// Returns the handle for the data plane.
    pub fn handle(&self) -> Handle {
        Handle::new(Arc::clone(&self.shared))
    }

    /// Returns the RPC service of the control channel.
    pub fn service(&self) -> Arc<dyn Service> {
        let control = Control { shared: Arc::clone(&self.shared), caller: Role::Node };
        match &self.deciders {
            Deciders::Authority(authority, _) => Arc::new(SimulatedControl { control, authority: *authority }),
            Deciders::Members(_) => Arc::new(control),
        }
    }

    /// Runs the control plane's tasks for as long as this future is polled.
    pub async fn run(self) {
        let Self { shared, proposals, leases, deciders } = self;
        let mut tasks = JoinSet::new();
        tasks.spawn(propose::serve_handles(Arc::clone(&shared), proposals));
        tasks.spawn(client::run(Arc::clone(&shared)));
        match deciders {
            Deciders::Authority(authority, _) => tasks.spawn(follow(Arc::clone(&shared), authority)),
            Deciders::Members(member) => tasks.spawn(member::run(Arc::clone(&shared), member, leases)),
        };
        start::announce_start(shared).await;
        while tasks.join_next().await.is_some() {}
    }
}

/// Returns an initial address book entry. Its boot count is 0, so the node's own announcement replaces it.
fn known(node: NodeId, rpc: String) -> KnownNode {
    KnownNode { node, boot: 0, addresses: Addresses { rpc, health: String::new() } }
}

/// A node's control service that forwards `Leases` requests to the authority, so that the node appears to be the
/// leader.
struct SimulatedControl {
    control: Control,
    authority: NodeId,
}

impl Service for SimulatedControl {
    fn call(&self, call: Call<'_>) -> Handled {
        if call.method != Method::Leases {
            return self.control.call(call);
        }
        let (shared, authority, deadline) = (Arc::clone(&self.control.shared), self.authority, call.deadline);
        Handled::later(async move {
            let leases: LeasesReply =
                ask(&shared, authority, Method::Leases, &(), deadline).await.ok_or(Fault::NoLeader)?;
            wire::encode(&leases).map_err(|_| Fault::Malformed)
        })
    }
}

fn ask<'a, Req: serde::Serialize, Rep: serde::de::DeserializeOwned>(
    shared: &'a Shared,
    authority: NodeId,
    method: Method,
    request: &'a Req,
    deadline: Deadline,
) -> impl Future<Output = Option<Rep>> + use<'a, Req, Rep> {
    let address = shared.book.rpc_address(authority).unwrap_or_default();
    let caller = shared.peers.to(&address, Channel::Control, Some(authority));
    async move { caller.call_typed::<_, Rep>(method, request, deadline).await.ok() }
}

/// Polls the authority for newer states, and publishes them. The node reports no leader while the authority is
/// unreachable.
async fn follow(shared: Arc<Shared>, authority: NodeId) {
    loop {
        let request = WatchRequest { since: shared.view.state().applied, timeout_ms: POLL_WAIT.as_millis() as u32 };
        let deadline = Deadline::after(POLL_WAIT + POLL_SLACK);
        let reply: Option<WatchReply> = ask(&shared, authority, Method::Watch, &request, deadline).await;
        let is_heard = reply.is_some();
        if is_heard {
            shared.election.record_leader_message(TERM, authority);
        }
        if let Some(state) = reply.and_then(|reply| reply.state).filter(|state| state.applied > request.since) {
            shared.view.publish_own(&Arc::new(*state));
        }
        let me = shared.me().node;
        let leader = me.filter(|_| is_heard);
        let status = NodeStatus { node: me, leader, applied: shared.view.state().applied, ..NodeStatus::default() };
        shared.set_published_status(PublishedStatus { status, has_leader: is_heard, at: std::time::Instant::now() });
        if !is_heard {
            sleep(POLL_PAUSE).await;
        }
    }
}

/// Returns the voter sets of a cluster in which the authority is the only voter.
pub fn voters(authority: NodeId) -> Vec<BTreeSet<NodeId>> {
    vec![BTreeSet::from([authority])]
}
