//! A test CA that issues valid and deliberately invalid certificates.

use std::{fs, path::Path};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
    SanType,
};
use ringhold_rpc::tls::Files;
use tempfile::TempDir;

/// A test CA. Its own files and those of the certificates that it issues are deleted when it is dropped.
pub(crate) struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    folder: TempDir,
}

/// The contents of a certificate to issue.
pub(crate) struct CertificateSpec<'a> {
    pub(crate) identity: &'a str,
    pub(crate) host: &'a str,
    pub(crate) is_expired: bool,
}

pub(crate) const NODE: CertificateSpec<'_> =
    CertificateSpec { identity: "spiffe://shop/node", host: "127.0.0.1", is_expired: false };

impl Authority {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("ca.crt"), issuer.pem()).unwrap();
        Self { issuer, folder }
    }

    pub(crate) fn certify(&self, spec: &CertificateSpec<'_>) -> Files {
        let mut params = CertificateParams::new([spec.host.to_owned()]).unwrap();
        params.subject_alt_names.push(SanType::URI(spec.identity.try_into().unwrap()));
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        if spec.is_expired {
            params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        }
        let key = KeyPair::generate().unwrap();
        let name = spec.identity.replace('/', "-") + spec.host + if spec.is_expired { "-old" } else { "" };
        let path = |ending: &str| self.folder.path().join(format!("{name}.{ending}"));
        write(&path("crt"), &params.signed_by(&key, &self.issuer).unwrap().pem());
        write(&path("key"), &key.serialize_pem());
        Files { certificate: path("crt"), key: path("key"), ca: self.folder.path().join("ca.crt") }
    }
}

fn write(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
}
