//! `ringhold dev`: runs a whole cluster in this process, with several nodes on loopback and a router in front of them.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use anyhow::Context;
use ringhold_node::{Formation, Handle, Node};
use ringhold_router::{BuildError, Options, Router};
use tokio_util::sync::CancellationToken;

use super::{
    local_disks,
    parts::{self, NodeLocation},
    port,
    private_router::with_router,
    regroup::Regrouping,
    snapshot::Snapshot,
};
use crate::{
    build_info,
    cli::{DocumentArgs, RevisionArgs},
    client::Retrying,
    commands::config::Change,
    failure::Failure,
    log_queue, memory,
    output::print_line,
    settings::{DevRedisPort, REDIS_PORT, Settings},
};

/// The open files that are kept for the nodes and for the router's connections to them.
const OWN_FILES: usize = 320;

/// The default internal port of the first node. Each further node tries the next port.
const NODE_PORT: u16 = 7_400;
/// The offset from a node's internal port to its health and metrics port.
const HEALTH_PORT_OFFSET: u16 = 80;

/// The seconds that `--config` waits for the nodes, which first read the items on their disks.
const CONFIG_WAIT_SECONDS: u64 = 600;

/// The timeout of a restart's wait for its nodes before the router serves. After that, the router tells clients what is missing.
const READY_WAIT_MAX: Duration = Duration::from_secs(10);
const READY_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Starts the nodes and the router, prints their addresses, and runs them until `cancel` is triggered.
///
/// The router drains before the nodes stop, so that requests in flight complete.
pub(super) fn run(settings: &Settings, cancel: &CancellationToken) -> anyhow::Result<()> {
    let address = port::free(settings.router.listen_addr()?, settings.dev.is_port_given, "ringhold dev")?;
    let (redis, note) = redis_address(settings)?;
    let read = |file: &PathBuf| Change::of_file(&DocumentArgs { file: file.clone(), prune: false });
    let config =
        settings.dev.config.as_ref().map(read).transpose().map_err(|failure| anyhow::anyhow!(failure.text()))?;
    memory::purge_while_quiet()?;
    super::privacy::close(&settings.dev.data);
    let folders: Vec<_> = node_folders(&settings.dev.data).take(settings.dev.nodes).collect();
    let unstarted = unstarted_folders(&settings.dev.data, settings.dev.nodes);
    let is_restart = folders.iter().any(|folder| folder.exists());
    let Some(regrouping) = Regrouping::prepare(&folders, &unstarted, &settings.node, cancel)? else { return Ok(()) };
    let nodes = build_nodes(settings, &folders, regrouping.join.as_deref())?;
    let files = settings.router.options.open_files_max;
    let options = Options {
        address,
        nodes: nodes.iter().map(|(address, _)| address.to_string()).collect(),
        access_log: settings.dev.access_log_enabled,
        // The nodes share the process's files. A low limit gets no warning, because few clients use a development cluster.
        connections_max: settings.router.options.connections_max.min(files.saturating_sub(OWN_FILES).max(files / 4)),
        open_files_max: usize::MAX,
        warns_of_losses: false,
        ..settings.router.options.clone()
    };
    let build = |redis| Router::build(Options { redis, ..options.clone() });
    let router = match build(redis) {
        // Another process has taken the default Redis port since it was checked, so start without it.
        Err(BuildError::Listen { address: taken, .. })
            if Some(taken) == redis && settings.dev.redis == DevRedisPort::Usual =>
        {
            build(None)
        }
        built => built,
    }?
    .trusting(settings.router.trust.clone())?;
    let api = base_url(router.address(), settings.router.options.tls.is_some());
    let redis = router.redis_address().map(|address| redis_url(address, settings.router.options.tls.is_some()));
    let redis = redis.unwrap_or(note);
    let banner = banner((&api, &redis), nodes.len(), &settings.dev.data, settings.dev.persist);
    let snapshot = Snapshot::new(&settings.dev.data, options.clone(), !settings.node.sealing.keys.is_empty());
    let handles: Vec<_> = nodes.iter().map(|(_, node)| node.handle()).collect();
    let serve = || {
        regrouping.finish(&handles, cancel)?;
        if !snapshot.consume(settings.dev.persist, &handles, cancel)? {
            return Ok(());
        }
        if is_restart {
            wait_until_ready(&handles, cancel);
        }
        // Apply the document after the snapshot, which brings the last run's quotas and cluster settings with it.
        let served = config.map_or(Ok(()), |config| configure(config, &options, cancel)).and_then(|()| {
            // Warnings come before the banner.
            log_queue::flush(log_queue::EXIT_WAIT);
            // Ignore a closed standard output, because the cluster must run even if the banner is not read.
            let _ = print_line(&banner);
            router.run(cancel.clone()).context("the router failed")
        });
        // The items exist only in the nodes' memory, so save them even if the router failed.
        let saved = if settings.dev.persist { snapshot.save() } else { Ok(()) };
        served.and(saved)
    };
    let stop_nodes = CancellationToken::new();
    thread::scope(|scope| {
        let nodes: Vec<_> = nodes
            .into_iter()
            .zip(&folders)
            .map(|((address, node), folder)| {
                let (stop, cancel) = (stop_nodes.clone(), cancel.clone());
                scope.spawn(move || {
                    let ended = run_node(node, address, folder, stop);
                    // If one node fails, stop the whole cluster instead of running it degraded.
                    cancel.cancel();
                    ended
                })
            })
            .collect();
        let mut outcome = serve();
        stop_nodes.cancel();
        for node in nodes {
            outcome =
                outcome.and(node.join().unwrap_or_else(|_| {
                    Err(anyhow::anyhow!("a node panicked; report this as a bug, with the log above"))
                }));
        }
        outcome
    })
}

/// Waits for restarted nodes, because the router fails the writes to a primary that takes long to get its lease back.
/// After an upgrade, their settings take effect only when the feature level has risen, so it waits for that too.
fn wait_until_ready(nodes: &[Handle], cancel: &CancellationToken) {
    let start = Instant::now();
    let is_ready = |node: &Handle| {
        node.is_ready() && node.node_id().is_some_and(|id| node.own_state().environment.starts.contains_key(&id))
    };
    while !nodes.iter().all(is_ready) && !cancel.is_cancelled() && start.elapsed() < READY_WAIT_MAX {
        thread::sleep(READY_CHECK_INTERVAL);
    }
}

/// Applies the document of `--config`, unless `cancel` is triggered first.
fn configure(config: Change, router: &Options, cancel: &CancellationToken) -> anyhow::Result<()> {
    let arguments = RevisionArgs { message: Some("ringhold dev --config".into()), revision: None, yes: true };
    let applied = with_router(router, async |api| {
        let api = Retrying::waiting(api.client.clone(), CONFIG_WAIT_SECONDS);
        cancel.run_until_cancelled(config.apply(&arguments, &api)).await.unwrap_or(Ok(()))
    });
    match applied {
        Ok(()) | Err(Failure::BrokenPipe) => Ok(()),
        Err(failure) => Err(anyhow::anyhow!(failure.text())),
    }
}

/// Runs a node until `stop` is triggered. All nodes stop together, so it skips the handover of ranges.
fn run_node(node: Node, address: SocketAddr, folder: &Path, stop: CancellationToken) -> anyhow::Result<()> {
    let control = node.handle();
    let ended = node.run_until(CancellationToken::new(), stop);
    // The local folders do not show a removal that the added nodes have decided among themselves.
    if control.prepare_to_rejoin(folder)?.is_some() {
        anyhow::bail!(
            "the node at {address} was removed while it was down; start again, and a new node takes its place"
        );
    }
    if let Some(id) = control.confirmed_removal() {
        ringhold_raft::set_aside(folder, control.cluster_id(), id)?;
        anyhow::bail!("node {id} was removed while it was stopped; start again, and a new node takes its place");
    }
    ended.with_context(|| format!("the node at {address} with the data folder {} failed", folder.display()))
}

/// Builds a node on loopback for each folder. Unless they `join` other nodes, all have the same seed list.
fn build_nodes(
    settings: &Settings,
    folders: &[PathBuf],
    join: Option<&[String]>,
) -> anyhow::Result<Vec<(SocketAddr, Node)>> {
    let mut locations = Vec::new();
    for (number, folder) in folders.iter().cloned().enumerate() {
        let ports = settings.dev.first_port;
        locations.push((folder, bind(ports, number as u16)?, bind(ports, number as u16 + HEALTH_PORT_OFFSET)?));
    }
    let seeds =
        locations.iter().map(|(_, listen, _)| Ok(listen.local_addr()?.to_string())).collect::<io::Result<Vec<_>>>()?;
    let memory = parts::process_memory(settings.dev.nodes);
    let build = |(number, (folder, listen, health)): (usize, (PathBuf, TcpListener, TcpListener))| {
        let address = listen.local_addr()?;
        let node = local_disks::settings_of(&folder, &settings.node);
        let formation = join.map_or_else(|| Formation::Seeds(seeds.clone()), |join| Formation::Join(join.to_vec()));
        let location = NodeLocation { nodes_here: settings.dev.nodes, folder, listen, health, formation };
        let mut options = parts::node_options(&node, location, &memory);
        // One worker each, because the nodes share the machine's cores with each other and with the router.
        options.workers = 1;
        // All nodes have the same settings, so only the first node warns about settings that have no effect.
        if number > 0 {
            options.ignored_settings = Arc::new(|_, _| Vec::new());
        }
        let node = Node::build(options)?.discarding_unreadable(settings.node.discards_unreadable);
        Ok((address, node.with_adviser(settings.node.has_adviser).with_memory(memory.clone())))
    };
    locations.into_iter().enumerate().map(build).collect()
}

/// Returns the folders of the nodes that a lower `--nodes` leaves out, and warns of them. They stay members, so the cluster
/// may wait for a majority forever.
fn unstarted_folders(data: &Path, started: usize) -> Vec<PathBuf> {
    let folders: Vec<_> = node_folders(data).take_while(|folder| folder.is_dir()).skip(started).collect();
    let existing = started + folders.len();
    if existing > started {
        tracing::warn!(
            "{} holds a cluster of {existing} nodes, of which --nodes (RINGHOLD_DEV_NODES) starts only {started}. The others count as \
             down, and nothing is served without a majority. Start it with --nodes {existing}, or choose another folder with --data",
            data.display()
        );
    }
    folders
}

fn node_folders(data: &Path) -> impl Iterator<Item = PathBuf> {
    (1_usize..).map(move |number| data.join(format!("node-{number}")))
}

/// Binds a node's port. An explicitly requested port must be free. Otherwise the default port is preferred, so that
/// addresses stay the same between runs, with any free port as the fallback.
fn bind(first: Option<u16>, offset: u16) -> anyhow::Result<TcpListener> {
    let at = |port| port::bind((Ipv4Addr::LOCALHOST, port));
    match first {
        Some(0) => at(0).context("no port can be bound on 127.0.0.1"),
        Some(first) => at(first + offset).with_context(|| {
            format!("the port {} of a node is in use; choose other ports with --node-port, or leave it out to use free ones", first + offset)
        }),
        None => at(NODE_PORT + offset).or_else(|_| at(0)).context("no port can be bound on 127.0.0.1"),
    }
}

/// Returns the address of the Redis port, or `None` and the reason why it is off.
fn redis_address(settings: &Settings) -> anyhow::Result<(Option<SocketAddr>, String)> {
    let check = |port| port::check_free(settings.router.address_of(port)?, "ringhold dev", "--redis-port");
    Ok(match settings.dev.redis {
        DevRedisPort::Given(Some(port)) => (Some(check(port)?), String::new()),
        DevRedisPort::Given(None) => (None, "off".to_owned()),
        DevRedisPort::Usual => {
            let otherwise = format!("off, because port {REDIS_PORT} is in use; --redis-port takes another one");
            (check(REDIS_PORT).ok(), otherwise)
        }
        DevRedisPort::LeftToBackend => {
            (None, format!("off, because REDIS_URL names port {REDIS_PORT}; --redis-port takes another one"))
        }
    })
}

fn banner((api, redis): (&str, &str), nodes: usize, data: &Path, persists: bool) -> String {
    let items = match persists {
        true => "The items are saved then, and the next start with --persist loads them.",
        false => "The items in memory are gone then; start with --persist to keep them.",
    };
    let plural = if nodes == 1 { "" } else { "s" };
    // The command-line client uses this URL by default, so it needs no `RINGHOLD_URL`.
    let url = if api == "http://localhost:8000" { String::new() } else { format!("export RINGHOLD_URL={api}; ") };
    let speed = build_info::UNOPTIMISED.map(|line| format!("{line}\n")).unwrap_or_default();
    format!(
        "Ringhold {} runs {nodes} node{plural} and a router, with their configuration in {}.\n{speed}\n  \
           API   {api}\n  \
           Docs  {api}/docs\n  \
           Redis {redis}\n  \
           Look  {api}/console\n  \
           Try   {url}ringhold set greeting hello && ringhold get greeting && ringhold cluster status\n\n\
         Ctrl-C stops it. {items}\n",
        build_info::VERSION,
        data.display()
    )
}

/// Returns the API's URL in a form that a browser on this machine can open.
fn base_url(api: SocketAddr, is_encrypted: bool) -> String {
    url(if is_encrypted { "https" } else { "http" }, api)
}

/// Returns the URL at which a Redis client on this machine can connect.
fn redis_url(address: SocketAddr, is_encrypted: bool) -> String {
    url(if is_encrypted { "rediss" } else { "redis" }, address)
}

/// Formats an address as a URL. Only 127.0.0.1, ::1 and the wildcard addresses are written as `localhost`, not other
/// loopback addresses.
fn url(scheme: &str, api: SocketAddr) -> String {
    match api.ip() {
        ip if ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST || ip.is_unspecified() => {
            format!("{scheme}://localhost:{}", api.port())
        }
        IpAddr::V4(ip) => format!("{scheme}://{ip}:{}", api.port()),
        IpAddr::V6(ip) => format!("{scheme}://[{ip}]:{}", api.port()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_banner_says_where_everything_is_what_to_try_and_how_to_stop() {
        let text = banner(("http://localhost:9000", "redis://localhost:6379"), 2, Path::new("./ringhold-data"), false);
        for part in [
            " 2 nodes and a router",
            "./ringhold-data",
            "API   http://localhost:9000\n",
            "http://localhost:9000/docs",
            "Redis redis://localhost:6379\n",
            "export RINGHOLD_URL=http://localhost:9000; ringhold set greeting hello",
            "Ctrl-C",
            "start with --persist",
        ] {
            assert!(text.contains(part), "{part:?} is not in {text}");
        }
        assert!(!banner(("http://localhost:8000", "off"), 1, Path::new("d"), true).contains("RINGHOLD_URL"));
    }

    #[test]
    fn a_port_that_was_asked_for_is_taken_or_said_to_be_taken() {
        let taken = bind(Some(0), HEALTH_PORT_OFFSET).unwrap();
        let port = taken.local_addr().unwrap().port();
        let error = bind(Some(port), 0).unwrap_err().to_string();
        assert!(error.contains(&format!("port {port}")) && error.contains("--node-port"), "{error}");
    }

    #[test]
    fn only_what_localhost_stands_for_is_called_so() {
        for (address, url) in [
            ("127.0.0.1:1", "http://localhost:1"),
            ("[::1]:1", "http://localhost:1"),
            ("0.0.0.0:1", "http://localhost:1"),
            ("[::]:1", "http://localhost:1"),
            ("127.0.0.2:1", "http://127.0.0.2:1"),
            ("192.0.2.7:1", "http://192.0.2.7:1"),
            ("[2001:db8::7]:1", "http://[2001:db8::7]:1"),
        ] {
            assert_eq!(base_url(address.parse().unwrap(), false), url);
        }
    }
}
