//! What a connection is at: known to its socket, to who answers its requests, and to who needs its place.
//!
//! ```text
//! new ──first byte──▶ head ──complete──▶ answering ──made──▶ sending ──out──▶ idle ──first byte──▶ head
//! ```
//!
//! A server that closes an idle connection may do so just when a request is on its way, which is lost then. So who is told to leave
//! does it with the next answer, which says that it is the last, or after nothing was asked for [`LAST_CALL`].

use std::{
    net::IpAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{task::AbortHandle, time::Instant};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::connection_limiter::ConnectionLimiter;
use crate::cache::Tenant;

/// For how long nothing may have been asked on a connection that is closed although its client keeps it. Who asks more often hears of
/// the end with an answer.
pub(crate) const LAST_CALL: Duration = Duration::from_secs(1);

/// One connection; written by its own task, but for the end, which others may ask for.
#[derive(Debug)]
pub struct Activity {
    phase: Mutex<Phase>,
    leave: CancellationToken,
    /// A subscriber is in use however long it sends nothing.
    is_subscriber: AtomicBool,
    /// The limiter that counts the connection, and its number there.
    place: Option<(ConnectionLimiter, u64)>,
    /// The tenant that the limiter counts it for; kept here so that most requests do not take the limiter's lock.
    tenant: Mutex<Option<Tenant>>,
    task: OnceLock<AbortHandle>,
}

/// Where a connection stands, and since when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Nothing has come yet.
    New(Instant),
    /// A part of a head has come.
    Head(Instant),
    /// A request is answered; until all of the answer is made.
    Answering,
    /// A part of the answer may not be out yet.
    Sending,
    /// Nothing has come since the last answer.
    Idle(Instant),
}

/// The other end of a connection, as a request's handler needs it.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The client's IP address.
    pub address: IpAddr,
    /// The state of its connection.
    pub activity: Arc<Activity>,
}

/// A request is being answered until this is dropped.
#[derive(Debug)]
pub struct Answering(Arc<Activity>);

impl Activity {
    /// A connection that begins now. It is to leave when `leave` is cancelled.
    pub fn begin(leave: CancellationToken) -> Arc<Self> {
        Self::counted(leave, None)
    }

    #[inline]
    pub(super) fn counted(leave: CancellationToken, place: Option<(ConnectionLimiter, u64)>) -> Arc<Self> {
        let (is_subscriber, tenant, task) = Default::default();
        Arc::new(Self { phase: Mutex::new(Phase::New(Instant::now())), leave, is_subscriber, place, tenant, task })
    }

    /// Whether [`Self::assign`] has nothing to do for this tenant.
    #[inline]
    pub fn is_assigned(&self, tenant: Option<Tenant>) -> bool {
        tenant.is_none() || self.place.is_none() || *self.tenant.lock() == tenant
    }

    /// Counts the connection for the tenant that uses it. On a full router this waits until the tenant may have another connection.
    pub async fn assign(&self, tenant: Option<Tenant>) {
        let (Some(tenant), Some((limiter, number))) = (tenant, &self.place) else { return };
        if *self.tenant.lock() != Some(tenant) {
            Box::pin(limiter.assign(*number, tenant)).await;
            *self.tenant.lock() = Some(tenant);
        }
    }

    /// Records whether the client has pub/sub subscriptions.
    #[inline]
    pub fn set_subscriber(&self, is_subscriber: bool) {
        self.is_subscriber.store(is_subscriber, Relaxed);
    }

    /// Notes the task that serves the connection.
    #[inline]
    pub(super) fn runs_in(&self, task: AbortHandle) {
        let _ = self.task.set(task);
    }

    /// Closes the connection at once, whatever it is doing.
    #[inline]
    pub(super) fn abort(&self) {
        self.task.get().inspect(|task| task.abort());
    }

    /// The connection's current phase.
    #[inline]
    pub fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    /// Moves the connection to `phase`.
    #[inline]
    pub fn enter(&self, phase: Phase) {
        *self.phase.lock() = phase;
    }

    /// Bytes have come.
    #[inline]
    pub fn heard(&self) {
        let mut phase = self.phase.lock();
        if let Phase::New(_) | Phase::Idle(_) = *phase {
            *phase = Phase::Head(Instant::now());
        }
    }

    /// A head is complete.
    #[inline]
    pub fn answer(self: &Arc<Self>) -> Answering {
        self.enter(Phase::Answering);
        Answering(self.clone())
    }

    /// Nothing waits to leave.
    #[inline]
    pub fn sent(&self) {
        let mut phase = self.phase.lock();
        if *phase == Phase::Sending {
            *phase = Phase::Idle(Instant::now());
        }
    }

    /// Has it end as soon as nothing is lost by that.
    #[inline]
    pub fn leave(&self) {
        self.leave.cancel();
    }

    /// Whether the connection was asked to close.
    #[inline]
    pub fn is_leaving(&self) -> bool {
        self.leave.is_cancelled()
    }

    /// Ready when it is to leave.
    #[inline]
    pub fn told_to_leave(&self) -> WaitForCancellationFutureOwned {
        self.leave.clone().cancelled_owned()
    }

    /// Waits until it should have left.
    pub(crate) async fn last_call(&self) {
        self.leave.cancelled().await;
        tokio::time::sleep(LAST_CALL).await;
    }

    /// Since when nothing has been asked on it; `None`: something is, it has subscriptions, or it leaves already.
    #[inline]
    pub(crate) fn idle_since(&self) -> Option<Instant> {
        match self.phase() {
            Phase::Idle(since) if !self.is_leaving() && !self.is_subscriber.load(Relaxed) => Some(since),
            _ => None,
        }
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        self.0.enter(Phase::Sending);
    }
}
