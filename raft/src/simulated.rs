//! A node's side of the control plane for simulations: the state, the lease and the proposals of a real [`Handle`], on the runtime that
//! polls it, over any network.
//!
//! Real: the holder's side of leases, the forwarding of proposals, the announcement of the start, and the service that routers
//! speak to. Who decides is either the nodes themselves, by Raft ([`Member`]), or one authority of the simulation's somewhere on the
//! network, which can misbehave in ways that Raft seldom does.

mod crash_point;
mod disk;
mod member;

use std::{collections::BTreeSet, future::Future, sync::Arc, time::Duration};

pub use crash_point::{CrashPoint, Moment, StoreWrite};
pub use disk::Disk;
pub use member::Member;

use ringhold_model::{
    ClusterId, NodeId,
    cluster::Addresses,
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
    shared::{Me, Parts, ProposeCall, Seen, Settings, Shared},
    start,
};

/// Longest wait of one poll for a newer state.
const POLL_WAIT: Duration = Duration::from_millis(500);
/// What is added to that before the authority counts as silent.
const POLL_SLACK: Duration = Duration::from_millis(300);
/// The authority leads in this term, whoever it stands for.
const TERM: u64 = 1;
/// After a poll that failed.
const POLL_PAUSE: Duration = Duration::from_millis(50);

/// One process of a node.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster, formed already.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// Of its data folder.
    pub birth: u64,
    /// How often it has started.
    pub boot: u64,
    /// Where others reach it.
    pub address: String,
    /// Its failure domain.
    pub zone: String,
    /// Names its proposals; not zero, and another in every process.
    pub proposer: u64,
    /// Who decides.
    pub deciders: Deciders,
    /// Of leases.
    pub timings: Timings,
}

/// Who decides.
#[derive(Clone, Debug)]
pub enum Deciders {
    /// This one, at this address.
    Authority(NodeId, String),
    /// The nodes, of which this is one.
    Members(Member),
}

/// See the module.
pub struct Simulated {
    shared: Arc<Shared>,
    proposals: mpsc::Receiver<ProposeCall>,
    leases: Inbox,
    deciders: Deciders,
}

impl Simulated {
    /// A process that has not announced itself yet.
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
                zone: options.zone,
                weight: 100,
                formation,
                founding,
                timings: options.timings,
                compaction,
                has_data_plane: true,
            },
            addresses,
            peers: Callers::new(identity, Arc::clone(&connector)),
            strangers: Callers::new(CallersOptions::default(), connector),
            consents,
            proposals: proposed,
            leasing,
            proposer: options.proposer,
        });
        shared.set_me(Me {
            cluster: options.cluster,
            node: Some(options.node),
            birth: options.birth,
            boot: options.boot,
            registered: true,
            ..Me::default()
        });
        match &options.deciders {
            // The only one that proposals can be brought to.
            Deciders::Authority(authority, address) => {
                shared.learn([known(*authority, address.clone())]);
                shared.election.heard(TERM, *authority);
            }
            Deciders::Members(Member { founders, disk, .. }) => {
                disk.begin();
                shared.learn(founders.iter().map(|seed| known(seed.id, seed.addresses.rpc.clone())));
            }
        }
        Self { shared: Arc::new(shared), proposals, leases, deciders: options.deciders }
    }

    /// What the data plane holds.
    pub fn handle(&self) -> Handle {
        Handle::new(Arc::clone(&self.shared))
    }

    /// The service of the control channel.
    pub fn service(&self) -> Arc<dyn Service> {
        let control = Control { shared: Arc::clone(&self.shared), caller: Role::Node };
        match &self.deciders {
            Deciders::Authority(authority, _) => Arc::new(SimulatedControl { control, authority: *authority }),
            Deciders::Members(_) => Arc::new(control),
        }
    }

    /// Takes part for as long as it is polled.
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

/// Until it tells of itself.
fn known(node: NodeId, rpc: String) -> KnownNode {
    KnownNode { node, boot: 0, addresses: Addresses { rpc, health: String::new() } }
}

/// A node's control service; who holds a lease it asks the authority, as if that were this node.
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

/// Brings each newer state. While the authority is out of reach no leader is known.
async fn follow(shared: Arc<Shared>, authority: NodeId) {
    loop {
        let request = WatchRequest { since: shared.view.state().applied, timeout_ms: POLL_WAIT.as_millis() as u32 };
        let deadline = Deadline::after(POLL_WAIT + POLL_SLACK);
        let reply: Option<WatchReply> = ask(&shared, authority, Method::Watch, &request, deadline).await;
        let is_heard = reply.is_some();
        if is_heard {
            shared.election.heard(TERM, authority);
        }
        if let Some(state) = reply.and_then(|reply| reply.state).filter(|state| state.applied > request.since) {
            shared.view.publish(Arc::new(*state));
        }
        let me = shared.me().node;
        let leader = me.filter(|_| is_heard);
        let status = NodeStatus { node: me, leader, applied: shared.view.state().applied, ..NodeStatus::default() };
        shared.set_seen(Seen { status, has_leader: is_heard, at: std::time::Instant::now() });
        if !is_heard {
            sleep(POLL_PAUSE).await;
        }
    }
}

/// Voters of a cluster whose leader is this authority alone.
pub fn voters(authority: NodeId) -> Vec<BTreeSet<NodeId>> {
    vec![BTreeSet::from([authority])]
}
