//! Reads the settings for mutual TLS between nodes and routers.

use std::path::PathBuf;

use anyhow::Context;
use ringhold_rpc::tls::{ClusterSecret, Files};

use super::{
    error::SettingErrors,
    given::Given,
    parse,
    read::Reader,
    types::{CertificateSource, InternalTls, SecretSource},
    variables::holds_cluster_secret,
};

const SECRET: &str = "RINGHOLD_CLUSTER_SECRET";
const SECRET_FILE: &str = "RINGHOLD_CLUSTER_SECRET_FILE";
const INTERNAL_FILES: [&str; 3] =
    ["RINGHOLD_INTERNAL_CERT_FILE", "RINGHOLD_INTERNAL_KEY_FILE", "RINGHOLD_INTERNAL_CA_FILE"];

/// Reads the settings for mutual TLS between nodes and routers. Returns `None` if it is off.
pub(super) fn internal_tls(reader: &mut Reader<'_>) -> Option<InternalTls> {
    let allows_plain = reader.boolean("RINGHOLD_INTERNAL_ALLOW_PLAIN");
    if allows_plain && !has_certificate(reader) {
        reader.refuse(
            "RINGHOLD_INTERNAL_ALLOW_PLAIN",
            "RINGHOLD_CLUSTER_SECRET or RINGHOLD_INTERNAL_CERT_FILE as well; without a certificate, all internal connections are \
             unencrypted anyway",
        );
    }
    let source = match [SECRET, SECRET_FILE].into_iter().find(|name| reader.is_given(name)) {
        None => CertificateSource::Files(files(reader)?),
        Some(name) => {
            if let Some(file) = INTERNAL_FILES.into_iter().find(|file| reader.is_given(file)) {
                let expected = format!(
                    "either this or {file}, because a cluster uses a secret or certificate files; docs/reference/access.md shows how to \
                     switch between them"
                );
                reader.refuse(name, &expected);
            }
            CertificateSource::Secret(secret(reader)?)
        }
    };
    Some(InternalTls { source, allows_plain })
}

/// Reads whether a node's health port uses TLS with the internal certificate.
pub(super) fn health_tls(reader: &mut Reader<'_>) -> bool {
    let is_on = reader.boolean("RINGHOLD_HEALTH_TLS");
    if is_on && !has_certificate(reader) {
        reader.refuse(
            "RINGHOLD_HEALTH_TLS",
            "RINGHOLD_CLUSTER_SECRET or RINGHOLD_INTERNAL_CERT_FILE as well, for the certificate that the health port presents",
        );
    }
    is_on
}

/// Returns the cluster secret if one is set, for a command that needs no other setting.
pub(crate) fn cluster_secret(given: &Given) -> anyhow::Result<Option<ClusterSecret>> {
    let mut reader = Reader::new(given);
    let unreadable = given.unreadable.iter().filter(|(name, _)| [SECRET, SECRET_FILE].contains(name));
    reader.errors.extend(unreadable.map(|(_, error)| error.clone()));
    let source = secret(&mut reader);
    anyhow::ensure!(reader.errors.is_empty(), SettingErrors(reader.errors));
    source.as_ref().map(SecretSource::load).transpose()
}

/// Returns whether a node with these settings serves its health port over TLS.
pub(crate) fn is_health_tls(given: &Given) -> bool {
    health_tls(&mut Reader::new(given))
}

impl SecretSource {
    /// Returns the secret, which it reads from the file if there is one.
    pub(crate) fn load(&self) -> anyhow::Result<ClusterSecret> {
        match self {
            Self::Value(secret) => Ok(secret.clone()),
            Self::File(path) => {
                ClusterSecret::read(path).with_context(|| format!("{SECRET_FILE}: {} cannot be used", path.display()))
            }
        }
    }
}

fn has_certificate(reader: &Reader<'_>) -> bool {
    [SECRET, SECRET_FILE].into_iter().chain(INTERNAL_FILES).any(|name| reader.is_given(name))
}

fn secret(reader: &mut Reader<'_>) -> Option<SecretSource> {
    let value = reader.optional(SECRET, |text| text.parse::<ClusterSecret>().ok());
    let Some(path) = reader.optional(SECRET_FILE, parse::plain) else { return value.map(SecretSource::Value) };
    if holds_cluster_secret(&path) {
        reader.refuse(SECRET_FILE, "the path of a file; the secret itself belongs in RINGHOLD_CLUSTER_SECRET");
    } else if reader.is_given(SECRET) {
        reader.refuse(SECRET_FILE, "either this or RINGHOLD_CLUSTER_SECRET, but not both");
    }
    Some(SecretSource::File(path.into()))
}

fn files(reader: &mut Reader<'_>) -> Option<Files> {
    let found = INTERNAL_FILES.map(|name| reader.optional(name, parse::plain).map(PathBuf::from));
    let is_set = found.each_ref().map(Option::is_some);
    if let [Some(certificate), Some(key), Some(ca)] = found {
        return Some(Files { certificate, key, ca });
    }
    for (name, _) in INTERNAL_FILES.into_iter().zip(is_set).filter(|(_, is_set)| *is_set) {
        reader.refuse(
            name,
            "all of RINGHOLD_INTERNAL_CERT_FILE, _KEY_FILE and _CA_FILE; `ringhold certs init` makes them",
        );
    }
    None
}
