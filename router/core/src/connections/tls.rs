//! TLS for client connections. The certificate files are reloaded while the router runs: new connections use a new
//! certificate, and open connections keep theirs.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

pub use ringhold_rpc::tls::Fault as TlsFault;
use ringhold_rpc::tls::{Followed, PemFile};
use tokio::net::TcpStream;
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, pki_types::UnixTime, server::WebPkiClientVerifier, time_provider::TimeProvider},
    server::TlsStream,
};

use crate::view::ViewCell;

/// The paths of the TLS files for client connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate and its chain, in PEM format.
    pub certificate: PathBuf,
    /// The certificate's private key, in PEM format.
    pub key: PathBuf,
    /// The certificate authorities for mutual TLS, in PEM format. If `None`, clients need no certificate.
    pub client_ca: Option<PathBuf>,
}

/// The current TLS configuration for client connections.
#[derive(Debug)]
pub struct Tls(Followed<ServerConfig>);

impl Tls {
    /// Loads the certificate, the key and the client authorities. Clients' certificates expire by the agreed time of `view`.
    pub fn load(files: &TlsFiles, view: &ViewCell) -> Result<Self, TlsFault> {
        let TlsFiles { certificate, key, client_ca } = files.clone();
        let watched = [Some(certificate), Some(key), client_ca].into_iter().flatten().collect();
        let (files, time) = (files.clone(), Arc::new(AgreedTime(view.clone())));
        Ok(Self(Followed::load("the API", watched, move || config(&files, time.clone()))?))
    }

    /// Performs the TLS handshake with a client.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        TlsAcceptor::from(self.0.current()).accept(stream).await
    }

    /// Reloads the files whenever they change, and never returns. If the new files are invalid, the current
    /// configuration stays.
    pub async fn follow(&self) {
        self.0.follow().await;
    }
}

#[derive(Debug)]
struct AgreedTime(ViewCell);

impl TimeProvider for AgreedTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.agreed_ms())))
    }
}

fn config(files: &TlsFiles, time: Arc<AgreedTime>) -> Result<ServerConfig, TlsFault> {
    let chain = PemFile { setting: "TLS_CERT_FILE", path: &files.certificate }.certificates()?;
    let key = PemFile { setting: "TLS_KEY_FILE", path: &files.key }.private_key()?;
    let provider = Arc::new(ringhold_rpc::tls::crypto_provider());
    let builder = ServerConfig::builder_with_details(provider.clone(), time).with_safe_default_protocol_versions();
    let builder = builder.map_err(TlsFault::unfit)?;
    let builder = match &files.client_ca {
        None => builder.with_no_client_auth(),
        Some(path) => {
            let verifier = WebPkiClientVerifier::builder_with_provider(
                Arc::new(PemFile { setting: "TLS_CLIENT_CA_FILE", path }.roots()?),
                provider,
            )
            .build();
            builder.with_client_cert_verifier(verifier.map_err(TlsFault::unfit)?)
        }
    };
    let mut config = builder.with_single_cert(chain, key).map_err(TlsFault::unfit)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}
