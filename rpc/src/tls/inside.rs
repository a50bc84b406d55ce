//! Mutual TLS for the internal protocol: each side presents a certificate, and verifies the other's.

use std::{io, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{net::TcpStream, time::Instant};
use tokio_rustls::{
    TlsAcceptor, TlsConnector, client,
    rustls::{
        ClientConfig, ServerConfig,
        client::{Resumption, verify_server_name},
        pki_types::{CertificateDer, ServerName},
        server::{ParsedCertificate, WebPkiClientVerifier},
        version::TLS13,
    },
};

use super::{
    files::{Fault, Files},
    followed::Followed,
    identity::{Identity, Role},
    stream::{ServerStream, Socket},
};

/// The first byte of a TLS connection, which is the type of a handshake record. The plain protocol begins with a letter
/// instead.
const HANDSHAKE: u8 = 22;
/// The shortest interval between two log warnings about failed handshakes.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The TLS configuration of all internal connections of a process.
#[derive(Debug)]
pub struct Tls {
    followed: Followed<Configs>,
    /// Whether unencrypted connections are allowed too, while a cluster migrates to TLS.
    allows_plain: bool,
    /// The instant of the last warning about a failed handshake. The lock is held only to check and update it.
    warned_at: Mutex<Option<Instant>>,
}

/// The identity and the rustls configurations that are built from the files.
#[derive(Debug)]
struct Configs {
    me: Identity,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    health: Arc<ServerConfig>,
}

/// The authenticated peer of a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The peer's role, which determines the methods that it may call.
    pub role: Role,
    /// The peer's certificate, or `None` on an unencrypted connection.
    certificate: Option<CertificateDer<'static>>,
}

impl Peer {
    /// The peer of an unencrypted connection, which is trusted as a node.
    const TRUSTED: Self = Self { role: Role::Node, certificate: None };

    /// Returns whether the peer has a node certificate that is valid for the host of `address` (`host:port`). Always
    /// true on an unencrypted connection.
    pub fn is_at(&self, address: &str) -> bool {
        let Some(certificate) = &self.certificate else { return true };
        let is_good = |name| verify_server_name(&ParsedCertificate::try_from(certificate)?, &name);
        self.role == Role::Node && host_of(address).is_ok_and(|name| is_good(name).is_ok())
    }
}

impl Tls {
    /// Loads the files. `allows_plain` is for migrating a cluster to TLS: unencrypted connections are then accepted
    /// too, and are used for peers that do not support TLS.
    pub fn load(files: Files, allows_plain: bool) -> Result<Self, Fault> {
        let watched = vec![files.certificate.clone(), files.key.clone(), files.ca.clone()];
        let followed = Followed::load("the internal protocol", watched, move || Configs::read(&files))?;
        Ok(Self { followed, allows_plain, warned_at: Mutex::new(None) })
    }

    /// Reloads the files whenever they change, for as long as this future is polled.
    pub async fn follow(&self) {
        self.followed.follow().await;
    }

    /// Returns the identity in this process's own certificate.
    pub fn identity(&self) -> Identity {
        self.followed.current().me.clone()
    }

    /// Returns a server configuration that presents this process's certificate but requests no client certificate. It
    /// is meant for ports such as the health and metrics port.
    pub fn without_clients_certificate(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.followed.current().health)
    }

    /// Returns whether to fall back on an unencrypted connection after the TLS handshake has failed with `error`.
    pub(super) fn may_be_plain(&self, error: &io::Error) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        self.allows_plain && matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
    }

    /// Performs the TLS handshake with the node at `address`, and verifies that it is a node of this cluster.
    pub(super) async fn connect(&self, address: &str, stream: TcpStream) -> io::Result<client::TlsStream<TcpStream>> {
        let configs = self.followed.current();
        let connected = TlsConnector::from(Arc::clone(&configs.client)).connect(host_of(address)?, stream).await;
        let connected = connected.and_then(|stream| {
            let peer = configs.check(stream.get_ref().1.peer_certificates())?;
            if peer.role == Role::Node {
                Ok(stream)
            } else {
                Err(invalid_peer("the certificate is a router's, not a node's"))
            }
        });
        connected.inspect_err(|error| self.log_failure(address, error))
    }

    async fn accept(&self, stream: TcpStream) -> io::Result<(ServerStream, Peer)> {
        if self.allows_plain && !is_tls(&stream).await? {
            return Ok((ServerStream::Plain(Socket::Live(stream)), Peer::TRUSTED));
        }
        let from = stream.peer_addr()?;
        let configs = self.followed.current();
        let accepted = TlsAcceptor::from(Arc::clone(&configs.server)).accept(Socket::Live(stream)).await;
        let accepted = accepted.and_then(|stream| {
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
            tracing::warn!(peer, %error, "a connection inside the cluster failed for its certificate or protocol");
        }
    }
}

impl Configs {
    fn read(files: &Files) -> Result<Self, Fault> {
        let [certificate, key, ca] = files.named();
        let (chain, key) = (certificate.certificates()?, key.private_key()?);
        let me = Identity::of(&chain[0]).map_err(|fault| Fault::Identity { path: files.certificate.clone(), fault })?;
        let (roots, provider) = (Arc::new(ca.roots()?), Arc::new(super::crypto_provider()));
        let server = || ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(&[&TLS13]);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let mut inside = server()
            .map_err(Fault::unfit)?
            .with_client_cert_verifier(clients.map_err(Fault::unfit)?)
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(Fault::unfit)?;
        inside.send_tls13_tickets = 0;
        let health = server().map_err(Fault::unfit)?.with_no_client_auth();
        let health = health.with_single_cert(chain.clone(), key.clone_key()).map_err(Fault::unfit)?;
        let client = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&[&TLS13]);
        let client = client.map_err(Fault::unfit)?.with_root_certificates(roots);
        let mut client = client.with_client_auth_cert(chain, key).map_err(Fault::unfit)?;
        client.resumption = Resumption::disabled();
        Ok(Self { me, server: Arc::new(inside), client: Arc::new(client), health: Arc::new(health) })
    }

    /// Checks that the peer's certificate names this cluster, and returns the peer. rustls has already verified the
    /// issuer and the validity period.
    fn check(&self, certificates: Option<&[CertificateDer<'static>]>) -> io::Result<Peer> {
        let certificate = certificates.and_then(<[_]>::first).ok_or_else(|| invalid_peer("there is no certificate"))?;
        let Identity { cluster, role } = Identity::of(certificate).map_err(|fault| invalid_peer(&fault))?;
        if cluster != self.me.cluster {
            return Err(invalid_peer(&format!(
                "the certificate is for the cluster {cluster:?}, not {:?}",
                self.me.cluster
            )));
        }
        Ok(Peer { role, certificate: Some(certificate.clone()) })
    }
}

/// Performs the server's TLS handshake if `tls` is set, and returns the stream and the peer. It has no timeout of its
/// own.
pub async fn greet(stream: TcpStream, tls: Option<&Tls>) -> io::Result<(ServerStream, Peer)> {
    match tls {
        None => Ok((ServerStream::Plain(Socket::Live(stream)), Peer::TRUSTED)),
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

/// Returns the host of `address` (`host:port`), as the name for which a certificate must be valid.
fn host_of(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "no host name"))
}

fn invalid_peer(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_owned())
}
