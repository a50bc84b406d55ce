//! The `doctor` command, which checks the health of the routers and nodes, compares them, and suggests fixes.
//!
//! Each process reports its own problems in `/health`. This module adds the checks that work only from outside:
//! reachability, clock skew, mixed versions and shared machines.

mod api_keys;
mod links;
mod machines;
mod restarts;
mod settings_file;

use std::{collections::BTreeSet, net::SocketAddr, path::Path, time::Duration};

use futures_util::future::join_all;
use reqwest::{Method, RequestBuilder, header::DATE};
use serde::{Deserialize, Serialize};
use serde_json::json;
use time::{
    OffsetDateTime,
    format_description::well_known::{Rfc2822, Rfc3339},
};

use super::cluster::{
    responses::{self, Node, Status},
    status,
};
use crate::{
    cli::{DoctorArgs, Global, Output},
    client::{
        Client, Unverified, handshake_failure, has_health_checks, health_client, local_settings, root_cause,
        without_password,
    },
    failure::Failure,
    output::{escaped, print_line},
    settings::ENV_FILE,
};

/// The timeout for one process's health response.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum tolerated clock skew, in seconds.
const CLOCK_SKEW_SECONDS_MAX: f64 = 2.0;

/// The result of checking one router or node, the cluster as a whole, or a settings file.
#[derive(Debug, Default, Serialize)]
struct CheckResult {
    name: String,
    /// The process's release, or `None` if it did not respond or the checked item is not a process.
    version: Option<String>,
    /// The problems found, each with its suggested fix.
    changes: Vec<String>,
    /// Findings that need no change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    /// Whether the process responded and has the state of a cluster.
    #[serde(skip)]
    knows_cluster: bool,
    #[serde(skip)]
    node_warnings: Vec<NodeWarning>,
    /// The id of a node that knows its machine, and the name of that machine.
    #[serde(skip)]
    machine: Option<(u64, String)>,
}

/// The `/health` response of a router or node.
#[derive(Deserialize)]
struct Health {
    version: String,
    /// The node id. Routers have none.
    node: Option<u64>,
    /// A router's time.
    timestamp: Option<String>,
    /// A node's Unix time.
    time_ms: Option<u64>,
    /// The name of a node's machine, if it was given one.
    machine: Option<String>,
    #[serde(default)]
    checks: Vec<Check>,
    #[serde(default)]
    warnings: Vec<String>,
    #[serde(default)]
    node_warnings: Vec<NodeWarning>,
    #[serde(default)]
    notes: Vec<String>,
}

/// A warning of a node, as a router passes it on.
#[derive(Debug, Deserialize)]
struct NodeWarning {
    node: u64,
    text: String,
}

#[derive(Deserialize)]
struct Check {
    name: String,
    ok: bool,
    detail: String,
}

/// Runs all checks and prints the results. Returns [`Failure::Negative`] if any problem was found.
pub(super) async fn doctor(arguments: &DoctorArgs, client: &Client, global: &Global) -> Result<(), Failure> {
    let urls: Vec<_> = [&global.url].into_iter().chain(&arguments.places).collect();
    let is_tls = global.ca_file.is_some() || urls.iter().any(|url| url.starts_with("https:"));
    let http = health_client(global, &local_settings(global), is_tls)?;
    let check_router = async |url: &&String| {
        // The API key reveals why a backend refuses writes. It is sent only to the router that it was given for.
        let request = match **url == global.url {
            true => client.request(Method::GET, &crate::client::Path::new("/health")),
            false => http.get(format!("{url}/health")),
        };
        CheckResult::new(without_password(url), fetch_health(request).await)
    };
    let mut places = join_all(urls.iter().map(check_router)).await;
    // The list of nodes comes from the first router. If it is down or has no cluster, its own result already reports
    // that.
    if places[0].knows_cluster {
        let cluster: Result<Status, _> =
            client.call(Method::GET, &status::path()).await.and_then(|response| responses::read(&response));
        if let Ok(status) = &cluster {
            let living = status.nodes.iter().filter(|node| node.is_alive);
            let relayed = std::mem::take(&mut places[0].node_warnings);
            places.extend(join_all(living.map(|node| check_node(&http, node, &relayed))).await);
            // In a total outage, the nodes that are running can tell what they are waiting for.
            if status.nodes.iter().all(|node| !node.is_alive) {
                let checked = join_all(status.nodes.iter().map(|node| check_node(&http, node, &relayed))).await;
                places.extend(checked.into_iter().filter(|result| result.version.is_some()));
            }
        }
        let is_reached = cluster.is_ok();
        let mut result = check_cluster(cluster, &places);
        if is_reached {
            result.changes.extend(api_keys::problems(client).await);
        }
        places.push(result);
    }
    // Check only the settings file, not the environment, where `CACHE_API_KEY` may be this client's own credential.
    let file = global.env_file.as_deref().or_else(|| Some(Path::new(ENV_FILE)).filter(|file| file.is_file()));
    if let Some(file) = file {
        let mut changes = settings_file::check(file);
        // Drop the problems that a running node or router has already reported, as it does if it was started with this
        // file.
        changes.retain(|change| !places.iter().any(|result| result.changes.contains(change)));
        places.push(CheckResult { name: format!("settings in {}", file.display()), changes, ..CheckResult::default() });
    }
    restarts::add_note(&mut places);
    let count = places.iter().filter(|result| !result.changes.is_empty()).count();
    print_line(&match client.output {
        Output::Json => json!({"ok": count == 0, "places": places}).to_string(),
        Output::Table => places.iter().map(CheckResult::text).collect::<Vec<_>>().join("\n"),
    })?;
    if count == 0 {
        Ok(())
    } else {
        Err(Failure::Negative(format!("{count} of {} checked items need a change", places.len())))
    }
}

/// Checks a node at its health port, trying plain HTTP first and then TLS. If neither reaches it, its warnings are taken from
/// those that the router has `relayed`.
async fn check_node(http: &reqwest::Client, node: &Node, relayed: &[NodeWarning]) -> CheckResult {
    let address = &node.addresses.health;
    let fetched = match fetch_health(http.get(format!("http://{address}/health"))).await {
        Err(_) => fetch_health(http.get(format!("https://{address}/health"))).await,
        reached => reached,
    };
    let other = fetched.as_ref().ok().and_then(|(health, _)| health.node).filter(|other| *other != node.id);
    let mut result = CheckResult::new(format!("node {} at {address}", node.id), fetched);
    if let Some(other) = other {
        result.changes.push(format!("this address leads to node {other}"));
    }
    if other.is_some() || result.version.is_none() {
        result.changes.push(why_unreachable(address, other.is_some()).to_owned());
        result
            .changes
            .extend(relayed.iter().filter(|warning| warning.node == node.id).map(|warning| warning.text.clone()));
    }
    result
}

/// Explains why a live node could not be reached at its health `address`.
fn why_unreachable(address: &str, is_other_node: bool) -> &'static str {
    let is_loopback = address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    if is_loopback || address.starts_with("localhost:") {
        "it serves its health only on its own machine; set RINGHOLD_HEALTH_LISTEN to an address that other machines reach"
    } else if is_other_node {
        "each node needs a health address of its own; check RINGHOLD_ADVERTISE_HEALTH"
    } else {
        "the router reaches this node, but it could not be checked from here. If the nodes are in a private network, run doctor inside \
         it, with `docker compose exec` or `kubectl exec`. Otherwise check the firewall and RINGHOLD_ADVERTISE_HEALTH"
    }
}

/// Checks the cluster as a whole: the status that its router reports, and whether all checked processes have the same
/// version.
fn check_cluster(cluster: Result<Status, Failure>, places: &[CheckResult]) -> CheckResult {
    // Collapse the padding with which `cluster status` aligns its lines.
    let unpadded = |line: String| line.split_whitespace().collect::<Vec<_>>().join(" ");
    let (mut changes, notes): (Vec<_>, _) = match cluster {
        Ok(status) => {
            let is_full = status.ranges.full == status.ranges.total;
            let ranges = (!is_full).then(|| format!("ranges  {}", status::ranges(&status.ranges)));
            let problems = ranges.into_iter().chain(status::problems(&status));
            let shared = machines::problems(&status, places.iter().filter_map(|result| result.machine.as_ref()));
            let running =
                status.links.iter().filter(|link| status.nodes.iter().any(|node| node.id == link.to && node.is_alive));
            let links = links::notes(running.filter_map(|link| Some((link.from?, link.to, link.round_trip_ms))));
            let notes = status::notes(&status).into_iter().map(unpadded).chain(restarts::interruptions(&status));
            (problems.map(unpadded).chain(shared).collect(), notes.chain(links).collect())
        }
        Err(failure) => (vec![failure.text()], Vec::new()),
    };
    let versions: BTreeSet<_> = places.iter().filter_map(|result| result.version.as_deref()).collect();
    if versions.len() > 1 {
        let versions = versions.into_iter().collect::<Vec<_>>().join(", ");
        changes.push(format!("versions differ: {versions}; upgrade the older ones"));
    }
    CheckResult { name: "the cluster".to_owned(), changes, notes, ..CheckResult::default() }
}

/// Fetches a process's `/health`. Returns it with the seconds by which that process's clock is ahead of the local one,
/// or an error message.
async fn fetch_health(request: RequestBuilder) -> Result<(Health, f64), String> {
    let begin = OffsetDateTime::now_utc();
    let response = request.timeout(HEALTH_TIMEOUT).send().await;
    let response = response.map_err(|error| match handshake_failure(&error) {
        Some(cause) => format!("the TLS connection failed: {cause}"),
        None => format!("cannot be reached from here: {}", root_cause(&error)),
    })?;
    let date = response.headers().get(DATE).and_then(|date| OffsetDateTime::parse(date.to_str().ok()?, &Rfc2822).ok());
    let response = Unverified::read(response, HEALTH_TIMEOUT).await;
    let health = serde_json::from_str::<Health>(response.body()).ok().filter(|_| has_health_checks(response.body()));
    let health = health.ok_or_else(|| response.failure().text())?;
    // The `Date` header is the last resort, because hyper caches it, and never moves it back after a clock was corrected.
    let ahead = health.time().or(date).map_or(0.0, |there| ahead(there, begin));
    Ok((health, ahead))
}

/// Returns the seconds by which a server's clock is ahead. Its time may have only whole seconds and was delayed in transit,
/// so the result is the smallest skew that could explain it.
fn ahead(there: OffsetDateTime, begin: OffsetDateTime) -> f64 {
    let behind = (begin - there).as_seconds_f64() - 1.0;
    if behind > 0.0 { -behind } else { (there - OffsetDateTime::now_utc()).as_seconds_f64().max(0.0) }
}

impl Health {
    fn time(&self) -> Option<OffsetDateTime> {
        match self.time_ms {
            Some(time_ms) => OffsetDateTime::from_unix_timestamp((time_ms / 1_000) as i64).ok(),
            None => OffsetDateTime::parse(self.timestamp.as_ref()?, &Rfc3339).ok(),
        }
    }
}

impl CheckResult {
    fn new(name: String, fetched: Result<(Health, f64), String>) -> Self {
        let (health, ahead) = match fetched {
            Ok(fetched) => fetched,
            Err(why) => return Self { name, changes: vec![why], ..Self::default() },
        };
        let knows_cluster = health.checks.iter().all(|check| check.ok || check.name != "view");
        // If the process has no cluster state, report only that failure. Its other checks fail as a consequence, and
        // would hide the cause.
        let failed = health.checks.into_iter().filter(|check| !check.ok && (knows_cluster || check.name == "view"));
        let failed = failed.map(|check| format!("{}: {}", check.name, check.detail));
        let clock = (ahead.abs() > CLOCK_SKEW_SECONDS_MAX).then(|| {
            let side = if ahead > 0.0 { "ahead of" } else { "behind" };
            format!("its clock is {:.0} s {side} the one here; synchronise both clocks with NTP", ahead.abs())
        });
        let changes = failed.chain(health.warnings).chain(clock).collect();
        Self {
            name,
            version: Some(health.version),
            changes,
            notes: health.notes,
            knows_cluster,
            node_warnings: health.node_warnings,
            machine: health.node.zip(health.machine),
        }
    }

    fn text(&self) -> String {
        let state = if self.changes.is_empty() { "ok    " } else { "CHANGE" };
        let version = self.version.iter().map(|version| format!(", version {version}"));
        let changes = self.changes.iter().chain(&self.notes).map(|change| format!("\n        {}", escaped(change)));
        [format!("{state}  {}", escaped(&self.name))].into_iter().chain(version).chain(changes).collect()
    }
}
