//! A non-blocking connection, with or without TLS, that carries one request at a time.

use std::{
    io::{self, ErrorKind, Read, Write},
    net::SocketAddr,
    sync::Arc,
};

use mio::{Interest, Registry, Token, net::TcpStream};
use rustls::{ClientConfig, ClientConnection, pki_types::ServerName};

use crate::reply::Reply;

pub struct Connection {
    socket: TcpStream,
    tls: Option<Box<ClientConnection>>,
    /// The bytes that the socket has yet to accept. With TLS, the session holds them instead.
    unsent: Vec<u8>,
    received: Vec<u8>,
}

impl Connection {
    /// Starts to connect, without waiting for the server.
    pub fn open(
        address: SocketAddr,
        tls: Option<&Arc<ClientConfig>>,
        registry: &Registry,
        token: Token,
    ) -> io::Result<Self> {
        let mut socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        registry.register(&mut socket, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Self { socket, tls: tls.map(start_session).transpose()?, unsent: Vec::new(), received: Vec::new() })
    }

    /// Queues a request, and writes as much as the socket accepts.
    pub fn send(&mut self, request: &[u8]) -> io::Result<()> {
        match &mut self.tls {
            Some(session) => session.writer().write_all(request)?,
            None => self.unsent.extend_from_slice(request),
        }
        until_blocked(self.write())
    }

    /// Reads and writes until the socket blocks. Returns the reply once it is complete.
    pub fn advance(&mut self, buffer: &mut [u8]) -> io::Result<Option<Reply>> {
        let read = until_blocked(self.read(buffer));
        // A server may close the connection right after its reply.
        if let Some(mut reply) = Reply::parse(&self.received) {
            self.received.clear();
            reply.is_reusable &= read.is_ok();
            return Ok(Some(reply));
        }
        read?;
        until_blocked(self.write()).map(|()| None)
    }

    fn write(&mut self) -> io::Result<()> {
        while let Some(session) = self.tls.as_mut().filter(|session| session.wants_write()) {
            session.write_tls(&mut self.socket)?;
        }
        while !self.unsent.is_empty() {
            let count = self.socket.write(&self.unsent)?;
            self.unsent.drain(..count);
        }
        Ok(())
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        loop {
            let count = if let Some(session) = &mut self.tls {
                let count = session.read_tls(&mut self.socket)?;
                session.process_new_packets().map_err(io::Error::other)?;
                until_blocked(session.reader().read_to_end(&mut self.received).map(drop))?;
                count
            } else {
                let count = self.socket.read(buffer)?;
                self.received.extend_from_slice(&buffer[..count]);
                count
            };
            if count == 0 {
                return Err(io::Error::new(ErrorKind::UnexpectedEof, "the server closed the connection"));
            }
        }
    }
}

fn start_session(config: &Arc<ClientConfig>) -> io::Result<Box<ClientConnection>> {
    let name = ServerName::try_from("localhost").map_err(io::Error::other)?;
    let mut session = ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
    // The session never holds more than one request.
    session.set_buffer_limit(None);
    Ok(Box::new(session))
}

fn until_blocked(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::WouldBlock { Ok(()) } else { Err(error) })
}
