//! Leases at work: the node asks for its own, the leader's lease server grants them, the data plane looks at them. The rules are in
//! [`lease`](crate::lease).
//!
//! ```text
//! client ── Renew ──→ server (leader) ── one round of Raft for all that wait ──→ Leadership: LeaseBook
//!    └──→ Lease ←── data plane
//! ```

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
pub(crate) use leadership::{Held, Lead, Obstacle};
use parking_lot::Mutex;
pub(crate) use removal::{Hindrance, begin_removal, is_leaders_alone};
use ringhold_model::{FeatureLevel, Incarnation, NodeId, cluster::Change};
use tokio::sync::{Notify, mpsc};

use self::{leadership::Leadership, removal::UnderWay, server::Ask};
use crate::lease::Followed;

/// What the tasks share of leases. Locks are held briefly, never across an await.
pub(crate) struct Leasing {
    /// The node's own. Written by the lease client alone.
    pub(crate) lease: Lease,
    /// The node is to renew at once.
    pub(crate) renew_now: Notify,
    /// Something happened that the leader's duties may depend on.
    pub(crate) duties_due: Notify,
    /// What the node says with its renewals. Written by handles.
    is_stopping: AtomicBool,
    unreachable: Mutex<BTreeSet<NodeId>>,
    waits_for: Mutex<Vec<Change>>,
    /// What the processes can do that asked for a lease here. Written when they ask.
    levels: Mutex<Levels>,
    /// The highest level to which this node raises the cluster. Written by handles.
    pub(crate) level_max: Mutex<FeatureLevel>,
    /// Written by the service and the lease server.
    followed: Mutex<Followed>,
    /// While this node leads. Opened and closed by [`leadership::attend`] alone.
    leadership: Mutex<Option<Leadership>>,
    asks: mpsc::Sender<Ask>,
    removals: mpsc::Sender<UnderWay>,
}

/// Per node what its newest process can do that is known of.
pub(crate) type Levels = BTreeMap<NodeId, (Incarnation, FeatureLevel)>;

/// What the lease server takes in.
pub(crate) struct Inbox {
    asks: mpsc::Receiver<Ask>,
    removals: mpsc::Receiver<UnderWay>,
}

impl Leasing {
    pub(crate) fn new() -> (Self, Inbox) {
        let (asks, asked) = mpsc::channel(server::WAITING_MAX);
        let (removals, removed) = mpsc::channel(removal::REMOVALS_MAX);
        let leasing = Self {
            lease: Lease::new(),
            renew_now: Notify::new(),
            duties_due: Notify::new(),
            is_stopping: AtomicBool::new(false),
            unreachable: Mutex::default(),
            waits_for: Mutex::default(),
            levels: Mutex::default(),
            level_max: Mutex::new(FeatureLevel::CURRENT),
            followed: Mutex::new(Followed::since(now_ms())),
            leadership: Mutex::new(None),
            asks,
            removals,
        };
        (leasing, Inbox { asks: asked, removals: removed })
    }

    /// Raft begins: what it followed before is unknown.
    pub(crate) fn raft_begins(&self) {
        *self.followed.lock() = Followed::since(now_ms());
    }

    /// A message of the leader of `term` arrived and is about to be handled, or this node begins a round as that leader.
    pub(crate) fn follows(&self, term: u64) {
        self.followed.lock().note(term, now_ms());
    }

    /// How long this node did not follow a leader of a term below `term`.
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
        let is_news = members.iter().any(|member| !known.contains(member));
        *known = members;
        if is_news {
            self.renew_now.notify_one();
        }
    }

    pub(crate) fn set_stopping(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.renew_now.notify_one();
    }
}
