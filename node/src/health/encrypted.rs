//! A TLS listener for the health port. Handshakes run concurrently, so that a slow client does not block others.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::serve::Listener;
use ringhold_rpc::tls::Tls;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

/// Timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent handshakes. Further clients wait in the accept queue.
const HANDSHAKES_MAX: usize = 64;
/// Pause after a failed accept, so that the loop does not spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

type Connection = (TlsStream<TcpStream>, SocketAddr);

pub(super) struct Encrypted {
    listener: TcpListener,
    tls: Arc<Tls>,
    handshakes: JoinSet<Option<Connection>>,
}

impl Encrypted {
    pub(super) fn new(listener: TcpListener, tls: Arc<Tls>) -> Self {
        Self { listener, tls, handshakes: JoinSet::new() }
    }

    fn start_handshake(&mut self, stream: TcpStream, from: SocketAddr) {
        let acceptor = TlsAcceptor::from(self.tls.without_clients_certificate());
        self.handshakes.spawn(async move {
            let result = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await;
            Some((result.ok()?.ok()?, from))
        });
    }
}

impl Listener for Encrypted {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Connection {
        loop {
            tokio::select! {
                Some(result) = self.handshakes.join_next() => if let Ok(Some(result)) = result {
                    return result;
                },
                accepted = self.listener.accept(), if self.handshakes.len() < HANDSHAKES_MAX => match accepted {
                    Ok((stream, from)) => self.start_handshake(stream, from),
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                },
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}
