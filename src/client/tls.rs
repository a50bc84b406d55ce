//! The HTTP client, and whom it trusts.

use std::{error::Error, io, time::Duration};

use reqwest::{Certificate, Identity};
use ringhold_rpc::tls::PemFile;
use tokio_rustls::rustls::{self, AlertDescription, CertificateError};

use crate::{cli::Global, failure::Failure};

/// How long a connection may take to open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A client as the global options say; `is_tls`: for addresses with https.
pub(crate) fn http_client(global: &Global, is_tls: bool) -> Result<reqwest::Client, Failure> {
    // The second call of a process finds it done.
    let _ = ringhold_rpc::tls::crypto_provider().install_default();
    // A cache is not reached through a proxy; one in the environment would break localhost.
    let mut builder = reqwest::Client::builder().no_proxy().connect_timeout(CONNECT_TIMEOUT);
    match &global.ca_file {
        Some(path) => {
            let found = PemFile { setting: "--ca-file", path }.certificates().map_err(failed)?;
            let found: Result<Vec<_>, _> = found.iter().map(|found| Certificate::from_der(found)).collect();
            builder = builder.tls_certs_only(found.map_err(failed)?);
        }
        // Without TLS no authorities are needed, and a container may have none.
        None if !is_tls => builder = builder.tls_certs_only([]),
        None => {}
    }
    if let Some(path) = &global.client_cert_file {
        let file = PemFile { setting: "--client-cert-file", path };
        // Each says what is wrong with it; the client does not, or with a part of the key.
        file.certificates().and(file.private_key()).map_err(failed)?;
        let found = Identity::from_pem(file.text().map_err(failed)?.as_bytes());
        let unfit = |_| Failure::failed(format!("the key in {} cannot be used", path.display()));
        builder = builder.identity(found.map_err(unfit)?);
    }
    builder.build().map_err(failed)
}

/// Explains a request that failed because of TLS, and says what to change. `None` if it had another cause.
pub(crate) fn handshake_failure(error: &reqwest::Error) -> Option<String> {
    let cause = tls_error(error)?;
    let advice = match cause {
        // The verifier's own error type is not exported by rustls.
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

/// Searches the causes of an error. The `source` of an I/O error skips the error that it wraps, so that is looked at separately.
fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    match error.downcast_ref::<io::Error>() {
        Some(wrapper) => tls_error(wrapper.get_ref()?),
        None => error.downcast_ref().or_else(|| tls_error(error.source()?)),
    }
}

fn failed(error: impl Into<anyhow::Error>) -> Failure {
    Failure::Failed(error.into())
}
