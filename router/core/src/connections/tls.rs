//! TLS on the API's port. The files are looked at while the router runs: a new certificate holds for the next connection, and
//! those that are open go on under the one that they began with.

use std::{io, path::PathBuf, sync::Arc};

pub use ringhold_rpc::tls::Fault as TlsFault;
use ringhold_rpc::tls::{Followed, PemFile};
use tokio::net::TcpStream;
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, server::WebPkiClientVerifier},
    server::TlsStream,
};

/// Where the certificate of the API is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate and what leads from it to its authority, PEM.
    pub certificate: PathBuf,
    /// Its private key, PEM.
    pub key: PathBuf,
    /// Authorities of which every client must bring a certificate, PEM; `None`: clients bring none.
    pub client_ca: Option<PathBuf>,
}

/// The certificate in force.
#[derive(Debug)]
pub struct Tls(Followed<ServerConfig>);

impl Tls {
    /// Reads the files.
    pub fn load(files: &TlsFiles) -> Result<Self, TlsFault> {
        let TlsFiles { certificate, key, client_ca } = files.clone();
        let watched = [Some(certificate), Some(key), client_ca].into_iter().flatten().collect();
        let files = files.clone();
        Ok(Self(Followed::load("the API", watched, move || config(&files))?))
    }

    /// Greets a client.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        TlsAcceptor::from(self.0.current()).accept(stream).await
    }

    /// Takes new files when they change, for as long as it is polled. Files that cannot be used change nothing.
    pub async fn follow(&self) {
        self.0.follow().await;
    }
}

fn config(files: &TlsFiles) -> Result<ServerConfig, TlsFault> {
    let chain = PemFile { setting: "TLS_CERT_FILE", path: &files.certificate }.certificates()?;
    let key = PemFile { setting: "TLS_KEY_FILE", path: &files.key }.private_key()?;
    let provider = Arc::new(ringhold_rpc::tls::crypto_provider());
    let builder = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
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
