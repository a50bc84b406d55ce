//! The tasks that run the lease protocol. Every node's client renews its own lease, the leader's server grants leases,
//! and the data plane checks the lease before it serves. The rules themselves are in [`lease`](crate::lease).
//!
//! ```text
//! client ── Renew ──→ server (leader) ── one heartbeat round for all waiting requests ──→ Leadership: LeaseBook
//!    └──→ Lease ←── data plane
//! ```
//!
//! This module adds the invariants that need a clock or Raft:
//!
//! - Leases use a clock that keeps running while the machine is suspended (rule L1), and reads check it after reading
//!   (rule L8).
//! - A grant follows a heartbeat round that began after the request arrived, within the same leadership (rule L2).
//! - A removal blocks its nodes' leases until it is applied, even if its proposer stops waiting (rule L4).
//!
//! Reading order: `clock` → `cell` → `client` → `server` → `leadership` → `removal`.

mod cell;
pub(crate) mod client;
mod clock;
mod leadership;
mod removal;
pub(crate) mod server;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicBool, Ordering},
};

pub use cell::{Lease, LeaseSwitch};
pub(crate) use clock::now_ms;
pub(crate) use leadership::{LeadershipId, PendingRemoval, RemovalBlocker};
use parking_lot::Mutex;
pub(crate) use removal::{RemovalError, begin_removal, is_leader_only};
use ringhold_model::{FeatureLevel, Incarnation, NodeId, cluster::Change};
use tokio::sync::{Notify, mpsc};

use self::{leadership::Leadership, removal::InFlightRemoval, server::ServerRequest};
use crate::lease::Followed;

/// The lease state that a node's tasks share. Locks are held briefly, and never across an await.
pub(crate) struct Leasing {
    /// This node's own lease. The lease client writes it, and the node clears it when it stops.
    pub(crate) lease: Lease,
    /// Wakes the lease client to renew at once.
    pub(crate) renew_now: Notify,
    /// Wakes the leader's duties when a lease has begun or ended.
    pub(crate) duties_due: Notify,
    /// Whether this node is shutting down. This field and the next two are set through `Handle`, and each lease renewal
    /// reports them to the leader.
    is_stopping: AtomicBool,
    unreachable: Mutex<BTreeSet<NodeId>>,
    waits_for: Mutex<Vec<Change>>,
    /// Whether this node has stopped serving for good, and wants no further lease.
    is_released: AtomicBool,
    /// The feature levels of the nodes that have requested a lease from this node. Updated by each request.
    levels: Mutex<Levels>,
    /// The highest feature level to which this node lets the cluster rise. It is set through `Handle`.
    pub(crate) level_max: Mutex<FeatureLevel>,
    /// This voter's last contacts with leaders (rule L6). Written by the control service and the lease server.
    followed: Mutex<Followed>,
    /// The lease book, while this node is the leader. Only [`leadership::refresh`] creates and drops it.
    leadership: Mutex<Option<Leadership>>,
    /// The nodes that a new node with the same address has asked to replace.
    replacements: Mutex<BTreeMap<NodeId, removal::FirstAttempt>>,
    requests: mpsc::Sender<ServerRequest>,
    removals: mpsc::Sender<InFlightRemoval>,
}

/// For each node, the incarnation that last requested a lease and the feature level that it supports.
pub(crate) type Levels = BTreeMap<NodeId, (Incarnation, FeatureLevel)>;

/// The receiving ends of the lease server's queues.
pub(crate) struct Inbox {
    requests: mpsc::Receiver<ServerRequest>,
    removals: mpsc::Receiver<InFlightRemoval>,
}

impl Leasing {
    pub(crate) fn new() -> (Self, Inbox) {
        let (requests, request_receiver) = mpsc::channel(server::WAITING_MAX);
        let (removals, removal_receiver) = mpsc::channel(removal::REMOVALS_MAX);
        let leasing = Self {
            lease: Lease::new(),
            renew_now: Notify::new(),
            duties_due: Notify::new(),
            is_stopping: AtomicBool::new(false),
            unreachable: Mutex::default(),
            waits_for: Mutex::default(),
            is_released: AtomicBool::new(false),
            levels: Mutex::default(),
            level_max: Mutex::new(FeatureLevel::CURRENT),
            followed: Mutex::new(Followed::since(now_ms())),
            leadership: Mutex::new(None),
            replacements: Mutex::default(),
            requests,
            removals,
        };
        (leasing, Inbox { requests: request_receiver, removals: removal_receiver })
    }

    /// Resets the record of contacts with leaders when Raft starts. The node may have followed any leader until now
    /// (rule L6).
    pub(crate) fn reset_leader_contacts(&self) {
        *self.followed.lock() = Followed::since(now_ms());
    }

    /// Records a contact with the leader of `term` (rule L6). Call it before handling that leader's message, and before
    /// this node begins a lease round as that leader.
    pub(crate) fn record_leader_contact(&self, term: u64) {
        self.followed.lock().note(term, now_ms());
    }

    /// Returns the milliseconds since this node last heard from a leader of a term below `term`.
    pub(crate) fn leader_silence_ms(&self, term: u64) -> u64 {
        self.followed.lock().silent_ms(term, now_ms())
    }

    pub(crate) fn levels(&self) -> Levels {
        self.levels.lock().clone()
    }

    pub(crate) fn set_unreachable(&self, nodes: BTreeSet<NodeId>) {
        *self.unreachable.lock() = nodes;
        self.renew_now.notify_one();
    }

    pub(crate) fn set_waits_for(&self, members: Vec<Change>) {
        let mut known = self.waits_for.lock();
        let is_new = members.iter().any(|member| !known.contains(member));
        *known = members;
        if is_new {
            self.renew_now.notify_one();
        }
    }

    pub(crate) fn release(&self) {
        self.is_released.store(true, Ordering::Relaxed);
        self.renew_now.notify_one();
    }

    pub(crate) fn set_stopping(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.renew_now.notify_one();
    }
}
