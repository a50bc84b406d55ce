//! The cluster's certificate authority. It signs certificates whose SPIFFE URI names the cluster and the holder's role.

use std::net::IpAddr;

use anyhow::{Context, anyhow};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use ringhold_rpc::tls::{Identity, Role};
use time::{Duration, OffsetDateTime};
use x509_parser::{extensions::GeneralName, pem::parse_x509_pem};

use super::files::PemPair;

const AUTHORITY_DAYS: u32 = 3_650;
/// The part of a client's URI between the cluster and the client's name.
const CLIENT_PATH: &str = "/client/";
/// How far certificates are backdated, to allow for clocks that are behind.
const BACKDATE: Duration = Duration::hours(1);

/// A cluster's CA, ready to sign certificates.
pub(super) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    cluster: String,
}

impl Authority {
    /// Creates a self-signed CA certificate and its key.
    pub(super) fn make(cluster: &str) -> anyhow::Result<PemPair> {
        let mut params = params(&format!("Ringhold authority of {cluster}"), AUTHORITY_DAYS);
        params.subject_alt_names = vec![uri(&format!("spiffe://{cluster}"))?];
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        Ok(PemPair { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem(), is_client: false })
    }

    pub(super) fn open(certificate: &str, key: &str) -> anyhow::Result<Self> {
        let cluster = names_of(certificate)?.into_iter().find_map(|name| match name {
            SanType::URI(uri) => uri.as_str().strip_prefix("spiffe://").map(str::to_owned),
            _ => None,
        });
        let cluster =
            cluster.context("the CA certificate names no cluster, so it was not created by `ringhold certs init`")?;
        let key = KeyPair::from_pem(key).context("the CA's private key cannot be read")?;
        Ok(Self { issuer: Issuer::from_ca_cert_pem(certificate, key)?, cluster })
    }

    pub(super) fn cluster(&self) -> &str {
        &self.cluster
    }

    pub(super) fn issue(&self, role: Role, hosts: &[String], days: u32) -> anyhow::Result<PemPair> {
        let identity = Identity { cluster: self.cluster.clone(), role };
        let mut names = vec![uri(&identity.to_string())?];
        for host in hosts {
            names.push(match host.parse::<IpAddr>() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(
                    host.as_str().try_into().with_context(|| format!("{host:?} is not a host name or IP address"))?,
                ),
            });
        }
        self.issue_again(names, days)
    }

    /// Issues a certificate for a client of the API. Its URI is no [`Identity`], so the internal port refuses it.
    pub(super) fn issue_to_client(&self, name: &str, days: u32) -> anyhow::Result<PemPair> {
        self.issue_again(vec![uri(&format!("spiffe://{}{CLIENT_PATH}{name}", self.cluster))?], days)
    }

    /// Issues a certificate for `names`. One that names a client is valid only for TLS clients.
    pub(super) fn issue_again(&self, names: Vec<SanType>, days: u32) -> anyhow::Result<PemPair> {
        let client = names.iter().find_map(client_name);
        let is_client = client.is_some();
        let mut params = params(&client.unwrap_or_else(|| format!("Ringhold {}", self.cluster)), days);
        params.subject_alt_names = names;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match is_client {
            true => vec![ExtendedKeyUsagePurpose::ClientAuth],
            false => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        };
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        Ok(PemPair { certificate: params.signed_by(&key, &self.issuer)?.pem(), key: key.serialize_pem(), is_client })
    }
}

fn client_name(name: &SanType) -> Option<String> {
    let SanType::URI(uri) = name else { return None };
    let (cluster, client) = uri.as_str().strip_prefix("spiffe://")?.split_once(CLIENT_PATH)?;
    (!cluster.contains('/')).then(|| client.to_owned())
}

pub(super) fn names_of(certificate: &str) -> anyhow::Result<Vec<SanType>> {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).context("the certificate is not in PEM format")?;
    let parsed = pem.parse_x509().context("the PEM data is not an X.509 certificate")?;
    let names = parsed.subject_alternative_name()?.context("the certificate has no subject alternative names")?;
    names.value.general_names.iter().map(name).collect()
}

fn name(name: &GeneralName<'_>) -> anyhow::Result<SanType> {
    Ok(match name {
        GeneralName::DNSName(name) => SanType::DnsName((*name).try_into()?),
        GeneralName::URI(name) => uri(name)?,
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            SanType::IpAddress(address.context("an IP address in the certificate is neither IPv4 nor IPv6")?)
        }
        other => return Err(anyhow!("the certificate names {other}, which is not a DNS name, IP address or URI")),
    })
}

fn uri(text: &str) -> anyhow::Result<SanType> {
    Ok(SanType::URI(text.try_into()?))
}

fn params(name: &str, days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    let now = OffsetDateTime::now_utc();
    (params.not_before, params.not_after) = (now - BACKDATE, now + Duration::days(days.into()));
    params
}
