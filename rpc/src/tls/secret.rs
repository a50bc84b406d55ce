//! The cluster secret, and the certificate authority that is derived from it.
//!
//! ```text
//! secret ── HKDF-SHA256 ──▶ Ed25519 key ──▶ the same CA certificate in every process
//! ```
//!
//! The derivation and the CA's name are part of the protocol: two releases that differ in them cannot connect.

use std::{fmt, fs, io, path::Path, str::FromStr};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair, KeyUsagePurpose,
    PKCS_ED25519,
};
use ring::{
    digest::{SHA256, digest},
    hkdf::{HKDF_SHA256, Salt},
    rand::{SystemRandom, generate},
};
use ringhold_model::text;
use thiserror::Error;

use super::files::Fault;

const SECRET_BYTES: usize = 32;
/// A rotation needs the old and the new secret, and nothing needs more.
const SECRETS_MAX: usize = 2;
const HKDF_SALT: &[u8] = b"ringhold cluster secret";
const HKDF_INFO: &[u8] = b"certificate authority, Ed25519, version 1";
/// The bytes that precede the seed of an Ed25519 key in PKCS #8 (RFC 8410, section 7).
const PKCS8_PREFIX: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
const FINGERPRINT_BYTES: usize = 4;

/// The secret that all nodes and routers of a cluster share, or two of them during a rotation. The first issues this
/// process's certificate, and all are trusted. `Debug` shows none of them.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterSecret {
    /// The list is never empty.
    secrets: Vec<[u8; SECRET_BYTES]>,
}

/// The reason why a cluster secret cannot be used. It never quotes the secret.
#[derive(Debug, Error)]
pub enum SecretFault {
    /// The text is not one or two secrets.
    #[error(
        "it must hold a secret from `ringhold certs secret`, which is rhs_ and 64 lower-case hex digits, or two separated by \
         a comma during a rotation"
    )]
    Malformed,
    /// The file cannot be read.
    #[error("it cannot be read: {0}")]
    Unreadable(io::Error),
    /// The operating system provides no random numbers.
    #[error("the system has no random numbers")]
    NoRandomness,
}

/// The CA of one secret.
pub(super) struct Authority {
    pub(super) issuer: CertifiedIssuer<'static, KeyPair>,
    /// The beginning of the hash of the CA's public key. It tells secrets apart without revealing them.
    pub(super) fingerprint: String,
}

impl ClusterSecret {
    /// The text with which every secret begins, so that secret scanners can recognise it.
    pub const PREFIX: &str = "rhs_";

    /// Returns the text of a new secret of 256 random bits.
    pub fn generate() -> Result<String, SecretFault> {
        let random = generate::<[u8; SECRET_BYTES]>(&SystemRandom::new()).map_err(|_| SecretFault::NoRandomness)?;
        Ok(format!("{}{}", Self::PREFIX, hex(&random.expose())))
    }

    /// Reads one or two secrets from a file.
    pub fn read(path: &Path) -> Result<Self, SecretFault> {
        let bytes = fs::read(path).map_err(SecretFault::Unreadable)?;
        text::decode(&bytes).map_err(|_| SecretFault::Malformed)?.parse()
    }

    /// Returns whether there are two secrets, as during a rotation.
    pub fn is_rotating(&self) -> bool {
        self.secrets.len() > 1
    }

    /// Returns a short fingerprint of each secret, which is safe to log.
    pub fn fingerprints(&self) -> Result<Vec<String>, Fault> {
        Ok(self.authorities()?.into_iter().map(|authority| authority.fingerprint).collect())
    }

    /// Returns the CA certificate of each secret, as PEM. The certificates are public.
    pub fn ca_certificates(&self) -> Result<String, Fault> {
        Ok(self.authorities()?.iter().map(|authority| authority.issuer.pem()).collect())
    }

    /// Returns the CA of each secret. The first is the one that issues.
    pub(super) fn authorities(&self) -> Result<Vec<Authority>, Fault> {
        self.secrets.iter().map(Authority::derive).collect()
    }
}

impl FromStr for ClusterSecret {
    type Err = SecretFault;

    /// Parses one secret, or two separated by a comma. Whitespace around each is ignored.
    fn from_str(text: &str) -> Result<Self, SecretFault> {
        let secrets: Option<Vec<_>> = text.split(',').map(|part| parse_one(part.trim())).collect();
        let secrets = secrets.filter(|secrets| secrets.len() <= SECRETS_MAX);
        Ok(Self { secrets: secrets.ok_or(SecretFault::Malformed)? })
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterSecret").finish_non_exhaustive()
    }
}

impl Authority {
    /// The key is Ed25519, because any 32 bytes are such a key, and its signatures are deterministic.
    fn derive(secret: &[u8; SECRET_BYTES]) -> Result<Self, Fault> {
        let mut seed = [0; SECRET_BYTES];
        let extracted = Salt::new(HKDF_SHA256, HKDF_SALT).extract(secret);
        extracted.expand(&[HKDF_INFO], HKDF_SHA256).and_then(|key| key.fill(&mut seed)).map_err(Fault::unfit)?;
        let pkcs8 = [&PKCS8_PREFIX[..], &seed].concat();
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&pkcs8.into(), &PKCS_ED25519).map_err(Fault::unfit)?;
        let fingerprint = hex(&digest(&SHA256, key.public_key_raw()).as_ref()[..FINGERPRINT_BYTES]);
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, format!("Ringhold cluster secret {fingerprint}"));
        // The CA is valid for as long as its secret is in use.
        (params.not_before, params.not_after) = (rcgen::date_time_ymd(1970, 1, 1), rcgen::date_time_ymd(9999, 1, 1));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok(Self { issuer: CertifiedIssuer::self_signed(params, key).map_err(Fault::unfit)?, fingerprint })
    }
}

fn parse_one(text: &str) -> Option<[u8; SECRET_BYTES]> {
    let digits = text.strip_prefix(ClusterSecret::PREFIX)?;
    if digits.len() != 2 * SECRET_BYTES || !digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f')) {
        return None;
    }
    let mut secret = [0; SECRET_BYTES];
    for (at, byte) in secret.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&digits[2 * at..2 * at + 2], 16).ok()?;
    }
    Some(secret)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
