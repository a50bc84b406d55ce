//! Opens connections of the internal protocol.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

use super::{inside::Tls, mismatch::peer_may_be_plain};
use crate::{
    hello::{Hello, Welcome},
    names::{self, Accept},
    transport::{BoxedStream, Connector, TcpConnector, introduce_at_any},
};

/// Returns the connector for calls to nodes: TLS if `tls` is set, and plain TCP otherwise.
pub fn connector(tls: Option<Arc<Tls>>) -> Arc<dyn Connector> {
    match tls {
        Some(tls) => Arc::new(Encrypted { tls, tcp: TcpConnector::default() }),
        None => Arc::new(TcpConnector::default()),
    }
}

/// The timeout of the check whether a server requires TLS.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The first byte of a TLS alert.
pub(crate) const ALERT: u8 = 21;

/// Returns whether the server at `address` requires TLS, by checking that it responds to plain text with a TLS alert.
/// It needs no certificate.
pub async fn speaks_only_tls(address: &str) -> bool {
    let greeted = timeout(RESPONSE_TIMEOUT, async {
        let mut stream = TcpConnector::default().open(address).await?;
        stream.write_all(b"RINGHOLD").await?;
        stream.read_u8().await
    });
    matches!(greeted.await, Ok(Ok(ALERT)))
}

struct Encrypted {
    tls: Arc<Tls>,
    tcp: TcpConnector,
}

impl Encrypted {
    async fn connect_at(&self, address: &str, target: SocketAddr) -> io::Result<BoxedStream> {
        match self.tls.connect(address, self.tcp.open_at(target).await?).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) if is_closed(&error) && self.tls.allows_plain => self.tcp.connect_at(target).await,
            Err(error) if is_closed(&error) => Err(peer_may_be_plain()),
            Err(error) => Err(error),
        }
    }
}

impl Connector for Encrypted {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(names::connect_accepting(address, Accept::Current, |target| self.connect_at(address, target)))
    }

    fn introduce<'a>(
        &'a self,
        address: &'a str,
        hello: &'a Hello,
    ) -> BoxFuture<'a, io::Result<(BoxedStream, Welcome)>> {
        Box::pin(introduce_at_any(address, hello, |target| self.connect_at(address, target)))
    }

    fn prepare(&self, address: &str) {
        self.tcp.prepare(address);
    }
}

/// Returns whether the peer has closed the connection, as a node without TLS does when it receives a TLS handshake.
fn is_closed(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
