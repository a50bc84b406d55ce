//! Builds the HTTP client with its TLS configuration, and explains TLS errors.

use std::{collections::BTreeMap, error::Error, io, time::Duration};

use reqwest::{Certificate, Identity, redirect};
use ringhold_rpc::tls::{ClusterSecret, PemFile};
use tokio_rustls::rustls::{self, AlertDescription, CertificateError};

use crate::{
    cli::Global,
    failure::Failure,
    settings::{Given, cluster_secret},
};

/// The timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an idle connection is kept. reqwest also pools spare connections that it has never used, and a router closes
/// those after 10 seconds, which breaks a request that is sent at that moment.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Builds an HTTP client from the global options. `is_tls` says whether it will be used for https URLs.
pub(crate) fn http_client(global: &Global, is_tls: bool) -> Result<reqwest::Client, Failure> {
    builder(global, is_tls)?.build().map_err(failed)
}

/// Like [`http_client`], for health ports: it also trusts the nodes of the cluster secret in `given`. No credential may
/// be sent with it, because every holder of that secret can issue a certificate for any host.
pub(crate) fn health_client(global: &Global, given: &Given, is_tls: bool) -> Result<reqwest::Client, Failure> {
    let mut builder = builder(global, is_tls)?;
    // A secret that this user cannot read must not prevent checks that do not need it.
    if let Some(secret) = cluster_secret(given).ok().flatten() {
        builder = builder.tls_certs_merge(authorities(&secret)?);
    }
    builder.build().map_err(failed)
}

/// Returns the settings of a node or router that would be started here, or none if they cannot be read.
pub(crate) fn local_settings(global: &Global) -> Given {
    Given::gather(global.env_file.as_deref(), &BTreeMap::new()).unwrap_or_default()
}

fn authorities(secret: &ClusterSecret) -> Result<Vec<Certificate>, Failure> {
    Certificate::from_pem_bundle(secret.ca_certificates().map_err(failed)?.as_bytes()).map_err(failed)
}

fn builder(global: &Global, is_tls: bool) -> Result<reqwest::ClientBuilder, Failure> {
    // This fails harmlessly if the provider is already installed.
    let _ = ringhold_rpc::tls::crypto_provider().install_default();
    // Ignore proxy variables: a cache is not reached through a proxy, and one would break requests to localhost.
    let mut builder =
        reqwest::Client::builder().no_proxy().connect_timeout(CONNECT_TIMEOUT).pool_idle_timeout(POOL_IDLE_TIMEOUT);
    // A redirect would take the API key to another server.
    builder = builder.redirect(redirect::Policy::none());
    match &global.ca_file {
        Some(path) => {
            let found = PemFile { setting: "--ca-file", path }.certificates().map_err(failed)?;
            let found: Result<Vec<_>, _> = found.iter().map(|found| Certificate::from_der(found)).collect();
            builder = builder.tls_certs_only(found.map_err(failed)?);
        }
        // Without TLS, do not load the system's CAs, because a container may have none.
        None if !is_tls => builder = builder.tls_certs_only([]),
        None => {}
    }
    if let Some(path) = &global.client_cert_file {
        let file = PemFile { setting: "--client-cert-file", path };
        // Parse both parts first to get precise errors. reqwest's errors are vague, or quote part of the private key.
        file.certificates().and(file.private_key()).map_err(failed)?;
        let found = Identity::from_pem(file.text().map_err(failed)?.as_bytes());
        let unfit = |_| {
            Failure::failed(format!(
                "the private key in {} (--client-cert-file) cannot be used for TLS",
                path.display()
            ))
        };
        builder = builder.identity(found.map_err(unfit)?);
    }
    Ok(builder)
}

/// Explains a request that failed because of TLS, with advice on what to change. Returns `None` for any other error.
pub(crate) fn handshake_failure(error: &reqwest::Error) -> Option<String> {
    let cause = tls_error(error)?;
    let advice = match cause {
        // Match on the debug text, because rustls does not export the verifier's error type.
        rustls::Error::InvalidCertificate(CertificateError::Other(other))
            if format!("{other:?}").contains("CaUsedAsEndEntity") =>
        {
            return Some(
                "its certificate is a CA certificate, which is what `openssl req -x509` makes by default; create it again with \
                 `-addext basicConstraints=critical,CA:FALSE`, and pass it with --ca-file"
                    .to_owned(),
            );
        }
        rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "name the CA that issued its certificate, or the self-signed certificate itself, with --ca-file"
        }
        rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => "the host in the URL must be among the certificate's subject alternative names (subjectAltName)",
        rustls::Error::InvalidCertificate(_) => "replace its certificate, or check the clock of this machine",
        rustls::Error::AlertReceived(
            AlertDescription::CertificateRequired
            | AlertDescription::UnknownCA
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired,
        ) => "it requires a valid client certificate from a CA that it trusts; pass one with --client-cert-file",
        rustls::Error::InvalidMessage(_) => "it does not seem to use TLS; try http:// instead of https://",
        _ => return Some(cause.to_string()),
    };
    Some(format!("{cause}; {advice}"))
}

/// Finds a rustls error among the causes of an error. I/O errors are unwrapped explicitly, because their `source` skips
/// the error that they wrap.
fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    match error.downcast_ref::<io::Error>() {
        Some(wrapper) => tls_error(wrapper.get_ref()?),
        None => error.downcast_ref().or_else(|| tls_error(error.source()?)),
    }
}

fn failed(error: impl Into<anyhow::Error>) -> Failure {
    Failure::Failed(error.into())
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use axum::{Router, extract::ConnectInfo};
    use clap::Parser as _;
    use tokio::{net::TcpListener, task::JoinSet};

    use super::*;
    use crate::cli::Cli;

    #[tokio::test]
    async fn an_idle_connection_is_dropped_before_a_router_may_close_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let echo = Router::new().fallback(async |ConnectInfo(peer): ConnectInfo<SocketAddr>| peer.to_string());
        let mut server = JoinSet::new();
        server.spawn(axum::serve(listener, echo.into_make_service_with_connect_info::<SocketAddr>()).into_future());
        let client = http_client(&Cli::parse_from(["ringhold"]).global, false).unwrap();
        let own_address = async || client.get(&url).send().await.unwrap().text().await.unwrap();

        let first = own_address().await;
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(9)).await;
        tokio::time::resume();
        assert_ne!(own_address().await, first);
    }
}
