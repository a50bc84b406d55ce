//! Serving requests on one connection.

use std::net::SocketAddr;

use tokio::io::AsyncWriteExt;

use super::{
    full,
    quick::{Left, Quick},
};
use crate::{
    api::Api,
    connections::{Front, Peer, Stream, TimedIo},
};

impl Front for Api {
    /// Whoever can answers: most requests are plain.
    async fn serve<S: Stream>(&self, mut io: TimedIo<S>, peer: SocketAddr) {
        let peer = Peer { address: peer.ip(), activity: io.activity.clone() };
        let mut quick = Quick::default();
        loop {
            match quick.serve(&mut io, self, &peer).await {
                Ok(Left::Others) => {}
                Ok(Left::Nothing) => {
                    let _ = io.shutdown().await;
                    return;
                }
                Err(error) => return tracing::debug!(%error, "a connection ended early"),
            }
            // Apart, so that connections without such requests do not carry what it takes.
            match Box::pin(full::serve(io, self, &peer)).await {
                Some(between) => io = between,
                None => return,
            }
        }
    }
}
