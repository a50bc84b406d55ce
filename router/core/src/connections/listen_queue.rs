//! Rations the time that a worker spends on new connections, and keeps its listen queue short when they go stale.
//!
//! Clients that time out reconnect. If a new connection waits in the kernel's queue for longer than their timeout, every
//! accepted one is dead, and the overload sustains itself. A short queue hands out fresh connections, which then stay open.

use std::{future::poll_fn, pin::pin, time::Duration};

use parking_lot::Mutex;
use ringhold_rpc::{
    fair::{Share, now_ns},
    overload::HangUps,
};
use socket2::SockRef;
use tokio::{net::TcpListener, time::Instant};

use super::listen::BACKLOG;

/// The length of a trimmed listen queue.
const TRIMMED_BACKLOG: i32 = 16;
/// The time for which a busy worker's queue stays short after its connections were last found dead.
const TRIMMED_FOR: Duration = Duration::from_secs(30);
/// The worker counts as busy once the queue has not been empty for this long.
const BUSY_AFTER: Duration = Duration::from_millis(100);
/// The time for which it then goes on counting as busy.
const BUSY_FOR: Duration = Duration::from_secs(1);

/// The whole cost of a connection, as a multiple of accepting it. The rest is spread over its task and the kernel, where it
/// cannot be told from its requests. It is charged only while connections go stale, because a pool that is opened once
/// should not have to wait for it.
const COST_FACTOR: u64 = 5;

/// The state of one listener's queue, which its connections' tasks share.
#[derive(Debug, Default)]
pub(super) struct ListenQueue(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The instant since which the queue has not been found empty.
    waiting_since: Option<Instant>,
    /// The instant at which the worker was last found busy.
    busy_at: Option<Instant>,
    hang_ups: HangUps,
    /// The instant at which most connections were last found dead, since the worker became busy.
    stale_at: Option<Instant>,
    is_trimmed: bool,
}

impl ListenQueue {
    /// Waits until the worker has time for another connection, and then runs and charges the future that accepts it.
    pub(super) async fn in_turn<T>(&self, accepting: impl Future<Output = T>) -> T {
        let _ = Share::ACCEPTS.turn(false).await;
        let mut accepting = pin!(accepting);
        poll_fn(|context| {
            let (start_ns, polled) = (now_ns(), accepting.as_mut().poll(context));
            let mut state = self.0.lock();
            Share::ACCEPTS.charge_ns(if state.is_trimmed { COST_FACTOR } else { 1 } * (now_ns() - start_ns));
            if polled.is_pending() {
                state.waiting_since = None;
            }
            polled
        })
        .await
    }

    /// Sets the length of the kernel's queue after a connection was accepted. Returns whether the worker is busy, so that
    /// the connection may have waited and should be [sampled](Self::sample).
    pub(super) fn adjust(&self, listener: &TcpListener) -> bool {
        let (mut state, now) = (self.0.lock(), Instant::now());
        if now - *state.waiting_since.get_or_insert(now) >= BUSY_AFTER {
            state.busy_at = Some(now);
        }
        let is_busy = state.busy_at.is_some_and(|at| now - at < BUSY_FOR);
        state.stale_at.take_if(|at| !is_busy || at.elapsed() >= TRIMMED_FOR);
        let is_stale = state.stale_at.is_some();
        if state.is_trimmed != is_stale {
            // Listening again changes only the limit. Connections that are in the queue stay there.
            let backlog = if is_stale { TRIMMED_BACKLOG } else { BACKLOG };
            if SockRef::from(listener).listen(backlog).is_ok() {
                state.is_trimmed = is_stale;
            }
        }
        is_busy
    }

    /// Records whether a connection had been closed by its client before it was served.
    pub(super) fn sample(&self, has_hung_up: bool) {
        let mut state = self.0.lock();
        if state.hang_ups.record(has_hung_up, Instant::now()) {
            state.stale_at = Some(Instant::now());
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::net::SocketAddr;

    use futures_util::FutureExt;
    use socket2::{Domain, Socket, Type};

    use super::*;
    use crate::connections::listen;

    /// Returns how many of 100 connections the kernel takes into a queue after the given samples and pause.
    async fn queued(has_hung_up: bool, pause: Duration) -> usize {
        let (mut listeners, address) = listen(SocketAddr::from(([127, 0, 0, 1], 0)), 1).unwrap();
        let (listener, queue) = (TcpListener::from_std(listeners.remove(0)).unwrap(), ListenQueue::default());
        queue.adjust(&listener);
        tokio::time::advance(BUSY_AFTER).await;
        for _ in 0..30 {
            tokio::time::advance(Duration::from_millis(10)).await;
            queue.sample(has_hung_up);
        }
        queue.adjust(&listener);
        assert!(queue.in_turn(listener.accept()).now_or_never().is_none(), "the queue is empty");
        tokio::time::advance(pause).await;
        queue.adjust(&listener);
        let connect = |_| {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
            socket.connect_timeout(&address.into(), Duration::from_millis(900)).ok().map(|()| socket)
        };
        (0..100).map_while(connect).collect::<Vec<_>>().len()
    }

    #[tokio::test(start_paused = true)]
    async fn the_queue_is_short_only_while_a_busy_worker_finds_dead_connections() {
        assert!(queued(true, Duration::ZERO).await <= TRIMMED_BACKLOG as usize + 1);
        assert_eq!(queued(false, Duration::ZERO).await, 100);
        assert_eq!(queued(true, BUSY_FOR).await, 100);
    }
}
