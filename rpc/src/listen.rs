//! A simple accept loop, which serves every connection on the runtime that accepts it.

use std::{io, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    deadline::Deadline,
    hello::{Hello, Refusal, Welcome, accept_hello},
    serve::{ServeLimits, Service, serve_connection},
    transport::{BoxedStream, configure_socket},
};

/// The pause after a failed accept, which usually means that file descriptors have run out. It keeps the loop from
/// spinning.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The most excess connections that may be open at once just to be told `Refusal::Full`. Further ones are closed
/// without a handshake.
const REFUSING_MAX: usize = 64;

/// A source of incoming connections.
pub trait Listener: Send + 'static {
    /// Accepts the next connection. The future must be cancel safe.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<BoxedStream>>;
}

impl Listener for TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<BoxedStream>> {
        Box::pin(async move {
            let (stream, _) = TcpListener::accept(self).await?;
            configure_socket(&stream)?;
            Ok(Box::new(stream) as BoxedStream)
        })
    }
}

/// The options of [`serve_listener`].
#[derive(Clone, Copy, Debug)]
pub struct ServeOptions {
    /// The timeout for a peer's handshake.
    pub hello_timeout: Duration,
    /// The most open connections, including those in the handshake. Further peers are refused.
    pub connections_max: usize,
    /// The limits of each connection.
    pub limits: ServeLimits,
}

impl Default for ServeOptions {
    fn default() -> Self {
        Self { hello_timeout: Duration::from_secs(2), connections_max: 4096, limits: ServeLimits::default() }
    }
}

/// Accepts and serves connections until `cancel` fires, and then waits for them to drain. Dropping the future aborts
/// all connections.
pub async fn serve_listener(
    mut listener: impl Listener,
    me: impl Fn(&Hello) -> Result<Welcome, Refusal> + Send + Sync + 'static,
    service: Arc<dyn Service>,
    options: ServeOptions,
    cancel: CancellationToken,
) {
    let me = Arc::new(me);
    let mut connections = JoinSet::new();
    loop {
        let stream = tokio::select! {
            biased;
            () = cancel.cancelled() => break,
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => match accepted {
                Ok(stream) => stream,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            },
        };
        if connections.len() >= options.connections_max + REFUSING_MAX {
            continue;
        }
        let is_full = connections.len() >= options.connections_max;
        let (me, service, cancel) = (Arc::clone(&me), Arc::clone(&service), cancel.clone());
        connections.spawn(async move {
            let me = |hello: &Hello| if is_full { Err(Refusal::Full) } else { me(hello) };
            if let Err(error) = serve_accepted(stream, me, service, options, cancel).await {
                tracing::debug!(%error, "a connection ended with an error");
            }
        });
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

async fn serve_accepted(
    stream: BoxedStream,
    me: impl Fn(&Hello) -> Result<Welcome, Refusal>,
    service: Arc<dyn Service>,
    options: ServeOptions,
    cancel: CancellationToken,
) -> io::Result<()> {
    let (stream, hello) = tokio::select! {
        () = cancel.cancelled() => return Ok(()),
        accepted = accept_hello(stream, me, Deadline::after(options.hello_timeout)) => accepted?,
    };
    serve_connection(stream, hello, service, options.limits, cancel).await
}
