//! Sets up mutual TLS for a node or router, and says what is left unprotected.

use std::{net::SocketAddr, sync::Arc};

use anyhow::Context;
use ringhold_rpc::tls::{Files, Role, Tls};

use crate::settings::{CertificateSource, InternalTls};

const ALLOWS_PLAIN: &str =
    "RINGHOLD_INTERNAL_ALLOW_PLAIN is true: whoever reaches the internal port is still trusted without a certificate";
const ROTATING: &str =
    "two cluster secrets are trusted; the rotation ends when every node and router has only the new one";

/// How a process protects its connections inside the cluster.
#[derive(Default)]
pub(super) struct Inside {
    /// The TLS configuration, or `None` if the connections are unencrypted.
    pub(super) tls: Option<Arc<Tls>>,
    /// The notes about unprotected traffic, for a node's `/health`. Each has been logged as a warning.
    pub(super) notes: Vec<String>,
}

impl Inside {
    pub(super) fn of_router(settings: Option<&InternalTls>) -> anyhow::Result<Self> {
        settings.map_or_else(|| Ok(Self::default()), |settings| Self::load(settings, Role::Router, &[]))
    }

    /// `addresses` are the node's advertised internal address, followed by those of its health port.
    pub(super) fn of_node(
        settings: Option<&InternalTls>,
        listen: SocketAddr,
        addresses: &[String],
    ) -> anyhow::Result<Self> {
        if let Some(settings) = settings {
            return Self::load(settings, Role::Node, addresses);
        }
        let mut inside = Self::default();
        if !listen.ip().to_canonical().is_loopback() {
            inside.note(format!(
                "the internal port {listen} is open: whoever reaches it can read and change everything; keep it on a private \
                 network, or set RINGHOLD_CLUSTER_SECRET with the rolling restarts in docs/operate/secure.md"
            ));
        }
        Ok(inside)
    }

    fn load(settings: &InternalTls, role: Role, addresses: &[String]) -> anyhow::Result<Self> {
        let mut inside = Self::default();
        let tls = match &settings.source {
            CertificateSource::Files(files) => from_files(files, role, addresses.first(), settings.allows_plain)?,
            CertificateSource::Secret(source) => {
                let secret = source.load()?;
                let fingerprints = secret.fingerprints()?.join(",");
                tracing::info!(fingerprints, "nodes and routers authenticate each other with the cluster secret");
                if secret.is_rotating() {
                    inside.note(ROTATING.to_owned());
                }
                Tls::derive(&secret, role, addresses, settings.allows_plain)?
            }
        };
        if settings.allows_plain {
            inside.note(ALLOWS_PLAIN.to_owned());
        }
        Ok(Self { tls: Some(Arc::new(tls)), ..inside })
    }

    fn note(&mut self, note: String) {
        tracing::warn!("{note}");
        self.notes.push(note);
    }
}

/// Loads the certificate that this process presents, and checks that it is valid for `role`.
fn from_files(files: &Files, role: Role, address: Option<&String>, allows_plain: bool) -> anyhow::Result<Tls> {
    let tls = Tls::load_for(files.clone(), role, address.map(String::as_str), allows_plain);
    let tls = tls.context("the internal certificate cannot be used")?;
    let identity = tls.identity();
    anyhow::ensure!(
        role == Role::Router || identity.role == Role::Node,
        "{} is for a router; `ringhold certs node` makes one for a node",
        files.certificate.display()
    );
    tracing::info!(%identity, "nodes and routers authenticate each other with certificates");
    if let Some(warning) = tls.warning() {
        tracing::warn!("{warning}");
    }
    Ok(tls)
}
