//! Serves one connection, switching between the fast path and hyper as its requests require.

use std::{net::SocketAddr, pin::pin};

use ringhold_router_core::{
    connections::{Front, Peer, Stream, TimedIo},
    usage,
};
use tokio::io::AsyncWriteExt;

use super::{
    fast_path::{Exit, FastPath},
    hyper,
};
use crate::routing::Api;

impl Front for Api {
    async fn serve<S: Stream>(&self, io: TimedIo<S>, peer: SocketAddr) {
        let client = self.usage().clients.register(usage::ClientProtocol::Rest, peer, io.activity.clone());
        self.usage().meter(Some(&client), pin!(self.serve_metered(io, peer))).await;
    }
}

impl Api {
    /// Serves requests on the fast path, and hands the connection to hyper for each request that the fast path
    /// declines.
    async fn serve_metered<S: Stream>(&self, mut io: TimedIo<S>, peer: SocketAddr) {
        let peer = Peer { address: peer.ip(), activity: io.activity.clone() };
        let mut fast_path = FastPath::default();
        loop {
            match fast_path.serve(&mut io, self, &peer).await {
                Ok(Exit::NeedsHyper) => {}
                Ok(Exit::Close) => {
                    let _ = io.shutdown().await;
                    return;
                }
                Err(error) => return tracing::debug!(%error, "a connection ended early"),
            }
            // Boxed, so that hyper's large future does not enlarge connections that never need it.
            match Box::pin(hyper::serve(io, self, &peer)).await {
                Some(between) => io = between,
                None => return,
            }
            usage::end_request();
        }
    }
}
