//! The files of the internal protocol, and why files cannot be used.

use std::path::PathBuf;

use thiserror::Error;

use super::pem::{PemFile, Unfit};

/// What a process brings to the internal protocol, and whom it trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The certificate and what leads from it to its authority, PEM.
    pub certificate: PathBuf,
    /// Its private key, PEM.
    pub key: PathBuf,
    /// Authorities that the others' certificates may come from, PEM.
    pub ca: PathBuf,
}

/// Why files cannot be used.
#[derive(Debug, Error)]
pub enum Fault {
    /// A file cannot be read, or holds something else.
    #[error("{setting}: {path} {fault}", path = .path.display())]
    File {
        /// What names it.
        setting: &'static str,
        /// Which.
        path: PathBuf,
        /// Why.
        fault: Unfit,
    },
    /// A setting holds what should stand in the file that it names. It is not shown.
    #[error("{setting} is PEM text itself; give the path of a file that holds it")]
    Inline {
        /// Which.
        setting: &'static str,
    },
    /// The certificate does not say whom it is for.
    #[error("{path}: {fault}", path = .path.display())]
    Identity {
        /// The certificate.
        path: PathBuf,
        /// What is wrong with it.
        fault: String,
    },
    /// They do not fit together.
    #[error("the certificate, its private key or the CA certificates cannot be used: {0}")]
    Unfit(String),
}

impl Fault {
    /// An [`Unfit`](Self::Unfit).
    pub fn unfit(error: impl ToString) -> Self {
        Self::Unfit(error.to_string())
    }
}

impl Files {
    /// The certificate, its key and the authorities, each with the setting that names it.
    pub fn named(&self) -> [PemFile<'_>; 3] {
        [
            PemFile { setting: "RINGHOLD_INTERNAL_CERT_FILE", path: &self.certificate },
            PemFile { setting: "RINGHOLD_INTERNAL_KEY_FILE", path: &self.key },
            PemFile { setting: "RINGHOLD_INTERNAL_CA_FILE", path: &self.ca },
        ]
    }
}
