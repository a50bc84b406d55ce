//! The servers that are compared: a Redis server of the test's own, and a cluster for each way in which commands can
//! run.

use std::{collections::BTreeSet, net::SocketAddr, path::PathBuf};

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::BlockingClient,
    server::Server,
    wait,
};
use ringhold_model::config::{Backend, Strategy};

use super::{
    grammar::GRAMMAR,
    notation::{Command, Step},
};

/// The commands that need a namespace that can store hashes.
const FIELD_TTL_COMMANDS: &str =
    "HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT HTTL HPTTL HEXPIRETIME HPEXPIRETIME HPERSIST HGETEX HSETEX";

/// Starts the Redis server that replies are compared with. `program` is `redis-server` or a compatible server.
pub async fn start_reference(program: impl Into<PathBuf>) -> Server {
    // These options give Redis the same string size limit as a cluster, and make blocking commands time out promptly.
    let mut server = Server::redis_with(&["--proto-max-bulk-len", "1mb", "--hz", "200"]);
    server.program = program.into();
    server.start_listening().await;
    server
}

/// Where a cluster runs data commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runner {
    /// Data commands run at the nodes that own their keys.
    Owner,
    /// In the router, with conditional writes, because items are written through to a backend.
    WriteThrough,
}

/// A cluster under test.
pub struct Subject {
    pub address: SocketAddr,
    /// The names that `COMMAND LIST` returns, in upper case.
    pub commands: BTreeSet<String>,
    runner: Runner,
    _cluster: Cluster,
}

impl Subject {
    pub async fn start(runner: Runner) -> Self {
        // Few ranges make `KEYS` cheap, and a busy machine must not turn a reply into a timeout.
        let router = |router: &mut ringhold_router::Options| router.request_timeout = wait::TIMEOUT / 2;
        let mut options = Options { range_bits: 3, router, ..Options::default() };
        match runner {
            Runner::Owner => {}
            Runner::WriteThrough => {
                options.config.strategy = Strategy::WriteThrough;
                options.backends.file = Some("files".into());
                options.backends.write_store = Backend::File;
            }
        }
        let cluster = Cluster::start_with(options).await;
        cluster.settled().await;
        let address = cluster.redis_addresses()[0];
        Self { address, commands: listed_commands(address), runner, _cluster: cluster }
    }

    /// Returns whether the cluster can run this command, which belongs to the given family of the grammar.
    pub fn supports(&self, family: &str, command: &str) -> bool {
        let stores_it = self.runner == Runner::Owner || !matches!(family, "list" | "hash" | "set" | "zset" | "lex");
        stores_it && self.commands.contains(command)
    }

    /// Returns whether the cluster can store every type of data that these steps use.
    pub fn can_play(&self, steps: &[Step]) -> bool {
        let mut names = steps.iter().flat_map(|step| &step.commands).map(Command::name);
        let has_field_ttls = |name: &str| FIELD_TTL_COMMANDS.split(' ').any(|known| known == name);
        names.all(|name| {
            (self.runner == Runner::Owner || !has_field_ttls(&name))
                && GRAMMAR.family_of(&name).is_none_or(|family| self.supports(family, &name))
        })
    }
}

/// Returns the names in the reply to `COMMAND LIST`, in upper case.
pub fn listed_commands(address: SocketAddr) -> BTreeSet<String> {
    let names = BlockingClient::connect(address).call(Command::new("COMMAND LIST"));
    names.elements().iter().map(|name| String::from_utf8_lossy(name.bytes()).to_uppercase()).collect()
}
