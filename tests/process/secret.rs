//! The cluster secret in real processes: turning it on, rotating it, and what happens without it.

use std::{fs, path::Path, process::Output};

use ringhold_harness::{
    fleet::Fleet,
    process::{Process, command, free_address},
    status, wait,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::members::{Environment, add_router, load, restart_each, set, shows};

const SECRET: &str = "RINGHOLD_CLUSTER_SECRET";
const SECRET_FILE: &str = "RINGHOLD_CLUSTER_SECRET_FILE";

fn run(folder: &Path, arguments: &[&str], environment: &Environment) -> Output {
    command(folder, arguments).envs(environment.iter().cloned()).output().expect("the binary starts")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

fn new_secret(folder: &Path) -> String {
    let printed = said(&run(folder, &["certs", "secret"], &vec![]));
    let digits = printed.strip_prefix("rhs_").and_then(|rest| rest.strip_suffix('\n')).expect("one line");
    assert!(digits.len() == 64 && digits.bytes().all(|digit| b"0123456789abcdef".contains(&digit)), "{printed}");
    printed.trim_end().to_owned()
}

fn knows(secrets: &str) -> Environment {
    vec![(SECRET, secrets.to_owned())]
}

fn owned(environment: Environment) -> Vec<(String, String)> {
    environment.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

async fn start(nodes: usize, environment: &Environment) -> Fleet {
    let mut fleet = Fleet::prepare(nodes).with_flags(&["--ranges", "16"]);
    (0..nodes).for_each(|number| set(&mut fleet, number, environment));
    fleet.start_nodes(&(0..nodes).collect::<Vec<_>>());
    add_router(&mut fleet, environment).await;
    fleet
}

/// Restarts every node and replaces the router, while requests run without a pause. None of them may fail.
async fn roll(fleet: &mut Fleet, environment: &Environment) {
    let stop = CancellationToken::new();
    let through_former = load(fleet.api(), stop.clone());
    restart_each(fleet, environment).await;
    let flags: Vec<_> = environment.iter().map(|(name, value)| format!("{}={value}", flag_of(name))).collect();
    let mut former = fleet.replace_router(0, &flags.iter().map(String::as_str).collect::<Vec<_>>()).await;
    status::wait_healthy(&fleet.api()).await;
    stop.cancel();
    assert!(through_former.await.expect("no request fails") > 0);
    assert_eq!(former.process.terminate().code(), Some(0));
}

fn flag_of(name: &str) -> String {
    format!("--{}", name.trim_start_matches("RINGHOLD_").to_lowercase().replace('_', "-"))
}

/// Fails if any log of the fleet contains one of the secrets.
fn assert_not_logged(fleet: &Fleet, secrets: &[&str]) {
    let files = fs::read_dir(fleet.folder()).expect("a folder").map(|entry| entry.expect("an entry").path());
    for log in files.filter(|path| path.extension().is_some_and(|end| end == "log" || end == "out")) {
        let text = fs::read_to_string(&log).expect("text");
        assert!(secrets.iter().all(|secret| !text.contains(&secret[4..20])), "{}", log.display());
    }
}

/// Waits until both the log and the health report of a node contain `words`.
async fn wait_told(fleet: &Fleet, number: usize, words: &str) {
    wait::until(words, async || {
        let health = fleet.get_from_node(number, "/health").await?.ok();
        (health.to_string().contains(words) && fleet.log(number).contains(words)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_secret_is_turned_on_and_rotated_and_no_request_fails() {
    let mut fleet = start(3, &vec![]).await;
    let (old, new) = (new_secret(fleet.folder()), new_secret(fleet.folder()));
    assert_ne!(old, new);
    fleet.api().set("kept", json!(1)).await;
    roll(&mut fleet, &[knows(&old), vec![("RINGHOLD_INTERNAL_ALLOW_PLAIN", "true".into())]].concat()).await;
    for secrets in [old.clone(), format!("{old},{new}"), format!("{new},{old}"), new.clone()] {
        roll(&mut fleet, &knows(&secrets)).await;
        let notes = fleet.get_from_node(0, "/health").await.expect("it runs").ok()["notes"].to_string();
        assert_eq!(notes.contains("two cluster secrets"), secrets.contains(','), "{notes}");
    }
    assert_eq!(fleet.api().value("kept").await, Some(json!(1)));
    assert_eq!(fleet.errors(), [""; 0]);

    let outdated = fleet.join_with(&[0], owned(knows(&old)));
    wait_told(&fleet, outdated, "from another cluster secret").await;
    assert_not_logged(&fleet, &[&old, &new]);
}

#[tokio::test]
async fn a_process_with_a_wrong_secret_or_none_can_neither_join_nor_read_and_is_told_why() {
    let folder = TempDir::new().expect("a temporary folder");
    let (right, wrong) = (new_secret(folder.path()), new_secret(folder.path()));
    let mut fleet = start(1, &[knows(&right), vec![("RUST_LOG", "info,ringhold=trace".into())]].concat()).await;
    fleet.api().set("private", json!(1)).await;
    let strangers = [(knows(&wrong), "the same RINGHOLD_CLUSTER_SECRET"), (vec![], "set RINGHOLD_CLUSTER_SECRET")];
    for (environment, words) in &strangers {
        let node = fleet.join_with(&[0], owned(environment.clone()));
        wait_told(&fleet, node, words).await;
        fleet.kill(&[node]);

        let borrowed: Vec<_> = environment.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let router = fleet.add_router(&["--cache-request-timeout-ms", "300"], &borrowed).await;
        wait::until("the router to say why", async || {
            let health = fleet.api_of(router).get("/health").await.ok().to_string();
            (health.contains(words) && fleet.routers()[router].process.logged().contains(words)).then_some(())
        })
        .await;
        assert_eq!(fleet.api_of(router).get("/api/cache/get/private").await.status, 503);
    }
    assert_eq!(fleet.cluster().await["nodes"].as_array().map(Vec::len), Some(1));

    // A member that restarts with such settings is told too, and so is whoever asks the other nodes.
    let member = fleet.join_with(&[0], owned(knows(&right)));
    fleet.wait_ready(member).await;
    for (environment, words) in &strangers {
        fleet.kill(&[member]);
        set(&mut fleet, member, environment);
        fleet.start_nodes(&[member]);
        wait_told(&fleet, member, words).await;
        wait::until("the other node to name it", async || {
            let warnings = fleet.get_from_node(0, "/health").await?.ok()["warnings"].to_string();
            warnings.contains(&format!("{} fail: mutual TLS", fleet.members[member].rpc)).then_some(())
        })
        .await;
    }
    assert_not_logged(&fleet, &[&right, &wrong]);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux has loopback addresses besides 127.0.0.1")]
async fn a_node_joins_with_a_secret_file_through_any_address_and_serves_its_health_over_tls() {
    let folder = TempDir::new().expect("a temporary folder");
    let secret = new_secret(folder.path());
    let fleet = start(1, &knows(&secret)).await;
    let here = fleet.folder();
    fs::write(here.join("secret"), format!("{secret}\n")).expect("written");
    let [listen, health] = ["127.0.0.2", "127.0.0.3"].map(|host| format!("{host}:{}", free_address().port()));
    // This short form of 127.0.0.1 leads to the first node, but is no name in its certificate.
    let through = format!("127.1:{}", fleet.members[0].rpc.port());
    let arguments = ["node", "--data", "new", "--listen", &listen, "--health-listen", &health, "--join", &through];
    let _node =
        Process::start_with("new", here, &arguments, &[(SECRET_FILE, "secret"), ("RINGHOLD_HEALTH_TLS", "true")]);

    let (url, from_file) = (format!("https://{health}"), vec![(SECRET_FILE, "secret".to_owned())]);
    wait::until("the new node", async || run(here, &["health", &url], &from_file).status.success().then_some(())).await;
    let stranger = said(&run(here, &["health", &url], &knows(&new_secret(here))));
    assert!(stranger.contains("the TLS connection"), "{stranger}");
    assert!(said(&run(here, &["certs", "ca"], &vec![])).contains("there is no cluster secret"));
    fs::write(here.join("ca.crt"), run(here, &["certs", "ca"], &from_file).stdout).expect("written");
    assert!(run(here, &["health", &url, "--ca-file", "ca.crt"], &vec![]).status.success());
    let told = said(&run(here, &["doctor", "--url", &fleet.routers()[0].url], &from_file));
    assert!(told.contains(&format!("at {health}, version ")) && !told.contains("certificate"), "{told}");
}

#[test]
fn unusable_secrets_stop_the_start_and_no_secret_is_shown() {
    let folder = TempDir::new().expect("a temporary folder");
    let (here, secret) = (folder.path(), new_secret(folder.path()));
    fs::write(here.join("cut"), &secret[..60]).expect("written");
    let file = |path: &str| vec![(SECRET_FILE, path.to_owned())];
    for (environment, code, words) in [
        (knows(&secret[..60]), 2, "`ringhold certs secret`"),
        (knows(&[&secret[..]; 3].join(",")), 2, "or two separated by a comma"),
        (file(&secret), 2, "the secret itself belongs in RINGHOLD_CLUSTER_SECRET"),
        ([knows(&secret), file("cut")].concat(), 2, "not both"),
        ([knows(&secret), shows("router")].concat(), 2, "either this or RINGHOLD_INTERNAL_CERT_FILE"),
        (file("cut"), 1, "64 lower-case hex digits"),
        (file("missing"), 1, "RINGHOLD_CLUSTER_SECRET_FILE: missing cannot be used"),
    ] {
        let node = ["node", "--listen", "127.0.0.1:0", "--health-listen", "127.0.0.1:0"];
        for arguments in [&["router", "--port", "0"][..], &node] {
            let output = run(here, arguments, &environment);
            let told = said(&output);
            assert!(output.status.code() == Some(code) && told.contains(words), "{words}: {told}");
            assert!(!told.contains(&secret[4..20]), "{told}");
        }
        assert!(!said(&run(here, &["settings"], &environment)).contains(&secret[4..12]), "{words}");
    }
    let shown = run(here, &["settings", "-o", "json"], &knows(&secret));
    assert!(shown.status.success() && !said(&shown).contains(&secret[4..20]));
}

#[tokio::test]
async fn an_open_internal_port_beyond_loopback_is_a_warning_and_a_note_but_no_failure() {
    let folder = TempDir::new().expect("a temporary folder");
    let secret = knows(&new_secret(folder.path()));
    for (is_everywhere, environment, is_open) in [(true, vec![], true), (true, secret, false), (false, vec![], false)] {
        let mut fleet = Fleet::prepare(1).with_flags(&["--ranges", "16"]);
        if is_everywhere {
            fleet.members[0].listen.set_ip([0, 0, 0, 0].into());
        }
        set(&mut fleet, 0, &environment);
        fleet.start_nodes(&[0]);
        add_router(&mut fleet, &environment).await;
        let report: Value = wait::until("doctor to find nothing to change", async || {
            let output = run(fleet.folder(), &["doctor", "-o", "json", "--url", &fleet.routers()[0].url], &vec![]);
            output.status.success().then(|| serde_json::from_slice(&output.stdout).expect("JSON"))
        })
        .await;
        assert_eq!(report["places"][1]["notes"].to_string().contains("is open"), is_open, "{report}");
        assert_eq!(fleet.log(0).lines().any(|line| line.contains("WARN") && line.contains("is open")), is_open);
    }
}
