//! The first bytes of a connection's first request, which let a server choose a thread before it serves any call.

use std::{io, sync::Arc};

use ringhold_model::wire::Method;
use tokio::io::AsyncReadExt as _;
use tokio_util::sync::CancellationToken;

use crate::{
    frame,
    hello::Hello,
    serve::{ServeLimits, Service},
    session::Session,
    transport::Stream,
};

/// The bytes that have been read from a connection since its handshake. They are never a whole request.
#[derive(Debug, Default)]
pub struct Opening {
    bytes: [u8; frame::METHOD_AT + 1],
    len: usize,
}

impl Opening {
    /// Waits until the peer sends something or disconnects. Dropping the future loses no data.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn read(stream: &mut impl Stream) -> io::Result<Self> {
        let mut opening = Self::default();
        opening.len = stream.read(&mut opening.bytes).await?;
        Ok(opening)
    }

    /// Returns the method of the first call. Returns `None` for a probe or an unknown method, or if too few bytes arrived.
    pub fn method(&self) -> Option<Method> {
        frame::peek_method(&self.bytes[..self.len])
    }

    /// Like [`serve_connection`](crate::serve_connection), for the stream from which these bytes were read.
    ///
    /// # Errors
    /// The connection broke, or was closed because of a protocol violation or a limit.
    pub async fn serve(
        self,
        stream: impl Stream,
        hello: Hello,
        service: Arc<dyn Service>,
        limits: ServeLimits,
        cancel: CancellationToken,
    ) -> io::Result<()> {
        let mut session = Session::new(stream, hello, service, limits);
        session.receive(&self.bytes[..self.len])?;
        session.run(&cancel).await
    }
}
