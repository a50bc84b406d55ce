//! The `certs` command, which creates a cluster secret, or a CA and its certificates in a folder. It needs no router.

mod authority;
mod files;

use std::path::{Path, PathBuf};

use anyhow::Context;
use ringhold_rpc::tls::{ClusterSecret, Role};

pub(super) use self::files::write;
use self::{
    authority::{Authority, names_of},
    files::{CLIENT_FILE, PemPair, PemPaths, pairs},
};
use crate::{
    cli::{CertsCommand, CertsOptions},
    failure::Failure,
    output::{print, print_line},
    settings::{Given, cluster_secret},
};

/// The folder of the first router certificate, which all routers may share.
const ROUTER: &str = "router";

/// Runs a `certs` subcommand. Only `renew` overwrites existing files, and only `ca` needs the `settings`.
pub(crate) fn certs(command: CertsCommand, settings: impl FnOnce() -> Result<Given, Failure>) -> Result<(), Failure> {
    match command {
        CertsCommand::Secret => print_line(&ClusterSecret::generate().map_err(anyhow::Error::new)?)?,
        CertsCommand::Ca => print(&ca_certificates(&settings()?)?)?,
        CertsCommand::Client { name, options } => issue_to_client(&name, &options)?,
        CertsCommand::Init { nodes, cluster, options } => init(&nodes, &cluster, &options)?,
        CertsCommand::Node { hosts, options } => {
            let name = folder_name(&hosts[0]);
            issue(&open(&options.dir)?, Role::Node, &name, &hosts, &options)?;
        }
        CertsCommand::Router { name, hosts, options } => {
            issue(&open(&options.dir)?, Role::Router, &name, &hosts, &options)?;
        }
        CertsCommand::Renew { options } => renew(&options)?,
    }
    Ok(())
}

fn ca_certificates(given: &Given) -> anyhow::Result<String> {
    let secret = cluster_secret(given)?.context(
        "there is no cluster secret; set RINGHOLD_CLUSTER_SECRET or RINGHOLD_CLUSTER_SECRET_FILE, or name a settings file with \
         --env-file. The CA of certificate files is their ca.crt",
    )?;
    Ok(secret.ca_certificates()?)
}

fn init(nodes: &[String], cluster: &str, options: &CertsOptions) -> anyhow::Result<()> {
    std::fs::create_dir_all(&options.dir)
        .with_context(|| format!("the folder {} cannot be created", options.dir.display()))?;
    let made = Authority::make(cluster)?;
    let pair = PemPaths::of_authority(&options.dir);
    pair.create(&made, &[])?;
    let (certificate, key) = (pair.certificate.display(), pair.key.display());
    print_line(&format!(
        "{certificate}: the CA certificate, which every node and router needs; keep {key} away from their machines"
    ))
    .map_err(shown)?;
    let authority = open(&options.dir)?;
    issue(&authority, Role::Router, ROUTER, &[], options)?;
    for node in nodes {
        issue(&authority, Role::Node, &folder_name(node), std::slice::from_ref(node), options)?;
    }
    Ok(())
}

fn open(folder: &Path) -> anyhow::Result<Authority> {
    let (certificate, key) = PemPaths::of_authority(folder)
        .read()
        .context("there is no CA to sign with; `ringhold certs init` creates one")?;
    Authority::open(&certificate, &key)
}

fn issue(
    authority: &Authority,
    role: Role,
    name: &str,
    hosts: &[String],
    options: &CertsOptions,
) -> anyhow::Result<()> {
    let folder = create(name, &authority.issue(role, hosts, options.days)?, options)?;
    print_line(&format!("{}: all that a {role} of {} needs", folder.display(), authority.cluster())).map_err(shown)
}

fn issue_to_client(name: &str, options: &CertsOptions) -> anyhow::Result<()> {
    let folder = create(name, &open(&options.dir)?.issue_to_client(name, options.days)?, options)?;
    print_line(&format!(
        "{}: a client certificate and its key, for --client-cert-file; routers accept it with TLS_CLIENT_CA_FILE={}",
        folder.join(CLIENT_FILE).display(),
        PemPaths::of_authority(&options.dir).certificate.display()
    ))
    .map_err(shown)
}

/// Stores a new certificate in the folder `name`, with a copy of the CA certificate. Returns that folder.
fn create(name: &str, made: &PemPair, options: &CertsOptions) -> anyhow::Result<PathBuf> {
    let folder = options.dir.join(name);
    std::fs::create_dir_all(&folder).with_context(|| format!("the folder {} cannot be created", folder.display()))?;
    let (known, _) = PemPaths::of_authority(&options.dir).read()?;
    PemPaths::in_folder(folder.clone()).create(made, &[(&folder.join("ca.crt"), &known)])?;
    Ok(folder)
}

/// Reissues all certificates with new private keys, so that a leaked key is useless once its certificate expires.
fn renew(options: &CertsOptions) -> anyhow::Result<()> {
    let authority = open(&options.dir)?;
    for pair in pairs(&options.dir)? {
        let (certificate, _) = pair.read()?;
        let names = names_of(&certificate).with_context(|| pair.certificate.display().to_string())?;
        pair.replace(&authority.issue_again(names, options.days)?)?;
        print_line(&format!("{}: valid for {} days from now", pair.certificate.display(), options.days))
            .map_err(shown)?;
    }
    Ok(())
}

fn shown(_: Failure) -> anyhow::Error {
    anyhow::anyhow!("the output cannot be written")
}

/// Returns the folder name for a host's certificate. For example, `*.nodes.example` is stored in `nodes.example`.
fn folder_name(host: &str) -> String {
    host.trim_start_matches("*.").replace(':', "-")
}
