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
const GREETING_MAX: Duration = Duration::from_secs(5);
/// Maximum number of concurrent handshakes. Further clients wait in the accept queue.
const GREETINGS_MAX: usize = 64;
/// Pause after a failed accept, so that the loop does not spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

type Greeted = (TlsStream<TcpStream>, SocketAddr);

pub(super) struct Encrypted {
    listener: TcpListener,
    tls: Arc<Tls>,
    greetings: JoinSet<Option<Greeted>>,
}

impl Encrypted {
    pub(super) fn new(listener: TcpListener, tls: Arc<Tls>) -> Self {
        Self { listener, tls, greetings: JoinSet::new() }
    }

    fn greet(&mut self, stream: TcpStream, from: SocketAddr) {
        let acceptor = TlsAcceptor::from(self.tls.without_clients_certificate());
        self.greetings.spawn(async move {
            let greeted = timeout(GREETING_MAX, acceptor.accept(stream)).await;
            Some((greeted.ok()?.ok()?, from))
        });
    }
}

impl Listener for Encrypted {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Greeted {
        loop {
            tokio::select! {
                Some(greeted) = self.greetings.join_next() => if let Ok(Some(greeted)) = greeted {
                    return greeted;
                },
                accepted = self.listener.accept(), if self.greetings.len() < GREETINGS_MAX => match accepted {
                    Ok((stream, from)) => self.greet(stream, from),
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                },
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}
