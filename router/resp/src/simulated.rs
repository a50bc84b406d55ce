//! The Redis front end without a socket, for tests and simulations.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use ringhold_router_core::{
    Options, Shared,
    cache::{Cache, ViewCell},
    connections::{Activity, Front, ServeOptions, Stream, TimedIo},
    metrics::Metrics,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio_util::sync::CancellationToken;

use crate::{Common, Redis};

/// Creates a Redis front end with default options on top of `cache`.
pub fn redis_front(view: &ViewCell, cache: &Cache) -> Redis {
    let shared =
        Shared::new(Options::default(), view.clone(), Metrics::new(Vec::new(), &[]), None, CancellationToken::new());
    Redis::new(Arc::new(shared), cache.clone(), Arc::new(Common::default()))
}

/// Sends the raw requests over a new in-memory connection, half-closes it, and returns all replies.
pub async fn exchange(front: &Redis, requests: &str) -> String {
    converse(front, requests, true).await
}

/// Like [`exchange`], but half-closes the connection only if `half_closes` is set. A blocking command needs it to stay
/// open. The future is boxed, so that other crates do not compile the front end again.
pub(crate) fn converse<'a>(front: &'a Redis, requests: &'a str, half_closes: bool) -> BoxFuture<'a, String> {
    const MINUTE: Duration = Duration::from_secs(60);
    let (mut client, server) = duplex(1 << 20);
    let serving = ServeOptions { head_timeout: MINUTE, idle_timeout: MINUTE, write_stall: MINUTE, grace: MINUTE };
    let io = TimedIo::<Box<dyn Stream>>::new(Box::new(server), Activity::begin(CancellationToken::new()), serving);
    let replies = async move {
        client.write_all(requests.as_bytes()).await?;
        if half_closes {
            client.shutdown().await?;
        }
        let mut replies = String::new();
        client.read_to_string(&mut replies).await.map(|_| replies)
    };
    Box::pin(async move {
        let ((), replies) = tokio::join!(front.serve(io, SocketAddr::from(([127, 0, 0, 1], 1))), replies);
        replies.expect("both ends are in this process")
    })
}
