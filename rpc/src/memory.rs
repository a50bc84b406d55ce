//! An in-process network for tests. Connections are in-memory buffers, addresses are plain names, and the link between
//! two addresses can be cut, healed or reset.
//!
//! A cut acts like a firewall that drops packets: nothing arrives, nothing fails, and connecting hangs. After healing,
//! the bytes in flight arrive. A reset acts like a crash: connections break at once.

use std::{
    collections::HashMap,
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex},
    sync::mpsc,
};

use crate::{
    listen::Listener,
    transport::{BoxedStream, Connector},
};

/// The bytes that may be in flight in one direction before a writer blocks. That is about the size of a socket buffer.
const BUFFER_BYTES: usize = 64 << 10;
/// The most connections that may wait to be accepted.
const BACKLOG: usize = 64;

/// An in-process network. It is cheap to clone, and clones share the same network.
#[derive(Clone, Debug, Default)]
pub struct MemoryNetwork(Arc<Mutex<Addresses>>);

#[derive(Debug, Default)]
struct Addresses {
    listeners: HashMap<String, mpsc::Sender<MemoryStream>>,
    wires: HashMap<(String, String), Arc<Wire>>,
}

/// The link between two addresses, which all connections between them share.
#[derive(Debug, Default)]
struct Wire(Mutex<WireState>);

#[derive(Debug, Default)]
struct WireState {
    is_cut: bool,
    /// The number of resets so far. A connection that was opened before the latest reset is broken.
    generation: u64,
    /// The tasks to wake when the link is next cut, healed or reset.
    wakers: Vec<Waker>,
}

impl MemoryNetwork {
    /// Listens at `address`, replacing any earlier listener there.
    pub fn bind(&self, address: &str) -> MemoryListener {
        let (sender, accepted) = mpsc::channel(BACKLOG);
        self.0.lock().listeners.insert(address.to_owned(), sender);
        MemoryListener { accepted }
    }

    /// Returns a connector whose connections originate at the address `from`.
    pub fn connector(&self, from: &str) -> Arc<dyn Connector> {
        Arc::new(MemoryConnector { network: self.clone(), from: from.to_owned() })
    }

    /// Blocks all traffic between the two addresses.
    pub fn cut(&self, one: &str, other: &str) {
        self.wire(one, other).change(|state| state.is_cut = true);
    }

    /// Lets traffic between the two addresses flow again, including the bytes that were in flight.
    pub fn heal(&self, one: &str, other: &str) {
        self.wire(one, other).change(|state| state.is_cut = false);
    }

    /// Breaks the open connections between the two addresses. New ones can still be opened.
    pub fn reset(&self, one: &str, other: &str) {
        self.wire(one, other).change(|state| state.generation += 1);
    }

    fn wire(&self, one: &str, other: &str) -> Arc<Wire> {
        let (low, high) = if one <= other { (one, other) } else { (other, one) };
        Arc::clone(self.0.lock().wires.entry((low.to_owned(), high.to_owned())).or_default())
    }

    async fn connect(&self, from: &str, to: &str) -> io::Result<BoxedStream> {
        let wire = self.wire(from, to);
        let generation = wire.passable().await;
        let listener = self.0.lock().listeners.get(to).cloned();
        let listener = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
        let (near, far) = duplex(BUFFER_BYTES);
        let end = |inner| MemoryStream { inner, wire: Arc::clone(&wire), generation };
        listener.send(end(far)).await.map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(Box::new(end(near)))
    }
}

impl Wire {
    fn change(&self, change: impl FnOnce(&mut WireState)) {
        let wakers = {
            let mut state = self.0.lock();
            change(&mut state);
            std::mem::take(&mut state.wakers)
        };
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Waits until the link is not cut, and returns the number of its resets so far.
    async fn passable(&self) -> u64 {
        std::future::poll_fn(|cx| {
            let mut state = self.0.lock();
            state.register_waker(cx);
            if state.is_cut { Poll::Pending } else { Poll::Ready(state.generation) }
        })
        .await
    }
}

impl WireState {
    fn register_waker(&mut self, cx: &Context<'_>) {
        if !self.wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
            self.wakers.push(cx.waker().clone());
        }
    }
}

struct MemoryConnector {
    network: MemoryNetwork,
    from: String,
}

impl Connector for MemoryConnector {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(self.network.connect(&self.from, address))
    }
}

/// A listener on a [`MemoryNetwork`]. Once it is dropped, connections to its address are refused.
pub struct MemoryListener {
    accepted: mpsc::Receiver<MemoryStream>,
}

impl fmt::Debug for MemoryListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryListener").finish_non_exhaustive()
    }
}

impl Listener for MemoryListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<BoxedStream>> {
        Box::pin(async move {
            let stream = self.accepted.recv().await.ok_or(io::ErrorKind::NotConnected)?;
            Ok(Box::new(stream) as BoxedStream)
        })
    }
}

/// One end of a connection.
#[derive(Debug)]
struct MemoryStream {
    inner: DuplexStream,
    wire: Arc<Wire>,
    generation: u64,
}

impl MemoryStream {
    /// Returns `Pending` while the link is cut, and an error once it has been reset.
    fn poll_wire(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.wire.0.lock();
        if state.generation != self.generation {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        state.register_waker(cx);
        if state.is_cut { Poll::Pending } else { Poll::Ready(Ok(())) }
    }
}

impl AsyncRead for MemoryStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        std::task::ready!(self.poll_wire(cx))?;
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        std::task::ready!(self.poll_wire(cx))?;
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
