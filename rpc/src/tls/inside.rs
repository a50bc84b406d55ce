//! The internal protocol over TLS: both sides show a certificate, and check the other's.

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

/// The first byte of whoever greets over TLS: a record of the handshake. Ringhold's own protocol begins with a letter.
const HANDSHAKE: u8 = 22;
/// Shortest time between two lines of the log about strangers.
const COMPLAINT_PAUSE: Duration = Duration::from_secs(10);

/// The certificate in force, for all internal connections of a process.
#[derive(Debug)]
pub struct Tls {
    followed: Followed<Configs>,
    /// Whether those who do not speak TLS yet are spoken to.
    allows_plain: bool,
    /// When a stranger was last noted. Locked for as long as it takes to look.
    complained_at: Mutex<Option<Instant>>,
}

/// What is made of the files.
#[derive(Debug)]
struct Configs {
    me: Identity,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    health: Arc<ServerConfig>,
}

/// Who is on the other side of a connection that was accepted.
#[derive(Clone, Debug)]
pub struct Peer {
    /// What it may ask for.
    pub role: Role,
    /// `None`: it was not asked for one.
    certificate: Option<CertificateDer<'static>>,
}

impl Peer {
    /// Somebody on a network on which everybody is trusted.
    const TRUSTED: Self = Self { role: Role::Node, certificate: None };

    /// Whether it may be the node that is reached at `address` (`host:port`).
    pub fn is_at(&self, address: &str) -> bool {
        let Some(certificate) = &self.certificate else { return true };
        let is_good = |name| verify_server_name(&ParsedCertificate::try_from(certificate)?, &name);
        self.role == Role::Node && host_of(address).is_ok_and(|name| is_good(name).is_ok())
    }
}

impl Tls {
    /// Reads the files. With `allows_plain`, connections in the clear are accepted too, and opened to those who speak nothing
    /// else: for the time in which a cluster changes to TLS.
    pub fn load(files: Files, allows_plain: bool) -> Result<Self, Fault> {
        let watched = vec![files.certificate.clone(), files.key.clone(), files.ca.clone()];
        let followed = Followed::load("the internal protocol", watched, move || Configs::read(&files))?;
        Ok(Self { followed, allows_plain, complained_at: Mutex::new(None) })
    }

    /// Takes new files when they change, for as long as it is polled.
    pub async fn follow(&self) {
        self.followed.follow().await;
    }

    /// Whom the own certificate is for.
    pub fn identity(&self) -> Identity {
        self.followed.current().me.clone()
    }

    /// For a port that shows the same certificate and asks for none, such as that of health and metrics.
    pub fn without_clients_certificate(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.followed.current().health)
    }

    /// Whether a peer that fails with `error` may be spoken to in the clear.
    pub(super) fn may_be_plain(&self, error: &io::Error) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        self.allows_plain && matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
    }

    /// Greets the node at `address` and checks who answers.
    pub(super) async fn connect(&self, address: &str, stream: TcpStream) -> io::Result<client::TlsStream<TcpStream>> {
        let configs = self.followed.current();
        let connected = TlsConnector::from(Arc::clone(&configs.client)).connect(host_of(address)?, stream).await;
        let connected = connected.and_then(|stream| {
            let peer = configs.check(stream.get_ref().1.peer_certificates())?;
            if peer.role == Role::Node {
                Ok(stream)
            } else {
                Err(stranger("the certificate is a router's, not a node's"))
            }
        });
        connected.inspect_err(|error| self.complain(address, error))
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
        accepted.inspect_err(|error| self.complain(&from.to_string(), error))
    }

    /// Notes a peer that is refused, now and then: strangers must not fill the log. One that only looks whether somebody
    /// listens is none.
    fn complain(&self, peer: &str, error: &io::Error) {
        let now = Instant::now();
        let mut last = self.complained_at.lock();
        if error.kind() == io::ErrorKind::InvalidData && last.is_none_or(|last| now - last >= COMPLAINT_PAUSE) {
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

    /// Who shows `certificates`, of which the authority and the time were checked.
    fn check(&self, certificates: Option<&[CertificateDer<'static>]>) -> io::Result<Peer> {
        let certificate = certificates.and_then(<[_]>::first).ok_or_else(|| stranger("there is no certificate"))?;
        let Identity { cluster, role } = Identity::of(certificate).map_err(|fault| stranger(&fault))?;
        if cluster != self.me.cluster {
            return Err(stranger(&format!(
                "the certificate is for the cluster {cluster:?}, not {:?}",
                self.me.cluster
            )));
        }
        Ok(Peer { role, certificate: Some(certificate.clone()) })
    }
}

/// Greets a caller, over TLS where that is set up. The caller of this bounds the time.
pub async fn greet(stream: TcpStream, tls: Option<&Tls>) -> io::Result<(ServerStream, Peer)> {
    match tls {
        None => Ok((ServerStream::Plain(Socket::Live(stream)), Peer::TRUSTED)),
        // Apart, so that plain connections do not pay for what only this one holds.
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

/// The name that a certificate must be good for to answer at `address` (`host:port`).
fn host_of(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "no host name"))
}

fn stranger(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_owned())
}
