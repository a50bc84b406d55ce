//! The transport abstraction: TCP, or the replacement that a test or a simulation provides.

use std::{io, net::SocketAddr, time::Duration};

use futures_util::future::BoxFuture;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

use crate::{
    hello::{Hello, Welcome, send_hello},
    names::{self, Accept},
    socket::Socket,
    tls,
};

/// A bidirectional byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for S {}

/// A stream of any transport.
pub type BoxedStream = Box<dyn Stream>;

/// Opens connections.
pub trait Connector: Send + Sync + 'static {
    /// Connects to `address` (`host:port`). The caller applies a timeout by dropping the future.
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>>;

    /// Connects to `address` and performs the handshake.
    fn introduce<'a>(
        &'a self,
        address: &'a str,
        hello: &'a Hello,
    ) -> BoxFuture<'a, io::Result<(BoxedStream, Welcome)>> {
        Box::pin(handshake(self.connect(address), hello))
    }

    /// Resolves `address` in the background, so that a later connection need not wait for that. Call it periodically.
    fn prepare(&self, _address: &str) {}
}

/// A TCP connector that sets `TCP_NODELAY`. It tries all addresses of a host name: see [`names`].
#[derive(Clone, Debug)]
pub struct TcpConnector {
    /// The timeout of the attempt to connect to one address.
    pub connect_timeout: Duration,
}

impl Default for TcpConnector {
    fn default() -> Self {
        Self { connect_timeout: Duration::from_secs(1) }
    }
}

impl TcpConnector {
    pub(crate) async fn open(&self, address: &str) -> io::Result<TcpStream> {
        names::connect_accepting(address, Accept::Current, |target| self.open_at(target)).await
    }

    pub(crate) async fn open_at(&self, target: SocketAddr) -> io::Result<TcpStream> {
        let stream = tokio::time::timeout(self.connect_timeout, TcpStream::connect(target))
            .await
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        configure_socket(&stream)?;
        Ok(stream)
    }

    pub(crate) async fn connect_at(&self, target: SocketAddr) -> io::Result<BoxedStream> {
        Ok(Box::new(Socket::new(self.open_at(target).await?)))
    }
}

impl Connector for TcpConnector {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move { Ok(Box::new(Socket::new(self.open(address).await?)) as BoxedStream) })
    }

    fn introduce<'a>(
        &'a self,
        address: &'a str,
        hello: &'a Hello,
    ) -> BoxFuture<'a, io::Result<(BoxedStream, Welcome)>> {
        Box::pin(introduce_at_any(address, hello, |target| self.connect_at(target)))
    }

    fn prepare(&self, address: &str) {
        names::keep_resolved(address);
    }
}

/// Sets the options of either end of an internal connection.
///
/// # Errors
/// The socket is closed.
pub fn configure_socket(stream: &TcpStream) -> io::Result<()> {
    // The kernel would otherwise queue megabytes behind a full link, where they can no longer expire. This does not limit the
    // bytes in flight. A sandbox may lack the option.
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(32 << 10);
    stream.set_nodelay(true)
}

/// Returns the first connection to one of a name's addresses whose handshake succeeds. Outdated addresses are tried only if
/// `hello` names a node, because the handshake then fails with any other.
pub(crate) async fn introduce_at_any<F: Future<Output = io::Result<BoxedStream>>>(
    address: &str,
    hello: &Hello,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<(BoxedStream, Welcome)> {
    let accept = if hello.target.is_some() { Accept::LastGood } else { Accept::Current };
    names::connect_accepting(address, accept, move |target| handshake(connect(target), hello)).await
}

async fn handshake(
    connecting: impl Future<Output = io::Result<BoxedStream>>,
    hello: &Hello,
) -> io::Result<(BoxedStream, Welcome)> {
    let mut stream = connecting.await?;
    let welcome = send_hello(&mut stream, hello).await.map_err(tls::explained)?;
    Ok((stream, welcome))
}
