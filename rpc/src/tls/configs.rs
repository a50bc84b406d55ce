//! The rustls configurations for one certificate and its trusted CAs, and the checks of a peer's certificate.

use std::{io, sync::Arc};

use tokio::net::TcpStream;
use tokio_rustls::{
    TlsConnector, client,
    rustls::{
        ClientConfig, RootCertStore, ServerConfig,
        client::{Resumption, verify_server_name},
        pki_types::{CertificateDer, PrivateKeyDer, ServerName},
        server::{ParsedCertificate, WebPkiClientVerifier},
        version::TLS13,
    },
};

use super::{
    expiry::Validity,
    files::{Fault, Files},
    identity::{Identity, Role},
    mismatch::{explained, mismatch},
};
use crate::socket::Socket;

/// The name of the internal certificate's owner, in logs and metrics.
pub(super) const INTERNAL: &str = "the internal protocol";

/// A process's own certificate, and the rustls configurations that present it.
#[derive(Debug)]
pub(super) struct Configs {
    pub(super) me: Identity,
    pub(super) certificate: CertificateDer<'static>,
    pub(super) validity: Validity,
    /// The name that every node's certificate has in place of its host, if the certificates come from a cluster secret.
    pub(super) node_name: Option<ServerName<'static>>,
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    pub(super) health: Arc<ServerConfig>,
}

/// The authenticated peer of a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The peer's role, which determines the methods that it may call.
    pub role: Role,
    /// The peer's certificate, or `None` if nothing ties the peer to a host.
    certificate: Option<CertificateDer<'static>>,
}

impl Peer {
    /// The peer of an unencrypted connection, which is trusted as a node.
    pub(super) const TRUSTED: Self = Self { role: Role::Node, certificate: None };

    /// Returns whether the peer has a node certificate that is valid for the host of `address` (`host:port`). Always
    /// true on an unencrypted connection, and for a node that has the cluster secret.
    pub fn is_at(&self, address: &str) -> bool {
        let Some(certificate) = &self.certificate else { return self.role == Role::Node };
        let is_good = |name| verify_server_name(&ParsedCertificate::try_from(certificate)?, &name);
        self.role == Role::Node && host_of(address).is_ok_and(|name| is_good(name).is_ok())
    }
}

impl Configs {
    pub(super) fn read(files: &Files) -> Result<Self, Fault> {
        let [certificate, key, ca] = files.named();
        let (chain, key) = (certificate.certificates()?, key.private_key()?);
        let me = Identity::of(&chain[0]).map_err(|fault| Fault::Identity { path: files.certificate.clone(), fault })?;
        Self::new(me, chain, key, ca.roots()?)
    }

    /// Builds the configurations. `chain` begins with the certificate of `me`.
    pub(super) fn new(
        me: Identity,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        roots: RootCertStore,
    ) -> Result<Self, Fault> {
        let certificate = chain[0].clone();
        let validity = Validity::of(&certificate).ok_or_else(|| Fault::unfit("the certificate cannot be parsed"))?;
        let (roots, provider) = (Arc::new(roots), Arc::new(super::crypto_provider()));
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
        let (server, client, health) = (Arc::new(inside), Arc::new(client), Arc::new(health));
        Ok(Self { me, certificate, validity, node_name: None, server, client, health })
    }

    /// Performs the TLS handshake with the node at `address`, and verifies that it is a node of this cluster.
    pub(super) async fn connect(&self, address: &str, stream: TcpStream) -> io::Result<client::TlsStream<Socket>> {
        let name = self.node_name.clone().map_or_else(|| host_of(address), Ok)?;
        let stream =
            TlsConnector::from(Arc::clone(&self.client)).connect(name, Socket::new(stream)).await.map_err(explained)?;
        let role = self.check(stream.get_ref().1.peer_certificates())?.role;
        if role == Role::Node { Ok(stream) } else { Err(mismatch("the certificate is a router's, not a node's")) }
    }

    /// Checks that the peer's certificate names this cluster, and returns the peer. rustls has already verified the
    /// issuer and the validity period.
    pub(super) fn check(&self, certificates: Option<&[CertificateDer<'static>]>) -> io::Result<Peer> {
        let certificate = certificates.and_then(<[_]>::first).ok_or_else(|| mismatch("there is no certificate"))?;
        let Identity { cluster, role } = Identity::of(certificate).map_err(|fault| mismatch(&fault))?;
        if cluster != self.me.cluster {
            return Err(mismatch(&format!(
                "the certificate is for the cluster {cluster:?}, not {:?}",
                self.me.cluster
            )));
        }
        Ok(Peer { role, certificate: self.node_name.is_none().then(|| certificate.clone()) })
    }
}

/// Returns the host of `address` (`host:port`), as the name for which a certificate must be valid.
pub(super) fn host_of(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "no host name"))
}
