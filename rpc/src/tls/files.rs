//! The TLS files of the internal protocol, and the errors of loading TLS files.

use std::path::PathBuf;

use thiserror::Error;

use super::pem::{PemFile, Unfit};

/// The paths of a process's certificate, private key and trusted CAs for the internal protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The PEM file with the certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The PEM file with the certificate's private key.
    pub key: PathBuf,
    /// The PEM file with the CAs that may issue peers' certificates.
    pub ca: PathBuf,
}

/// The reason why a TLS configuration cannot be loaded.
#[derive(Debug, Error)]
pub enum Fault {
    /// A file cannot be read, or does not have the expected content.
    #[error("{setting}: {path} {fault}", path = .path.display())]
    File {
        /// The setting that names the file.
        setting: &'static str,
        /// The path of the file.
        path: PathBuf,
        /// The problem with the file.
        fault: Unfit,
    },
    /// A setting contains PEM text instead of a path. The text is not shown, because it may be a private key.
    #[error("{setting} is PEM text itself; give the path of a file that holds it")]
    Inline {
        /// The name of the setting.
        setting: &'static str,
    },
    /// The certificate does not name exactly one cluster and role.
    #[error("{path}: {fault}", path = .path.display())]
    Identity {
        /// The path of the certificate.
        path: PathBuf,
        /// The problem with the certificate.
        fault: String,
    },
    /// The TLS library rejected the certificate, the key or the CAs, for example because the key does not match the
    /// certificate.
    #[error("the certificate, its private key or the CA certificates cannot be used: {0}")]
    Unfit(String),
}

impl Fault {
    /// Wraps an error of the TLS library in [`Unfit`](Self::Unfit).
    pub fn unfit(error: impl ToString) -> Self {
        Self::Unfit(error.to_string())
    }
}

impl Files {
    /// Returns the files of the certificate, the key and the CAs, each with the setting that names it.
    pub fn named(&self) -> [PemFile<'_>; 3] {
        [
            PemFile { setting: "RINGHOLD_INTERNAL_CERT_FILE", path: &self.certificate },
            PemFile { setting: "RINGHOLD_INTERNAL_KEY_FILE", path: &self.key },
            PemFile { setting: "RINGHOLD_INTERNAL_CA_FILE", path: &self.ca },
        ]
    }
}
