//! The server's end of a plain or TLS connection, which can be moved to another tokio runtime.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;

use crate::socket::Socket;

/// An accepted connection, with or without TLS.
#[derive(Debug)]
pub enum ServerStream {
    /// An unencrypted connection.
    Plain(Socket),
    /// A TLS connection.
    Encrypted(Box<TlsStream<Socket>>),
}

/// A connection that is detached from its runtime, so that it can be resumed on another one.
#[derive(Debug)]
pub struct ParkedStream(ServerStream);

impl ServerStream {
    /// Detaches the connection from the current runtime. Data that has arrived but was not read yet is preserved.
    pub fn park(mut self) -> io::Result<ParkedStream> {
        self.socket().park()?;
        Ok(ParkedStream(self))
    }

    fn socket(&mut self) -> &mut Socket {
        match self {
            Self::Plain(socket) => socket,
            Self::Encrypted(stream) => stream.get_mut().0,
        }
    }
}

impl ParkedStream {
    /// Attaches the connection to the current runtime.
    pub fn resume(self) -> io::Result<ServerStream> {
        let Self(mut stream) = self;
        stream.socket().resume()?;
        Ok(stream)
    }
}

/// Forwards a method call to the plain or the TLS stream.
macro_rules! either {
    ($stream:expr, $call:ident($($argument:expr),*)) => {
        match $stream.get_mut() {
            ServerStream::Plain(socket) => Pin::new(socket).$call($($argument),*),
            ServerStream::Encrypted(stream) => Pin::new(stream.as_mut()).$call($($argument),*),
        }
    };
}

impl AsyncRead for ServerStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_read(cx, buf))
    }
}

impl AsyncWrite for ServerStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        either!(self, poll_write(cx, buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self, poll_write_vectored(cx, bufs))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_shutdown(cx))
    }
}
