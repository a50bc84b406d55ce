//! Serving requests on one connection.

use std::net::SocketAddr;

use ringhold_router_core::connections::{Front, Peer, Stream, TimedIo};
use tokio::io::AsyncWriteExt;

use super::{
    fast_path::{FastPath, Left},
    hyper,
};
use crate::api::Api;

impl Front for Api {
    /// Whoever can answers: most requests are plain.
    async fn serve<S: Stream>(&self, mut io: TimedIo<S>, peer: SocketAddr) {
        let peer = Peer { address: peer.ip(), activity: io.activity.clone() };
        let mut fast_path = FastPath::default();
        loop {
            match fast_path.serve(&mut io, self, &peer).await {
                Ok(Left::Others) => {}
                Ok(Left::Nothing) => {
                    let _ = io.shutdown().await;
                    return;
                }
                Err(error) => return tracing::debug!(%error, "a connection ended early"),
            }
            // Apart, so that connections without such requests do not carry what it takes.
            match Box::pin(hyper::serve(io, self, &peer)).await {
                Some(between) => io = between,
                None => return,
            }
        }
    }
}
