//! The state of one client connection, shared by its socket, its request handlers and the connection limiter.
//!
//! ```text
//! New ──first byte──▶ Head ──head complete──▶ Answering ──response built──▶ Sending ──flushed──▶ Idle ──first byte──▶ Head
//! ```
//!
//! If a server closes an idle connection just as a request is being sent, that request is lost. So a connection that is
//! asked to close does so after its next response, which announces the close, or after it has been idle for
//! [`LAST_CALL`].

use std::{
    net::IpAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::Waker,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{task::AbortHandle, time::Instant};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::connection_limiter::ConnectionLimiter;
use crate::{identity::Tenant, usage::Connection};

/// How long a connection must have been idle before the router closes it without notice. On a more active connection,
/// the router announces the close in the next response.
pub(crate) const LAST_CALL: Duration = Duration::from_secs(1);

/// The state of one connection. Only the connection's own task changes it, but other tasks may ask the connection to
/// close.
#[derive(Debug)]
pub struct Activity {
    phase: Mutex<Phase>,
    leave: CancellationToken,
    /// Whether the client has pub/sub subscriptions. A subscriber never counts as idle, however long it sends nothing.
    is_subscriber: AtomicBool,
    /// The limiter that counts the connection, and the connection's id in that limiter.
    registration: Option<(ConnectionLimiter, u64)>,
    /// The tenant that the limiter counts the connection for. It is cached here, so that most requests do not take the
    /// limiter's lock.
    tenant: Mutex<Option<Tenant>>,
    task: OnceLock<AbortHandle>,
    /// Whether an administrator has disconnected the client. The socket then acts as if the client had closed it, which
    /// every request is prepared for. Aborting the task instead could cut off the commit of a transaction.
    is_disconnected: AtomicBool,
    waker: OnceLock<Waker>,
}

/// The phase of a connection. A phase that can time out holds the time at which it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No byte has been received yet.
    New(Instant),
    /// Part of a request's head has been received.
    Head(Instant),
    /// A request is being handled, and its response is not complete yet.
    Answering,
    /// The response is complete, but may not have been flushed yet.
    Sending,
    /// No byte has been received since the last response.
    Idle(Instant),
}

/// The other end of a connection, as a request's handler needs it.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The client's IP address.
    pub address: IpAddr,
    /// The state of the client's connection.
    pub activity: Arc<Activity>,
}

/// A guard that keeps the connection in [`Phase::Answering`] until it is dropped.
#[derive(Debug)]
pub struct Answering(Arc<Activity>);

impl Activity {
    /// Creates the state of a new connection. Cancelling `leave` asks the connection to close.
    pub fn begin(leave: CancellationToken) -> Arc<Self> {
        Self::counted(leave, None)
    }

    #[inline]
    pub(super) fn counted(leave: CancellationToken, registration: Option<(ConnectionLimiter, u64)>) -> Arc<Self> {
        let (is_subscriber, tenant, task, is_disconnected, waker) = Default::default();
        Arc::new(Self {
            phase: Mutex::new(Phase::New(Instant::now())),
            leave,
            is_subscriber,
            registration,
            tenant,
            task,
            is_disconnected,
            waker,
        })
    }

    /// Returns whether [`Self::assign`] would have nothing to do for this tenant.
    #[inline]
    pub fn is_assigned(&self, tenant: Option<Tenant>) -> bool {
        tenant.is_none() || self.registration.is_none() || *self.tenant.lock() == tenant
    }

    /// Counts the connection towards the tenant that uses it. If the router is at its connection limit, this waits
    /// until the tenant is granted a slot.
    pub async fn assign(&self, tenant: Option<Tenant>) {
        let (Some(tenant), Some((limiter, number))) = (tenant, &self.registration) else { return };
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

    /// Records the task that serves the connection.
    #[inline]
    pub(super) fn runs_in(&self, task: AbortHandle) {
        let _ = self.task.set(task);
    }

    /// Records the waker of the task that serves the connection.
    pub(super) fn wakes_with(&self, waker: Waker) {
        let _ = self.waker.set(waker);
    }

    /// Returns whether an administrator has disconnected the client.
    #[inline]
    pub(super) fn is_disconnected(&self) -> bool {
        self.is_disconnected.load(Relaxed)
    }

    /// Closes the connection at once, whatever it is doing.
    #[inline]
    pub(super) fn abort(&self) {
        self.task.get().inspect(|task| task.abort());
    }

    /// Returns the connection's current phase.
    #[inline]
    pub fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    /// Moves the connection to `phase`.
    #[inline]
    pub fn enter(&self, phase: Phase) {
        *self.phase.lock() = phase;
    }

    /// Records that bytes have been received, which starts a request's head if the connection was new or idle.
    #[inline]
    pub fn heard(&self) {
        let mut phase = self.phase.lock();
        if let Phase::New(_) | Phase::Idle(_) = *phase {
            *phase = Phase::Head(Instant::now());
        }
    }

    /// Records that a request's head is complete. The returned guard marks the request as being handled.
    #[inline]
    pub fn answer(self: &Arc<Self>) -> Answering {
        self.enter(Phase::Answering);
        Answering(self.clone())
    }

    /// Records that all output has been flushed.
    #[inline]
    pub fn sent(&self) {
        let mut phase = self.phase.lock();
        if *phase == Phase::Sending {
            *phase = Phase::Idle(Instant::now());
        }
    }

    /// Asks the connection to close as soon as no request would be lost.
    #[inline]
    pub fn leave(&self) {
        self.leave.cancel();
    }

    /// Returns whether the connection was asked to close.
    #[inline]
    pub fn is_leaving(&self) -> bool {
        self.leave.is_cancelled()
    }

    /// Returns a future that completes when the connection is asked to close.
    #[inline]
    pub fn told_to_leave(&self) -> WaitForCancellationFutureOwned {
        self.leave.clone().cancelled_owned()
    }

    /// Completes [`LAST_CALL`] after the connection is asked to close.
    pub(crate) async fn last_call(&self) {
        self.leave.cancelled().await;
        tokio::time::sleep(LAST_CALL).await;
    }

    /// Returns the time since which the connection has been idle. Returns `None` if it is new, busy, a subscriber or
    /// already closing.
    #[inline]
    pub(crate) fn idle_since(&self) -> Option<Instant> {
        match self.phase() {
            Phase::Idle(since) if !self.is_leaving() && !self.is_subscriber.load(Relaxed) => Some(since),
            _ => None,
        }
    }
}

impl Connection for Activity {
    fn disconnect(&self) {
        self.is_disconnected.store(true, Relaxed);
        self.waker.get().into_iter().for_each(Waker::wake_by_ref);
    }

    fn is_subscriber(&self) -> bool {
        self.is_subscriber.load(Relaxed)
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        self.0.enter(Phase::Sending);
    }
}
