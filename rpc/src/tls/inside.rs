//! Mutual TLS for the internal protocol: each side presents a certificate, and verifies the other's.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{net::TcpStream, time::Instant};
use tokio_rustls::{TlsAcceptor, client, rustls::ServerConfig};

use super::{
    configs::{Configs, INTERNAL, Peer},
    derived::Derived,
    expiry::unix_now,
    files::{Fault, Files},
    followed::Followed,
    holder::Holder,
    identity::{Identity, Role},
    mismatch::explained,
    peer_checks::PeerChecks,
    secret::ClusterSecret,
    stream::ServerStream,
};
use crate::socket::Socket;

/// The first byte of a TLS connection, which is the type of a handshake record. The plain protocol begins with a letter
/// instead.
const HANDSHAKE: u8 = 22;
/// The shortest interval between two log warnings about failed handshakes.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The TLS configuration of all internal connections of a process.
#[derive(Debug)]
pub struct Tls {
    source: Source,
    peer_checks: PeerChecks,
    /// Whether unencrypted connections are allowed too, while a cluster migrates to TLS.
    pub(super) allows_plain: bool,
    /// The instant of the last warning about a failed handshake. The lock is held only to check and update it.
    warned_at: Mutex<Option<Instant>>,
}

/// Where a process's certificate comes from.
#[derive(Debug)]
enum Source {
    /// Files, with the process that they must suit if it is known.
    Files(Followed<Configs>, Option<Holder>),
    Secret(Derived),
}

impl Tls {
    /// Loads the files. `allows_plain` is for migrating a cluster to TLS: unencrypted connections are then accepted
    /// too, and are used for peers that do not support TLS.
    pub fn load(files: Files, allows_plain: bool) -> Result<Self, Fault> {
        Ok(Self::new(Source::Files(followed(files)?, None), allows_plain))
    }

    /// Like [`Self::load`], for a process in `role` that advertises `address` if it is a node. A renewal that peers
    /// would refuse from that process is ignored and reported, as long as the certificate in use is good.
    pub fn load_for(files: Files, role: Role, address: Option<&str>, allows_plain: bool) -> Result<Self, Fault> {
        let holder = Holder { role, address: address.map(str::to_owned) };
        let (path, judge) = (files.certificate.clone(), holder.clone());
        let followed = followed(files)?.with_veto(move |present, new| {
            let now = unix_now();
            let flaw = judge.flaw(new, now).filter(|_| judge.flaw(present, now).is_none())?;
            Some(format!("peers would refuse {}, because {flaw}", path.display()))
        });
        Ok(Self::new(Source::Files(followed, Some(holder)), allows_plain))
    }

    /// Issues a certificate for `role` from the cluster secret. A node's is also valid for loopback and for the hosts
    /// of `addresses` (`host:port`), which only callers of its health port need. `allows_plain` is as for [`Self::load`].
    pub fn derive(secret: &ClusterSecret, role: Role, addresses: &[String], allows_plain: bool) -> Result<Self, Fault> {
        Ok(Self::new(Source::Secret(Derived::new(secret, role, addresses, unix_now())?), allows_plain))
    }

    fn new(source: Source, allows_plain: bool) -> Self {
        Self { source, peer_checks: PeerChecks::default(), allows_plain, warned_at: Mutex::new(None) }
    }

    /// Reloads the files whenever they change, or renews the certificate from the cluster secret, for as long as this
    /// future is polled.
    pub async fn follow(&self) {
        match &self.source {
            Source::Files(followed, _) => followed.follow().await,
            Source::Secret(derived) => derived.follow().await,
        }
    }

    /// Like [`Self::follow`], and checks that the nodes at the addresses from `nodes` still accept new connections:
    /// after each reload, and once per `interval`. A cluster secret needs no checks, because it changes only with a
    /// restart, which closes the connections.
    pub async fn follow_and_check(&self, nodes: impl Fn() -> Vec<String>, interval: Duration) {
        let checking = async {
            if matches!(self.source, Source::Files(..)) {
                self.peer_checks.run(self, nodes, interval).await;
            }
        };
        tokio::join!(self.follow(), checking);
    }

    /// Returns why new connections fail, by address, according to the last checks of [`Self::follow_and_check`].
    pub fn failed_checks(&self) -> BTreeMap<String, String> {
        self.peer_checks.failures()
    }

    /// Returns a warning if peers must refuse the certificate in use, which was loaded with [`Self::load_for`].
    pub fn warning(&self) -> Option<String> {
        let Source::Files(followed, Some(holder)) = &self.source else { return None };
        let flaw = holder.flaw(&followed.current(), unix_now())?;
        Some(format!("peers refuse the certificate in RINGHOLD_INTERNAL_CERT_FILE, because {flaw}"))
    }

    /// Returns the identity in this process's own certificate.
    pub fn identity(&self) -> Identity {
        self.configs().me.clone()
    }

    /// Returns a server configuration that presents this process's certificate but requests no client certificate. It
    /// is meant for ports such as the health and metrics port.
    pub fn without_clients_certificate(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.configs().health)
    }

    pub(super) fn configs(&self) -> Arc<Configs> {
        match &self.source {
            Source::Files(followed, _) => followed.current(),
            Source::Secret(derived) => derived.current(),
        }
    }

    /// Performs the TLS handshake with the node at `address`, and verifies that it is a node of this cluster.
    pub(super) async fn connect(&self, address: &str, stream: TcpStream) -> io::Result<client::TlsStream<Socket>> {
        self.configs().connect(address, stream).await.inspect_err(|error| self.log_failure(address, error))
    }

    async fn accept(&self, stream: TcpStream) -> io::Result<(ServerStream, Peer)> {
        if self.allows_plain && !is_tls(&stream).await? {
            return Ok((ServerStream::Plain(Socket::new(stream)), Peer::TRUSTED));
        }
        let from = stream.peer_addr()?;
        let configs = self.configs();
        let accepted = TlsAcceptor::from(Arc::clone(&configs.server)).accept(Socket::new(stream)).await;
        let accepted = accepted.map_err(explained).and_then(|stream| {
            let peer = configs.check(stream.get_ref().1.peer_certificates())?;
            Ok((ServerStream::Encrypted(Box::new(stream)), peer))
        });
        accepted.inspect_err(|error| self.log_failure(&from.to_string(), error))
    }

    /// Logs a handshake that failed because of its certificate or protocol. The warnings are rate-limited, so that
    /// unknown peers cannot flood the log. A peer that only connects and disconnects, such as a port probe, is not
    /// logged.
    fn log_failure(&self, peer: &str, error: &io::Error) {
        let now = Instant::now();
        let mut last = self.warned_at.lock();
        if error.kind() == io::ErrorKind::InvalidData && last.is_none_or(|last| now - last >= WARNING_INTERVAL) {
            *last = Some(now);
            drop(last);
            tracing::warn!(peer, %error, "the TLS handshake of an internal connection failed, because of a certificate or protocol mismatch");
        }
    }
}

/// Performs the server's TLS handshake if `tls` is set, and returns the stream and the peer. It has no timeout of its
/// own.
pub async fn greet(stream: TcpStream, tls: Option<&Tls>) -> io::Result<(ServerStream, Peer)> {
    match tls {
        None => Ok((ServerStream::Plain(Socket::new(stream)), Peer::TRUSTED)),
        // The future is boxed, so that plain connections do not pay for the size of the TLS state.
        Some(tls) => Box::pin(tls.accept(stream)).await,
    }
}

async fn is_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    match stream.peek(&mut first).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(first[0] == HANDSHAKE),
    }
}

fn followed(files: Files) -> Result<Followed<Configs>, Fault> {
    let watched = vec![files.certificate.clone(), files.key.clone(), files.ca.clone()];
    Followed::load(INTERNAL, watched, move || Configs::read(&files))
}
