//! Accepting connections, and handing them to who speaks their protocol.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures_util::FutureExt;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::{JoinSet, unconstrained},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{
    activity::{Activity, Phase},
    connection_limiter::{ConnectionLimiter, CountedConnection},
    listen::BACKLOG,
    timed_io::TimedIo,
    tls::Tls,
};

/// How long a refusal for asking too much is held back. Who does not listen and asks again at once would cost its neighbours
/// more by being refused than by being served; so a connection gets ten refusals a second.
pub const REFUSAL_PAUSE: Duration = Duration::from_millis(100);

/// Frees the slots and subscriptions of machines that vanished, and keeps NAT entries alive. With the nine probes of Linux, a dead peer
/// is noticed after four minutes.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(20));

/// Two ways for bytes.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

/// Speaks a protocol of clients.
pub trait Front: Send + Sync + 'static {
    /// Serves a connection from the address `peer` until it is over.
    fn serve<S: Stream>(&self, io: TimedIo<S>, peer: SocketAddr) -> impl Future<Output = ()> + Send;
}

/// Bounds of the connections of one worker.
#[derive(Clone, Copy, Debug)]
pub struct ServeOptions {
    /// Time for a request's head to arrive, from its first byte on; and for a new connection to send any.
    pub head_timeout: Duration,
    /// Time for the next request to begin.
    pub idle_timeout: Duration,
    /// Time for which a peer may leave an answer unread.
    pub write_stall: Duration,
    /// Time that requests in flight get at shutdown.
    pub grace: Duration,
}

/// Accepts and serves until `cancel`, then lets requests in flight finish within the grace time.
///
/// With `tls`, connections are encrypted. `limiter` counts the connections of all workers; more wait to be accepted.
pub async fn serve<F: Front>(
    listener: TcpListener,
    front: Arc<F>,
    tls: Option<Arc<Tls>>,
    options: ServeOptions,
    limiter: ConnectionLimiter,
    cancel: CancellationToken,
) {
    let mut connections = JoinSet::new();
    let mut welcome = |(stream, peer, counted): Accepted| {
        // Those that are over.
        while connections.try_join_next().is_some() {}
        let (front, tls) = (front.clone(), tls.clone());
        let activity = counted.activity.clone();
        activity.runs_in(connections.spawn(async move {
            greet((stream, peer), &*front, tls, options, &counted.activity).await;
            drop(counted);
        }));
    };
    loop {
        let accepted = tokio::select! {
            () = cancel.cancelled() => break,
            accepted = accept(&listener, &limiter, &cancel) => accepted,
        };
        if let Some(accepted) = accepted {
            welcome(accepted);
        }
    }
    // The system has made more connections meanwhile, perhaps with requests on them.
    for _ in 0..BACKLOG {
        let Some(accepted) = unconstrained(accept(&listener, &limiter, &cancel)).now_or_never() else { break };
        if let Some(accepted) = accepted {
            welcome(accepted);
        }
    }
    drop(listener);
    let all_are_over = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(options.grace, all_are_over).await.is_err() {
        tracing::warn!("requests that were still running at the end of the grace period were aborted");
        connections.shutdown().await;
    }
}

/// A connection, its other end, and its place.
type Accepted = (TcpStream, SocketAddr, CountedConnection);

async fn accept(listener: &TcpListener, limiter: &ConnectionLimiter, cancel: &CancellationToken) -> Option<Accepted> {
    match listener.accept().await {
        Ok((stream, peer)) => {
            // Closed without a word: to answer costs more than to ask.
            let counted = limiter.enter(peer.ip(), cancel.child_token())?;
            // Not before: a worker that nobody calls would keep the slot from the others.
            counted.occupy(limiter.slot().await?);
            Some((stream, peer, counted))
        }
        Err(error) => {
            // Out of file descriptors, or the peer is gone already. The pause keeps the first from becoming a busy loop.
            tracing::warn!(%error, "could not accept a connection");
            tokio::time::sleep(Duration::from_millis(20)).await;
            None
        }
    }
}

async fn greet<F: Front>(
    (stream, peer): (TcpStream, SocketAddr),
    front: &F,
    tls: Option<Arc<Tls>>,
    options: ServeOptions,
    activity: &Arc<Activity>,
) {
    let _ = stream.set_nodelay(true);
    let _ = SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE);
    match tls {
        None => serve_stream((stream, peer), front, options, activity).await,
        // Apart, so that plain connections do not pay for what only this one holds.
        Some(tls) => Box::pin(serve_encrypted((stream, peer), front, tls, options, activity)).await,
    }
}

/// A client that does not get on with its greeting is closed as one that does not send a head.
async fn serve_encrypted<F: Front>(
    (stream, peer): (TcpStream, SocketAddr),
    front: &F,
    tls: Arc<Tls>,
    options: ServeOptions,
    activity: &Arc<Activity>,
) {
    let greeted = tokio::select! {
        () = activity.last_call() => return,
        greeted = tokio::time::timeout(options.head_timeout, tls.accept(stream)) => greeted,
    };
    match greeted {
        Ok(Ok(stream)) => serve_stream((stream, peer), front, options, activity).await,
        Ok(Err(error)) => tracing::debug!(%error, "the TLS handshake with a client failed"),
        Err(_) => tracing::debug!("the TLS handshake with a client timed out"),
    }
}

async fn serve_stream<F: Front, S: Stream>(
    (stream, peer): (S, SocketAddr),
    front: &F,
    options: ServeOptions,
    activity: &Arc<Activity>,
) {
    activity.enter(Phase::New(Instant::now()));
    front.serve(TimedIo::new(stream, activity.clone(), options), peer).await;
}
