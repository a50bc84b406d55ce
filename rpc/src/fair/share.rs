//! A tenant's share of the current worker, and the future with which its work waits for a turn.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    task::{Context, Poll, Waker},
    time::Duration,
};

use ringhold_model::NamespaceId;
use tokio::time::Instant;

use super::{
    scheduler::{Patience, Ticket},
    with_scheduler,
};
use crate::overload::DEFAULT_TIMEOUT;

/// Names a tenant's share of the current thread. The work of one share takes its turns in the order of its arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Share(pub u64);

/// The work was refused before it began, because its share is overloaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shed;

impl From<NamespaceId> for Share {
    #[inline]
    fn from(namespace: NamespaceId) -> Self {
        Self(namespace.0)
    }
}

impl Share {
    /// The share of work that belongs to no existing namespace.
    pub const NO_NAMESPACE: Self = Self(u64::MAX);
    /// The share in which a router accepts connections.
    pub const ACCEPTS: Self = Self(u64::MAX - 1);
    /// The share in which a router sends its refusals.
    pub const REFUSALS: Self = Self(u64::MAX - 2);

    /// Returns whether the share's work serves no request. Beside a busy tenant, it gets only a small part of the time.
    pub(super) fn is_overhead(self) -> bool {
        self == Self::ACCEPTS || self == Self::REFUSALS
    }

    /// Returns whether new work may start at once, without waiting for a [turn](Self::turn).
    #[inline]
    pub fn may_start(self) -> bool {
        with_scheduler(|scheduler| scheduler.may_start(self)).unwrap_or(true)
    }

    /// Charges the time that some work has taken.
    #[inline]
    pub fn charge(self, time: Duration) {
        self.charge_ns(time.as_nanos() as u64);
    }

    /// Like [`Share::charge`], with the time in nanoseconds.
    #[inline]
    pub fn charge_ns(self, time_ns: u64) {
        with_scheduler(|scheduler| scheduler.charge(self, time_ns));
    }

    /// Waits until new work may start. It fails only if `may_shed` is set and the share is overloaded.
    pub const fn turn(self, may_shed: bool) -> Turn {
        let patience =
            if may_shed { Some(Patience { timeout: DEFAULT_TIMEOUT, clients_hang_up: false }) } else { None };
        Turn { share: self, patience, ticket: None }
    }

    /// Like [`Share::turn`], for work that may be shed and has this `timeout`. `clients_hang_up` says that the tenant's
    /// clients do not wait that long.
    pub const fn turn_within(self, timeout: Duration, clients_hang_up: bool) -> Turn {
        Turn { share: self, patience: Some(Patience { timeout, clients_hang_up }), ticket: None }
    }

    /// Runs a future and charges the time of each poll, apart from what the future has charged itself.
    pub async fn measure<T>(self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        poll_fn(|cx| {
            let charged = || with_scheduler(|scheduler| scheduler.charged()).unwrap_or_default();
            let (start, before) = (Instant::now(), charged());
            let polled = future.as_mut().poll(cx);
            self.charge(start.elapsed().saturating_sub(charged().saturating_sub(before)));
            polled
        })
        .await
    }
}

/// The future of [`Share::turn`]. Dropping it gives up its place in the queue.
#[derive(Debug)]
#[must_use = "a turn is taken only when the future is awaited"]
pub struct Turn {
    share: Share,
    /// `None` if the work is never shed.
    patience: Option<Patience>,
    /// The place in the share's queue, once the work has had to wait.
    ticket: Option<Ticket>,
}

impl Future for Turn {
    type Output = Result<(), Shed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { share, patience, ticket } = self.get_mut();
        let mut wakers = Vec::new();
        let polled = with_scheduler(|scheduler| scheduler.poll_turn(*share, *patience, ticket, cx, &mut wakers));
        wakers.into_iter().for_each(Waker::wake);
        polled.unwrap_or(Poll::Ready(Ok(())))
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            drop(with_scheduler(|scheduler| scheduler.leave(self.share, ticket)));
        }
    }
}
