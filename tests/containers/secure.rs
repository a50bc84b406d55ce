//! `deploy/cluster secure`, and the life of a secured project as `docs/operate/compose.md` describes it.

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

use reqwest::Method;
use ringhold_harness::{client::Api, process, status, wait};
use serde_json::json;

use crate::{
    compose::{Project, free_port},
    engine, items, seen,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn the_manual_leads_from_nothing_to_a_secure_cluster_that_keeps_every_item() {
    let project = Project::prepare(&[]).await;
    assert!(project.script(&["secure"]).contains("-f docker-compose.cluster.yml up -d"));
    project.compose(&["up", "-d", "--no-build"]);
    let api = project.admin_api();
    seen::wait_formed(&api, 3).await;
    assert_closed(&project).await;
    items::store(&api).await;

    project.script(&["add-node"]);
    project.script(&["add-node"]);
    seen::wait_formed(&api, 5).await;

    project.set("CACHE_MAX_TTL", "86400");
    project.script(&["apply"]);
    for service in ["node-1", "node-5", "router-2"] {
        assert_eq!(project.variable(service, "CACHE_MAX_TTL"), "86400", "{service}");
    }
    items::assert_all_there(&api).await;

    project.compose(&["run", "--rm", "-T", "config"]);
    project.compose(&["run", "--rm", "-T", "backup", "backup", "."]);

    seen::wait_formed(&api, 5).await;
    let before = node_ids(&api).await;
    project.compose(&["down"]);
    project.compose(&["up", "-d", "--no-build"]);
    seen::wait_formed(&api, 5).await;
    assert_eq!(node_ids(&api).await, before);
    assert_closed(&project).await;
    items::assert_all_there(&api).await;
    assert_eq!(api.in_namespace("shop").get("/api/cache/config").await.ok()["config"]["default_ttl"], 600);

    assert_eq!(api.post("/api/cache/clear", &json!({})).await.ok()["deleted_count"], items::COUNT);
    project.compose(&["run", "--rm", "-T", "backup", "restore", "."]);
    items::assert_all_there(&api).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn a_secured_project_serves_its_own_clients_and_tells_other_processes_why_they_are_refused() {
    let redis_port = free_port().to_string();
    let settings = [("RINGHOLD_REDIS_PORT", &*redis_port), ("RINGHOLD_REDIS_BIND", "127.0.0.1")];
    let project = Project::prepare(&settings).await;
    let printed = project.script(&["secure"]);
    project.compose(&["up", "-d", "--no-build"]);
    let api = project.admin_api();
    seen::wait_formed(&api, 3).await;
    api.set("greeting", json!("hello")).await;

    let calls: Vec<_> = printed.lines().filter(|line| line.ends_with("stats")).collect();
    assert_eq!(calls.len(), 3, "{printed}");
    for call in calls {
        // The command line on the host is the binary under test.
        let call = call.replace("ringhold --url", "\"$0\" --url").replace("curl ", "curl --fail --noproxy '*' ");
        engine::run(engine::program("bash").arg("-c").arg(call).arg(process::binary()).current_dir(project.path("")));
    }

    let redis = |options: &[&str]| {
        let mut command = Command::new("redis-cli");
        command.args(["-p", &redis_port]).args(options).arg("DBSIZE").current_dir(project.path(""));
        String::from_utf8_lossy(&command.output().expect("redis-cli is installed").stdout).trim().to_owned()
    };
    let (tls, key) = (["--tls", "--cacert", "secrets/ca.crt"], project.setting("CACHE_API_KEY"));
    assert_eq!(redis(&[&tls[..], &["-a", &key]].concat()), "1");
    assert!(redis(&tls).contains("NOAUTH"));
    assert_ne!(redis(&["-a", &key]), "1", "the Redis port needs TLS");

    // The console's writes carry the origin under which the browser reached the balancer.
    let write = api.request(Method::POST, "/api/cache/set").json(&json!({"key": "greeting", "value": "hi"}));
    api.send(write.header("Origin", api.base())).await.ok();
    let prometheus = project.tls_api().with_key(project.read("secrets/prometheus-api-key").trim());
    assert_eq!(prometheus.get("/metrics").await.status, 200);

    // The limits that the Compose file supplies must not make `doctor` ask for a restart.
    project.compose(&["exec", "-T", "router-1", "ringhold", "config", "set", "max_memory=128mb"]);
    let doctor = project.compose(&["exec", "-T", "router-1", "ringhold", "doctor"]);
    assert!(!doctor.contains("CACHE_MAX_MEMORY"), "{doctor}");

    let wrong = format!("rhs_{}", "7".repeat(64));
    for (service, secret) in [("node", &*wrong), ("node", ""), ("router-1", &*wrong), ("router-1", "")] {
        assert_refused(&project, service, secret).await;
    }
    assert_eq!(node_ids(&api).await.len(), 3);

    let former = project.read("secrets/balancer/tls.crt");
    project.script(&["renew"]);
    assert_ne!(project.read("secrets/balancer/tls.crt"), former);
    assert_eq!(project.admin_api().value("greeting").await, Some(json!("hi")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn securing_keeps_existing_settings_and_secrets_in_private_files() {
    let project = Project::prepare(&[("CACHE_AUTH_ENABLED", "false"), ("RINGHOLD_CLUSTER_SECRET", "")]).await;
    let own = "# My key:\nexport CACHE_API_KEY='my own key, with $ and #'\nREDIS_PASSWORD=no-final-newline";
    fs::write(project.path(".env"), project.read(".env") + own).expect("written");
    let original = project.read(".env");

    project.script_refuses(&["secure", "https://cache.example"], "not a host name");
    let overridden = project.script_command(&["secure"]).env("CACHE_AUTH_ENABLED", "false").output().expect("it runs");
    assert!(String::from_utf8_lossy(&overridden.stderr).contains("unset CACHE_AUTH_ENABLED"), "{overridden:?}");
    assert_eq!(project.read(".env"), original);

    let printed = project.script(&["secure", "cache.example"]);
    let settings = project.read(".env");
    assert!(settings.contains(&format!("{own}\n")) && settings.matches("CACHE_API_KEY").count() == 1, "{settings}");
    assert_eq!(project.setting("CACHE_AUTH_ENABLED"), "true");
    assert!(printed.contains("cache.example") && !printed.contains(&project.setting("RINGHOLD_CLUSTER_SECRET")));
    assert_eq!(project.read("secrets/prometheus-api-key"), "my own key, with $ and #\n");
    for (file, mode) in [(".env", 0o600), ("secrets", 0o700), ("secrets/ca.key", 0o600)] {
        assert_eq!(fs::metadata(project.path(file)).expect("it exists").permissions().mode() & 0o777, mode, "{file}");
        engine::run(Command::new("git").args(["check-ignore", file]).current_dir(engine::repository()));
    }
    engine::run(Command::new(process::binary()).arg("settings").current_dir(project.path("")));

    let files = || [".env", "secrets/ca.key", "secrets/balancer/tls.key"].map(|file| project.read(file));
    let first = files();
    project.script(&["secure"]);
    assert_eq!(files(), first);
    assert!(project.script(&["secure", "192.0.2.7"]).contains("cache.example, 192.0.2.7"));
    assert_eq!(files()[..2], first[..2], "another host needs only another certificate");
}

/// Asserts that the API needs TLS and a key.
pub(crate) async fn assert_closed(project: &Project) {
    assert_eq!(project.tls_api().get("/api/cache/stats").await.status, 401);
    let plain = project.api().with_key(project.setting("CACHE_API_KEY"));
    assert!(plain.try_send(plain.request(Method::GET, "/api/cache/stats")).await.is_err());
}

/// Starts one more process of `service` with another cluster secret. It must name that setting, and must not become ready.
async fn assert_refused(project: &Project, service: &str, secret: &str) {
    let variable = format!("RINGHOLD_CLUSTER_SECRET={secret}");
    let started = project.compose(&["run", "-d", "--no-deps", "-e", &variable, service]);
    let container = started.trim();
    wait::until(&format!("{service} with the secret {secret:?} to log why it is refused"), async || {
        let logs = engine::program("docker").args(["logs", container]).output().expect("docker runs");
        let logs = String::from_utf8_lossy(&[logs.stdout, logs.stderr].concat()).into_owned();
        logs.lines()
            .any(|line| line.contains("RINGHOLD_CLUSTER_SECRET") && line.contains("mutual TLS failed"))
            .then_some(())
    })
    .await;
    let succeeds = |arguments: &[&str]| {
        let output = engine::program("docker").args(["exec", container, "ringhold"]).args(arguments).output();
        output.expect("docker runs").status.success()
    };
    assert!(!succeeds(&["health"]), "{service} is ready");
    assert!(service == "node" || !succeeds(&["--timeout", "2", "get", "greeting"]), "{service} can read");
    engine::docker(&["rm", "--force", "--volumes", container]);
}

async fn node_ids(api: &Api) -> Vec<u64> {
    let cluster = status::cluster(api).await.expect("an answer");
    cluster["nodes"].as_array().expect("a list").iter().filter_map(|node| node["id"].as_u64()).collect()
}
