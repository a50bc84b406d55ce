//! Failures are reported with their cause, and without false alarms.

use std::{fs, io, path::Path, process::Stdio};

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use ringhold_harness::{
    client::Api,
    cluster::Cluster,
    fleet::Fleet,
    process::{Process, command, free_address},
    status::wait_healthy,
    wait,
};
use serde_json::json;
use tempfile::TempDir;

use super::run;

#[tokio::test]
async fn a_seed_that_is_missing_or_has_another_list_is_named() {
    let mut fleet = Fleet::prepare(3);
    let addresses: Vec<_> = fleet.members.iter().map(|member| member.rpc.to_string()).collect();
    let mut order = [0, 1, 2];
    // The seed with the lowest address forms the cluster.
    order.sort_by_key(|number| &addresses[*number]);
    let [first, second, missing] = order;
    fleet.start_nodes(&[first, second]);
    // Give the router only one node's address, so that it can learn of the seed that is not running only from that
    // node.
    let port = free_address().port().to_string();
    let _router = Process::start("router", fleet.folder(), &["router", "--port", &port, "--nodes", &addresses[first]]);
    let url = format!("http://127.0.0.1:{port}");
    let [first_health, second_health] =
        [first, second].map(|number| format!("http://{}", fleet.members[number].health));
    let folder = fleet.folder().to_owned();
    let reports = async |arguments: &[&str], cause: &str| {
        let is_named = async || {
            let ran = run(&folder, &url, arguments);
            (ran.code == Some(1) && ran.text.contains(cause)).then_some(())
        };
        wait::until(&format!("{arguments:?} to say {cause}"), is_named).await;
    };
    let cause = format!("no response from {};", addresses[missing]);
    for arguments in [&["doctor"][..], &["health", &first_health], &["health", &second_health], &["cluster", "status"]]
    {
        reports(arguments, &cause).await;
    }

    let other_list = format!("{},{}", addresses[first], addresses[missing]);
    fleet.members[missing].formation = ["--seeds".into(), other_list.clone()];
    fleet.start_nodes(&[missing]);
    reports(&["doctor"], &format!("\"{other_list}\" on {}", addresses[missing])).await;
}

#[tokio::test]
async fn removing_a_dead_node_warns_only_about_other_nodes() {
    let mut cluster = Cluster::start_for_faults().await;
    let (api, number) = (cluster.api(), cluster.follower().await);
    let id = cluster.id(number).0;
    cluster.nodes[number].kill();
    let preview = async |change| api.post("/api/cluster/plan", &change).await.ok()["complete"].clone();
    assert_eq!((preview(json!({})).await, preview(json!({"remove": [id]})).await), (json!(false), json!(true)));
    let removed = run(cluster.folder(), api.base(), &["cluster", "remove", &id.to_string()]);
    assert!(removed.code == Some(0) && !removed.text.contains("warning"), "{removed:?}");
}

fn closed_pipe() -> Stdio {
    io::pipe().expect("a pipe").1.into()
}

#[tokio::test]
async fn closed_output_does_not_crash_a_cluster_or_a_command() {
    let folder = TempDir::new().expect("a temporary folder");
    let port = free_address().port().to_string();
    let dev = ["dev", "--nodes", "1", "--port", &port, "--node-port", "0", "--redis-port", "off", "--rust-log", "info"];
    let spawned = command(folder.path(), &dev).stdout(closed_pipe()).stderr(closed_pipe()).spawn();
    let _dev = KillOnDrop(spawned.expect("the binary starts"));
    let url = format!("http://127.0.0.1:{port}");
    wait::until("the router to listen", async || std::net::TcpStream::connect(&url["http://".len()..]).ok()).await;
    wait_healthy(&Api::new(&url)).await;

    let nobody = format!("http://{}", free_address());
    for (arguments, code) in [
        (&["settings", "--cache-max-items", "many"][..], 2),
        (&["settings", "--cache-api-key", "unused"], 0),
        (&["health", &nobody, &url], 0),
        (&["keys"], 0),
        (&["completions", "zsh"], 0),
    ] {
        for stdout in [Stdio::null(), closed_pipe()] {
            let status = command(folder.path(), arguments)
                .env("RINGHOLD_URL", &url)
                .stdout(stdout)
                .stderr(closed_pipe())
                .status();
            assert_eq!(status.expect("the binary starts").code(), Some(code), "{arguments:?}");
        }
    }
}

struct KillOnDrop(std::process::Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Writes a self-signed certificate for `localhost` to `NAME.pem`, and its key to `NAME.key`.
fn write_certificate(folder: &Path, name: &str, is_ca: IsCa) {
    let mut parameters = CertificateParams::new(["localhost".to_owned()]).expect("a name");
    parameters.is_ca = is_ca;
    let key = KeyPair::generate().expect("a key");
    let certificate = parameters.self_signed(&key).expect("a certificate");
    fs::write(folder.join(format!("{name}.pem")), certificate.pem()).expect("written");
    fs::write(folder.join(format!("{name}.key")), key.serialize_pem()).expect("written");
}

#[tokio::test]
async fn every_command_says_why_tls_failed() {
    let mut fleet = Fleet::prepare(1);
    write_certificate(fleet.folder(), "ca", IsCa::Ca(BasicConstraints::Unconstrained));
    write_certificate(fleet.folder(), "leaf", IsCa::NoCa);
    let with_ca = ["--tls-cert-file", "ca.pem", "--tls-key-file", "ca.key"];
    let mutual = ["--tls-cert-file", "leaf.pem", "--tls-key-file", "leaf.key", "--tls-client-ca-file", "ca.pem"];
    for flags in [&with_ca[..], &mutual, &[]] {
        fleet.add_router(flags, &[]).await;
    }
    for (router, origin, trusted, advice) in [
        (0, "https://localhost", "ca.pem", "CA:FALSE"),
        (1, "https://localhost", "ca.pem", "with --ca-file"),
        (1, "https://127.0.0.1", "leaf.pem", "subjectAltName"),
        (1, "https://localhost", "leaf.pem", "--client-cert-file"),
        (2, "https://localhost", "leaf.pem", "try http://"),
        (1, "http://localhost", "leaf.pem", "try https://"),
    ] {
        let url = format!("{origin}:{}", fleet.routers()[router].address().port());
        for arguments in [&["get", "a"][..], &["doctor"], &["health", &url]] {
            let ran = run(fleet.folder(), &url, &[arguments, &["--ca-file", trusted]].concat());
            assert!(ran.code == Some(1) && ran.text.contains(advice), "{arguments:?} should say {advice}: {ran:?}");
            assert!(!ran.text.contains("try again"), "a retry cannot help {arguments:?}: {ran:?}");
        }
    }
}

#[test]
#[cfg_attr(not(has_bash), ignore = "bash is not installed")]
fn bash_completes_commands_options_and_values() {
    let folder = TempDir::new().expect("a temporary folder");
    let script = |shell| run(folder.path(), "http://unused", &["completions", shell]).text;
    assert!(script("zsh").starts_with("#compdef ringhold") && script("fish").contains("-l cache-max-memory"));
    fs::write(folder.path().join("script"), script("bash")).expect("written");
    for (typed, completed) in
        [("cluster safe", "safe-to-stop"), ("dev --cache-max-me", "--cache-max-memory"), ("stats -o j", "json")]
    {
        let line = format!(
            ". ./script; COMP_WORDS=(ringhold {typed}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); \
             _ringhold ringhold \"${{COMP_WORDS[COMP_CWORD]}}\" \"${{COMP_WORDS[COMP_CWORD - 1]}}\"; echo \"${{COMPREPLY[@]}}\""
        );
        let output = std::process::Command::new("bash").args(["-c", &line]).current_dir(folder.path()).output();
        assert_eq!(String::from_utf8_lossy(&output.expect("bash is installed").stdout).trim(), completed);
    }
}
