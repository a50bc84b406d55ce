//! The `certs` command, which creates a CA and the certificates of nodes and routers in a folder. It needs no router.

mod authority;
mod files;

use std::path::Path;

use anyhow::Context;
use ringhold_rpc::tls::Role;

pub(super) use self::files::write;
use self::{
    authority::{Authority, names_of},
    files::{PemPaths, pairs},
};
use crate::{
    cli::{CertsCommand, CertsOptions},
    failure::Failure,
    output::print_line,
};

/// The folder of the first router certificate, which all routers may share.
const ROUTER: &str = "router";

/// Runs a `certs` subcommand. Only `renew` overwrites existing files.
pub(crate) fn certs(command: CertsCommand) -> Result<(), Failure> {
    match command {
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

fn init(nodes: &[String], cluster: &str, options: &CertsOptions) -> anyhow::Result<()> {
    std::fs::create_dir_all(&options.dir).with_context(|| format!("{} cannot be made", options.dir.display()))?;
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
    let folder = options.dir.join(name);
    std::fs::create_dir_all(&folder).with_context(|| format!("{} cannot be made", folder.display()))?;
    let (known, _) = PemPaths::of_authority(&options.dir).read()?;
    let made = authority.issue(role, hosts, options.days)?;
    PemPaths::in_folder(folder.clone()).create(&made, &[(&folder.join("ca.crt"), &known)])?;
    print_line(&format!("{}: all that a {role} of {} needs", folder.display(), authority.cluster())).map_err(shown)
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
