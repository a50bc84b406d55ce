//! Accepts connections and hands them to a front end.

use std::{future::poll_fn, net::SocketAddr, sync::Arc, task::Poll, time::Duration};

use futures_util::FutureExt;
use ringhold_rpc::fair::Share;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::{JoinSet, unconstrained, yield_now},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{
    activity::{Activity, Phase},
    connection_limiter::{ConnectionLimiter, CountedConnection},
    listen::BACKLOG,
    listen_queue::ListenQueue,
    socket::{ClientSocket, has_hung_up},
    timed_io::TimedIo,
    tls::Tls,
};
use crate::usage::Usage;

/// The delay before a rate limit rejection is sent. A client that retries at once would otherwise cost more when
/// rejected than when served. With this delay, a connection gets at most ten rejections per second.
pub const REFUSAL_PAUSE: Duration = Duration::from_millis(100);

/// The TCP keepalive settings, which free the slots and subscriptions of vanished clients and keep NAT entries alive.
/// With Linux's nine probes, a dead peer is detected after four minutes.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(20));

/// The connections that a worker accepts on one port however much memory is in use. The probe port has fewer.
const ALWAYS_ACCEPTED: usize = 128;

/// A bidirectional byte stream, such as a TCP or TLS connection.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

/// A front end, which serves one client protocol.
pub trait Front: Send + Sync + 'static {
    /// Serves a connection from `peer` until it is closed.
    fn serve<S: Stream>(&self, io: TimedIo<S>, peer: SocketAddr) -> impl Future<Output = ()> + Send;

    /// Returns the router's accounts, whose memory budget the connections count against.
    fn usage(&self) -> &Usage;
}

/// The timeouts of one worker's client connections.
#[derive(Clone, Copy, Debug)]
pub struct ServeOptions {
    /// The timeout for a request's head, from its first byte. It also limits the wait for the first byte of a new
    /// connection.
    pub head_timeout: Duration,
    /// The timeout for an idle connection to start its next request.
    pub idle_timeout: Duration,
    /// The timeout for a write that makes no progress because the peer does not read.
    pub write_stall: Duration,
    /// The time that in-flight requests get to finish at shutdown.
    pub grace: Duration,
}

/// Accepts and serves connections until `cancel` is triggered, then lets in-flight requests finish within the grace
/// period.
///
/// With `tls`, connections are encrypted. `limiter` counts the connections of all workers; at its limit, new
/// connections wait to be accepted.
pub async fn serve<F: Front>(
    listener: TcpListener,
    front: Arc<F>,
    tls: Option<Arc<Tls>>,
    options: ServeOptions,
    limiter: ConnectionLimiter,
    cancel: CancellationToken,
) {
    let (mut connections, queue) = (JoinSet::new(), Arc::<ListenQueue>::default());
    let mut spawn_connection = |(stream, peer, counted): Accepted| {
        // Reap the tasks of closed connections.
        while connections.try_join_next().is_some() {}
        let (front, tls, busy_queue) = (front.clone(), tls.clone(), queue.adjust(&listener).then(|| queue.clone()));
        let activity = counted.activity.clone();
        activity.runs_in(connections.spawn(async move {
            let activity = &counted.activity;
            // Boxed, so that the state of a handshake does not enlarge the task for its whole life.
            let opening =
                Box::pin(Share::ACCEPTS.measure(open(stream, (tls, busy_queue), options.head_timeout, activity)));
            if let Some(stream) = opening.await {
                activity.enter(Phase::New(Instant::now()));
                activity.wakes_with(poll_fn(|context| Poll::Ready(context.waker().clone())).await);
                front.serve(TimedIo::new(stream, activity.clone(), options), peer).await;
            }
            drop(counted);
        }));
        connections.len()
    };
    let accepting = async {
        loop {
            let open =
                queue.in_turn(async { accept(&listener, &limiter, &cancel).await.map(&mut spawn_connection) }).await;
            if open.is_some_and(|open| open > ALWAYS_ACCEPTED) {
                front.usage().await_room_for_buffers().await;
            }
        }
    };
    cancel.run_until_cancelled(accepting).await;
    // Drain the listen backlog: the kernel has completed these connections, and they may already carry requests.
    for _ in 0..BACKLOG {
        let Some(accepted) = unconstrained(accept(&listener, &limiter, &cancel)).now_or_never() else { break };
        if let Some(accepted) = accepted {
            spawn_connection(accepted);
        }
    }
    drop(listener);
    let all_are_over = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(options.grace, all_are_over).await.is_err() {
        tracing::warn!(
            "the router stops, and aborts the requests that were still running at the end of the grace period"
        );
        connections.shutdown().await;
    }
}

/// An accepted connection, its peer's address, and its registration with the limiter.
type Accepted = (TcpStream, SocketAddr, CountedConnection);

async fn accept(listener: &TcpListener, limiter: &ConnectionLimiter, cancel: &CancellationToken) -> Option<Accepted> {
    match listener.accept().await {
        Ok((stream, peer)) => {
            // A connection over its address's limit is closed without a response, because responding would cost the
            // router more than connecting costs the client.
            let counted = limiter.enter(peer.ip(), cancel.child_token())?;
            // Take the slot only after accepting. Otherwise an idle worker would hold a slot that other workers need.
            counted.occupy(limiter.slot().await?);
            Some((stream, peer, counted))
        }
        Err(error) => {
            // The process is out of file descriptors, or the peer has already gone. The pause prevents a busy loop in
            // the first case.
            tracing::warn!(%error, "cannot accept a client connection; if the error is about open files, raise that limit");
            tokio::time::sleep(Duration::from_millis(20)).await;
            None
        }
    }
}

/// Prepares an accepted connection for its front end. `busy_queue` is its listen queue, if it may have waited there.
/// Returns `None` if it cannot be served.
async fn open(
    stream: TcpStream,
    (tls, busy_queue): (Option<Arc<Tls>>, Option<Arc<ListenQueue>>),
    timeout: Duration,
    activity: &Activity,
) -> Option<Box<dyn Stream>> {
    if let Some(queue) = busy_queue {
        // The runtime learns the state of a new socket when it next polls them all.
        yield_now().await;
        if tls.is_some() {
            let _ = Share::ACCEPTS.turn(false).await;
        }
        let has_hung_up = has_hung_up(&stream);
        queue.sample(has_hung_up);
        // A plain client may have sent a request before it closed its side, but no handshake can finish.
        if has_hung_up && tls.is_some() {
            return None;
        }
    }
    let _ = stream.set_nodelay(true);
    let _ = SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE);
    // One type for both kinds of stream, so that each front end is compiled once.
    match tls {
        None => Some(Box::new(ClientSocket(stream, |stream| stream))),
        Some(tls) => Box::pin(handshake(stream, tls, timeout, activity)).await,
    }
}

/// Performs the TLS handshake. Returns `None` if it fails or times out, or if the router stops.
async fn handshake(
    stream: TcpStream,
    tls: Arc<Tls>,
    timeout: Duration,
    activity: &Activity,
) -> Option<Box<dyn Stream>> {
    let handshake = tokio::select! {
        () = activity.last_call() => return None,
        handshake = tokio::time::timeout(timeout, tls.accept(stream)) => handshake,
    };
    match handshake {
        Ok(Ok(stream)) => return Some(Box::new(ClientSocket(stream, |stream| stream.get_ref().0))),
        Ok(Err(error)) => tracing::debug!(%error, "the TLS handshake with a client failed"),
        Err(_) => tracing::debug!("the TLS handshake with a client timed out"),
    }
    None
}
