//! Fuzz targets for both ends of an internal RPC connection, whose peer sends arbitrary bytes.

use std::{
    io,
    sync::{Arc, Mutex},
};

use futures_util::future::BoxFuture;
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    wire::{Channel, Method, PROTOCOL_VERSION},
};
use ringhold_rpc::{
    BoxedStream, Call, Caller, CallerOptions, Connector, Deadline, Handled, Hello, ServeLimits, Service, Welcome,
    accept_hello, serve_connection,
};
use tokio::{
    io::{AsyncWriteExt as _, DuplexStream, duplex},
    runtime::{Builder, Runtime},
};
use tokio_util::sync::CancellationToken;

/// The size of the in-memory connection's buffer, which holds a whole input.
const BUFFER_BYTES: usize = 1 << 20;

thread_local! {
    static RUNTIME: Runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
}

/// A service that responds with the request's body.
struct Echo;

impl Service for Echo {
    fn call(&self, call: Call<'_>) -> Handled {
        call.reply.extend_from_slice(&call.body);
        Handled::Replied
    }
}

fn soon() -> Deadline {
    Deadline::after(std::time::Duration::from_secs(5))
}

/// Feeds the input to the server side. If the first byte is even, a valid hello is sent first.
pub(crate) fn calls(input: &[u8]) {
    let Some((choice, body)) = input.split_first() else { return };
    let mut said = if choice % 2 == 0 { hello() } else { Vec::new() };
    said.extend_from_slice(body);
    RUNTIME.with(|runtime| {
        runtime.block_on(async {
            let (_near, far) = saying(&said).await;
            let me = |_: &Hello| Ok(Welcome { cluster: ClusterId(1), node: Some(NodeId(1)) });
            if let Ok((stream, hello)) = accept_hello(far, me, soon()).await {
                let _ =
                    serve_connection(stream, hello, Arc::new(Echo), ServeLimits::default(), CancellationToken::new())
                        .await;
            }
        });
    });
}

/// Feeds the input to the client side. If the first byte is even, a valid welcome is sent first.
pub(crate) fn answers(input: &[u8]) {
    let Some((choice, body)) = input.split_first() else { return };
    let mut said = if choice % 2 == 0 { welcome() } else { Vec::new() };
    said.extend_from_slice(body);
    RUNTIME.with(|runtime| {
        runtime.block_on(async {
            let hello = Hello {
                channel: Channel::Data,
                cluster: ClusterId(0),
                from: None,
                target: None,
                level: FeatureLevel::CURRENT,
            };
            let caller =
                Caller::new(CallerOptions::new("anywhere", hello), Arc::new(Says { said, kept: Mutex::default() }));
            let (one, other) = (caller.call(Method::Point, "one", soon()), caller.call(Method::Point, "other", soon()));
            let _ = tokio::join!(one, other);
            caller.close();
            caller.closed().await;
        });
    });
}

/// Returns both ends of a connection whose first end has sent `said` and then shut down.
async fn saying(said: &[u8]) -> (DuplexStream, DuplexStream) {
    let (mut near, far) = duplex(BUFFER_BYTES);
    near.write_all(said).await.expect("there is room");
    near.shutdown().await.expect("it can end");
    (near, far)
}

/// A connector whose peer sends the same bytes on every connection, and keeps the connection open for the client's
/// writes.
struct Says {
    said: Vec<u8>,
    kept: Mutex<Vec<DuplexStream>>,
}

impl Connector for Says {
    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let (near, far) = saying(&self.said).await;
            self.kept.lock().expect("nobody panicked").push(near);
            Ok(Box::new(far) as BoxedStream)
        })
    }
}

fn hello() -> Vec<u8> {
    let mut bytes = [b"RINGHOLD".as_slice(), &PROTOCOL_VERSION.to_le_bytes(), &[Channel::Data as u8]].concat();
    bytes.resize(36, 0);
    bytes
}

fn welcome() -> Vec<u8> {
    let mut bytes = [b"RINGHOLD".as_slice(), &PROTOCOL_VERSION.to_le_bytes()].concat();
    bytes.resize(28, 0);
    bytes
}
