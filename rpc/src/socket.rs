//! A TCP socket that follows its task from one runtime to another.

use std::{
    io, mem,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use crate::placement::Home;

/// A TCP socket that registers with the worker that polls it.
#[derive(Debug)]
pub struct Socket {
    state: State,
    home: Home,
}

#[derive(Debug)]
enum State {
    /// The socket is registered with a runtime.
    Live(TcpStream),
    /// The socket is registered with no runtime, while it is being moved.
    Parked(std::net::TcpStream),
    /// Moving the socket failed, and it is closed.
    Lost,
}

impl Socket {
    pub(crate) fn new(stream: TcpStream) -> Self {
        Self { state: State::Live(stream), home: Home::current() }
    }

    /// Detaches the socket from its runtime.
    pub(crate) fn park(&mut self) -> io::Result<()> {
        self.state = match mem::replace(&mut self.state, State::Lost) {
            State::Live(stream) => State::Parked(stream.into_std()?),
            other => other,
        };
        Ok(())
    }

    /// Attaches the socket to the current runtime.
    #[cold]
    pub(crate) fn resume(&mut self) -> io::Result<()> {
        self.park()?;
        if let State::Parked(stream) = mem::replace(&mut self.state, State::Lost) {
            *self = Self::new(TcpStream::from_std(stream)?);
        }
        Ok(())
    }

    #[inline]
    fn live(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if self.home != Home::current() {
            self.resume()?;
        }
        match &mut self.state {
            State::Live(stream) => Ok(Pin::new(stream)),
            State::Parked(_) | State::Lost => Err(io::ErrorKind::NotConnected.into()),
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

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.live()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.live()?.poll_shutdown(cx)
    }
}
