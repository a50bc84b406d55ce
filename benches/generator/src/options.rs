//! The command line.

use std::{env, error::Error, fs, net::SocketAddr, sync::Arc, time::Duration};

use rustls::{
    ClientConfig, RootCertStore,
    client::Resumption,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, pem::PemObject},
};

const USAGE: &str = "usage: generator REQUESTS_FILE ADDRESS[,ADDRESS…] POOL TIMEOUT_MS RETRIES [CA_FILE]";

/// The clients' requests and their behaviour.
pub struct Options {
    /// Never empty.
    pub requests: Vec<Vec<u8>>,
    /// Addresses of one server, which new connections use in turn. Each has its own range of local ports.
    pub addresses: Vec<SocketAddr>,
    pub connections_max: usize,
    /// The time for one attempt, including its connection and handshake.
    pub timeout: Duration,
    pub retries: u32,
    pub tls: Option<Arc<ClientConfig>>,
}

impl Options {
    pub fn from_arguments() -> Result<Self, Box<dyn Error>> {
        let arguments: Vec<String> = env::args().skip(1).collect();
        let [file, addresses, pool, timeout_ms, retries, ca_file @ ..] = arguments.as_slice() else {
            return Err(USAGE.into());
        };
        Ok(Self {
            requests: split_requests(&fs::read(file)?).ok_or("the file of requests is empty or truncated")?,
            addresses: addresses.split(',').map(str::parse).collect::<Result<_, _>>()?,
            connections_max: pool.parse()?,
            timeout: Duration::from_millis(timeout_ms.parse()?),
            retries: retries.parse()?,
            tls: ca_file.first().map(|path| tls_config(path)).transpose()?,
        })
    }
}

fn split_requests(mut bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut requests = Vec::new();
    loop {
        let (length, rest) = bytes.split_first_chunk()?;
        let (request, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        requests.push(request.to_vec());
        if rest.is_empty() {
            return Some(requests);
        }
        bytes = rest;
    }
}

fn tls_config(ca_file: &str) -> Result<Arc<ClientConfig>, Box<dyn Error>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca_file)?)?;
    // X25519 is what most clients offer, and it costs the generator least.
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, but the alternative takes minutes to build")]
    let provider = CryptoProvider { kx_groups: vec![ring::kx_group::X25519], ..ring::default_provider() };
    let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    // Most client libraries make a full handshake for each connection.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}
