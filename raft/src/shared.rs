//! The state that a node's control tasks and its handles share.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use ringhold_model::{
    ClusterId, Incarnation, NodeId, RangeId,
    cluster::{
        Addresses, CacheSettings, ClusterState, Command, Proposal, Reply, RequestId, SavedRanges, Starts, ValueKey,
    },
    fail_point::FailPoint,
    wire::{self, Channel, KnownNode, NodeStatus},
};
use ringhold_rpc::{Caller, Callers, Deadline, Pace, Probes};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::{
    agreed_time::AgreedTime,
    book::Book,
    bootstrap::ConsentCall,
    closing::Closings,
    diagnosis::Diagnosis,
    disk_reports::DiskReports,
    election::Election,
    folder_check::FolderCheck,
    handle::ProposeError,
    idle,
    leasing::{Leasing, now_ms},
    old_releases::OldReleases,
    options::{Compaction, Formation, Founding, Timings},
    presence::Returns,
    propose::Appended,
    router_board::RouterBoard,
    store::{Durability, ENTRY_BYTES_MAX},
    token_renewal::TokenRenewals,
    types::{LogId, Raft},
    view::View,
};

/// The bytes that a log entry may need besides its command: the envelope, the log id and the request id.
const ENTRY_OVERHEAD: usize = 128;
/// If the published status is this old, the control thread is considered stuck, and the node is no longer ready.
const STATUS_AGE_MAX: Duration = Duration::from_secs(2);
/// The longest fsync that timeouts allow for. A disk that takes longer counts as stalled.
pub(crate) const SYNC_ALLOWANCE_MAX: Duration = Duration::from_secs(1);

/// The settings that do not change while the node runs.
#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) zone: String,
    pub(crate) weight: u32,
    pub(crate) value_keys: Vec<ValueKey>,
    pub(crate) cache: CacheSettings,
    pub(crate) formation: Formation,
    pub(crate) founding: Founding,
    pub(crate) timings: Timings,
    pub(crate) compaction: Compaction,
    /// Whether a data plane reports its applied index. If not, `Barrier` requests and lease renewals use the state
    /// machine's index.
    pub(crate) has_data_plane: bool,
    /// Whether the node takes part in Raft. Only one that follows a simulated authority does not.
    pub(crate) has_raft: bool,
}

/// This node's current identity and Raft instance. Only the lifecycle task writes it.
#[derive(Clone, Default)]
pub(crate) struct Me {
    pub(crate) cluster: ClusterId,
    pub(crate) node: Option<NodeId>,
    pub(crate) birth: u64,
    pub(crate) boot: u64,
    /// The tokens of the latest starts on the data folder, including this one.
    pub(crate) starts: Starts,
    /// Whether the node was known to be a member when this was published. A founding voter becomes one with its first
    /// log entry.
    pub(crate) registered: bool,
    /// The running Raft instance. It is `None` until the node has an id, and after Raft has stopped.
    pub(crate) raft: Option<Raft>,
    /// The number of times that this process has started Raft.
    pub(crate) raft_run: u64,
    /// The vote floor: this node supports no candidate whose log ends before this entry. It is set only if the node's
    /// own log was rewound at a start.
    pub(crate) vote_floor: Option<LogId>,
    /// Tracks which entries of the Raft log are on disk.
    pub(crate) durability: Durability,
}

/// This node's Raft status as of the instant `at`. The status task writes it.
#[derive(Clone)]
pub(crate) struct PublishedStatus {
    pub(crate) status: NodeStatus,
    /// Whether a leader has been heard recently or, if this node is the leader, a majority has responded recently.
    pub(crate) has_leader: bool,
    pub(crate) at: Instant,
}

impl Default for PublishedStatus {
    fn default() -> Self {
        Self { status: NodeStatus::default(), has_leader: false, at: Instant::now() }
    }
}

/// A proposal in the queue from a handle to the control thread.
pub(crate) struct ProposeCall {
    pub(crate) proposal: Proposal,
    pub(crate) deadline: Deadline,
    pub(crate) done: oneshot::Sender<Result<(u64, Reply), ProposeError>>,
}

/// Checks that the data plane can restore these ranges from its rows.
pub(crate) type RestoreCheck = Box<dyn Fn(&ClusterState, &BTreeSet<RangeId>) -> Result<(), String> + Send + Sync>;

pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) addresses: Addresses,
    pub(crate) view: Arc<View>,
    pub(crate) book: Book,
    /// Connections whose handshake names this node's cluster and id. They carry the calls between members.
    pub(crate) peers: Callers,
    /// Anonymous connections, for announcements and for forming or joining a cluster.
    pub(crate) anonymous_peers: Callers,
    pub(crate) cancel: CancellationToken,
    /// The timer of all periodic loops. It slows down while the cluster is [idle].
    pub(crate) pace: Pace,
    pub(crate) consents: mpsc::Sender<ConsentCall>,
    pub(crate) election: Election,
    pub(crate) leasing: Leasing,
    pub(crate) appended: Appended,
    pub(crate) closings: Closings,
    pub(crate) diagnosis: Diagnosis,
    pub(crate) folder_check: FolderCheck,
    pub(crate) token_renewals: TokenRenewals,
    pub(crate) old_releases: OldReleases,
    /// Whether the cluster has rejected this node's start because it was removed, and no longer needs its vote.
    pub(crate) is_removal_confirmed: AtomicBool,
    /// The memberships that the data plane has loaded from its file, if any.
    pub(crate) saved: OnceLock<SavedRanges>,
    /// Set if the data plane has found rows on its disks.
    pub(crate) restore_check: OnceLock<RestoreCheck>,
    /// Whether this node's disks have lost or damaged rows while it was down. It is set before the node runs.
    pub(crate) doubts_rows: AtomicBool,
    /// Whether a whole store has vanished or gone back in time, so that none of its rows can be restored.
    pub(crate) has_outdated_store: AtomicBool,
    /// The error of `restore_check` with which the node has ended.
    pub(crate) restore_failure: OnceLock<String>,
    /// The reason why this member delays its start. Only the start task writes it.
    pub(crate) start_obstacle: Mutex<Option<String>>,
    /// The Unix time at which this node was told to stop. Its handover may begin later.
    pub(crate) stop_signal_ms: OnceLock<u64>,
    pub(crate) returns: Returns,
    /// The state of this node's disk, which the data plane sets, and of the others' while this node is the leader.
    pub(crate) disks: DiskReports,
    pub(crate) probes: Probes,
    pub(crate) routers: Mutex<RouterBoard>,
    pub(crate) agreed_time: Arc<AgreedTime>,
    /// The finding of the last comparison of clocks, if an operator must act.
    pub(crate) clock_warning: Mutex<Option<String>>,
    /// The time at which the process began, on the lease clock.
    pub(crate) began_ms: u64,
    me: ArcSwap<Me>,
    published: ArcSwap<PublishedStatus>,
    data_plane_index: watch::Sender<u64>,
    proposals: mpsc::Sender<ProposeCall>,
    proposer: u64,
    proposed: AtomicU64,
}

/// The arguments of [`Shared::new`].
pub(crate) struct Parts {
    pub(crate) settings: Settings,
    pub(crate) addresses: Addresses,
    pub(crate) peers: Callers,
    pub(crate) anonymous_peers: Callers,
    pub(crate) consents: mpsc::Sender<ConsentCall>,
    pub(crate) proposals: mpsc::Sender<ProposeCall>,
    pub(crate) leasing: Leasing,
    pub(crate) proposer: u64,
}

impl Shared {
    pub(crate) fn new(parts: Parts) -> Self {
        Self {
            pace: idle::pace(),
            settings: parts.settings,
            addresses: parts.addresses,
            view: Arc::default(),
            book: Book::default(),
            peers: parts.peers,
            anonymous_peers: parts.anonymous_peers,
            cancel: CancellationToken::new(),
            consents: parts.consents,
            election: Election::new(),
            leasing: parts.leasing,
            appended: Appended::default(),
            closings: Closings::default(),
            diagnosis: Diagnosis::default(),
            folder_check: FolderCheck::default(),
            token_renewals: TokenRenewals::default(),
            old_releases: OldReleases::default(),
            is_removal_confirmed: AtomicBool::new(false),
            saved: OnceLock::new(),
            restore_check: OnceLock::new(),
            doubts_rows: AtomicBool::new(false),
            has_outdated_store: AtomicBool::new(false),
            restore_failure: OnceLock::new(),
            start_obstacle: Mutex::default(),
            stop_signal_ms: OnceLock::new(),
            returns: Returns::default(),
            disks: DiskReports::default(),
            probes: Probes::default(),
            routers: Mutex::default(),
            agreed_time: Arc::default(),
            clock_warning: Mutex::default(),
            began_ms: now_ms(),
            me: ArcSwap::default(),
            published: ArcSwap::default(),
            data_plane_index: watch::Sender::new(0),
            proposals: parts.proposals,
            proposer: parts.proposer,
            proposed: AtomicU64::new(0),
        }
    }

    pub(crate) fn me(&self) -> Arc<Me> {
        self.me.load_full()
    }

    pub(crate) fn set_me(&self, me: Me) {
        self.me.store(Arc::new(me));
    }

    pub(crate) fn raft(&self) -> Option<Raft> {
        self.me.load().raft.clone()
    }

    /// Returns the address of a node's internal port. It falls back on the cluster state for a removed node, which the
    /// address book drops but which may still vote or lead for a moment.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        self.book.rpc_address(node).or_else(|| Some(self.view.state().nodes.get(&node)?.addresses.rpc.clone()))
    }

    /// Returns the control channel to a node, if its address is known.
    pub(crate) fn control_channel(&self, node: NodeId) -> Option<Caller> {
        Some(self.peers.to(&self.book.rpc_address(node)?, Channel::Control, Some(node)))
    }

    /// Returns the time to allow for one fsync on any node. A node knows only its own disk, and assumes that the others
    /// are alike.
    pub(crate) fn sync_allowance(&self) -> Duration {
        self.me.load().durability.sync_time().min(SYNC_ALLOWANCE_MAX)
    }

    pub(crate) fn published_status(&self) -> Arc<PublishedStatus> {
        self.published.load_full()
    }

    pub(crate) fn set_published_status(&self, published: PublishedStatus) {
        self.published.store(Arc::new(published));
    }

    /// Returns whether this node is a member of a cluster. A member never changes to another cluster.
    pub(crate) fn is_member(&self) -> bool {
        let me = self.me.load();
        let has_log = || me.raft.as_ref().is_some_and(|raft| raft.metrics().borrow().last_log_index.is_some());
        me.node.is_some() && (me.registered || has_log())
    }

    /// Returns the reason why this node is in no cluster yet, if there is one.
    pub(crate) fn join_obstacle(&self) -> Option<String> {
        self.diagnosis.obstacle.lock().clone().filter(|_| !self.is_member())
    }

    /// Updates the address book, and closes the connections to addresses that no node uses any more.
    pub(crate) fn learn(&self, news: impl IntoIterator<Item = KnownNode>) {
        self.disconnect(self.book.merge(news));
    }

    /// Like [`Self::learn`], with the addresses in the cluster state.
    pub(crate) fn learn_from(&self, state: &ClusterState) {
        self.disconnect(self.book.merge_state(state));
    }

    fn disconnect(&self, addresses: Vec<String>) {
        for address in addresses {
            self.peers.forget(&address);
            self.anonymous_peers.forget(&address);
        }
    }

    /// Returns this node's own address book entry, or `None` until it has an id.
    pub(crate) fn own_address_entry(&self) -> Option<KnownNode> {
        let me = self.me.load();
        me.node.map(|node| KnownNode { node, boot: me.boot, addresses: self.addresses.clone() })
    }

    pub(crate) fn incarnation(&self) -> Option<Incarnation> {
        let me = self.me.load();
        let state = self.view.state();
        let node = state.nodes.get(&me.node?)?;
        // An outdated copy of the data folder can reach the boot count of a start that is already in the state.
        let is_this_run =
            (node.boot == me.boot && self.folder_check.has_passed()) || FailPoint::KeepFormerRoles.is_set();
        (node.birth == me.birth && is_this_run && state.cluster == me.cluster).then_some(node.incarnation)?
    }

    pub(crate) fn is_ready(&self) -> bool {
        let published = self.published.load();
        published.has_leader
            && published.at.elapsed() < STATUS_AGE_MAX
            && self.incarnation().is_some()
            && self.leasing.lease.holds_now()
    }

    pub(crate) fn set_data_plane_index(&self, index: u64) {
        self.data_plane_index.send_if_modified(|data_plane_index| {
            let newer = index > *data_plane_index;
            *data_plane_index = index.max(*data_plane_index);
            newer
        });
    }

    pub(crate) fn data_plane_index(&self) -> watch::Receiver<u64> {
        self.data_plane_index.subscribe()
    }

    /// Assigns a new request id to a command.
    pub(crate) fn name(&self, command: Command) -> Proposal {
        let n = self.proposed.fetch_add(1, Ordering::Relaxed) + 1;
        Proposal { request: RequestId { proposer: self.proposer, n }, command }
    }

    /// Queues a proposal for the control thread, and waits for its outcome.
    pub(crate) async fn submit(&self, proposal: Proposal, deadline: Deadline) -> Result<(u64, Reply), ProposeError> {
        if self.cancel.is_cancelled() {
            return Err(ProposeError::ShuttingDown);
        }
        check_size(&proposal)?;
        let (done, waiting) = oneshot::channel();
        self.proposals.try_send(ProposeCall { proposal, deadline, done }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::Overloaded,
            mpsc::error::TrySendError::Closed(_) => ProposeError::ShuttingDown,
        })?;
        // The sender is dropped if the control thread stops. The proposal may have been sent by then, so its outcome is
        // unknown.
        waiting.await.unwrap_or(Err(ProposeError::NoLeader))
    }
}

/// Rejects a proposal that is too large for a log entry. It must not reach Raft, where a failed append is fatal.
pub(crate) fn check_size(proposal: &Proposal) -> Result<(), ProposeError> {
    let bytes = wire::encode(proposal).map_or(usize::MAX, |bytes| bytes.len().saturating_add(ENTRY_OVERHEAD));
    if bytes > ENTRY_BYTES_MAX { Err(ProposeError::TooLarge { bytes, max: ENTRY_BYTES_MAX }) } else { Ok(()) }
}
