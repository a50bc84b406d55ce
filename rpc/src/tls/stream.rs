//! The server's end of a plain or TLS connection, which can be moved to another tokio runtime.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::server::TlsStream;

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

/// A TCP socket that can be moved between runtimes.
#[derive(Debug)]
pub enum Socket {
    /// The socket is registered with a runtime.
    Live(TcpStream),
    /// The socket is registered with no runtime, while it is being moved.
    Parked(std::net::TcpStream),
    /// Moving the socket failed, and it is closed.
    Lost,
}

impl ServerStream {
    /// Detaches the connection from the current runtime. Data that has arrived but was not read yet is preserved.
    pub fn park(mut self) -> io::Result<ParkedStream> {
        self.socket().change(|socket| match socket {
            Socket::Live(stream) => stream.into_std().map(Socket::Parked),
            other => Ok(other),
        })?;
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
        stream.socket().change(|socket| match socket {
            Socket::Parked(stream) => TcpStream::from_std(stream).map(Socket::Live),
            other => Ok(other),
        })?;
        Ok(stream)
    }
}

impl Socket {
    fn change(&mut self, change: impl FnOnce(Self) -> io::Result<Self>) -> io::Result<()> {
        *self = change(std::mem::replace(self, Self::Lost))?;
        Ok(())
    }

    fn live(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        match self {
            Self::Live(stream) => Ok(Pin::new(stream)),
            Self::Parked(_) | Self::Lost => Err(io::ErrorKind::NotConnected.into()),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.live()?.poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.live()?.poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.live()?.poll_write_vectored(cx, bufs)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.live()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.live()?.poll_shutdown(cx)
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
