//! Checks that crates depend only on lower layers (raft, node, router → rpc → model), and that node and router are
//! independent.

use std::{collections::BTreeSet, fs};

use super::root;

/// The folders of the REST front end's crates, and their names. Each may depend only on those before it.
const REST: [&str; 3] = ["router/rest/core", "router/rest/admin", "router/rest"];
const REST_CRATES: [&str; 3] = ["ringhold-rest-core", "ringhold-rest-admin", "ringhold-rest"];

/// Returns the names of a workspace member's dependencies, including dev and build dependencies.
fn dependencies(member: &str) -> BTreeSet<String> {
    let path = root().join(member).join("Cargo.toml");
    let text = fs::read_to_string(&path).unwrap_or_else(|fault| panic!("{}: {fault}", path.display()));
    let mut names = BTreeSet::new();
    let mut in_table = false;
    for line in text.lines().map(str::trim) {
        if let Some(header) = line.strip_prefix('[') {
            let header = header.trim_end_matches(']');
            let (_, last) = header.rsplit_once('.').unwrap_or(("", header));
            in_table = last.ends_with("dependencies") && header != "workspace.dependencies";
            // A header of the form `[dependencies.name]` also declares a dependency.
            if let Some((_, name)) = header.split_once("dependencies.").filter(|_| !header.starts_with("workspace")) {
                names.insert(name.to_owned());
            }
        } else if let Some((key, value)) = line.split_once('=').filter(|_| in_table && !line.starts_with('#')) {
            names.insert(key.split('.').next().unwrap_or(key).trim().to_owned());
            // A renamed dependency has the form `alias = { package = "name" }`.
            let package = value.split_once("package").and_then(|(_, rest)| rest.split('"').nth(1));
            names.extend(package.map(str::to_owned));
        }
    }
    names
}

fn assert_none_of(member: &str, banned: &[&str], why: &str) {
    let dependencies = dependencies(member);
    let found: Vec<_> = banned.iter().filter(|name| dependencies.contains(**name)).collect();
    assert!(found.is_empty(), "{member}/Cargo.toml depends on {found:?}: {why}");
}

#[test]
fn the_reader_of_manifests_sees_what_is_there() {
    assert!(dependencies("model").contains("consistent_hash_ring"));
    assert!(dependencies("model").contains("proptest"), "tests count too");
    assert!(dependencies("raft").contains("openraft"));
    assert!(!dependencies("").contains("openraft"), "a version in the workspace's list is not a dependency");
}

#[test]
fn only_raft_knows_openraft_and_its_stores() {
    for member in ["", "model", "rpc", "node", "router"] {
        assert_none_of(member, &["openraft", "sled", "redb"], "only ringhold-raft may know them");
    }
}

#[test]
fn the_model_has_no_runtime_and_no_network() {
    let banned =
        ["tokio", "tokio-util", "hyper", "hyper-util", "axum", "reqwest", "tower", "tower-http", "socket2", "rand"];
    assert_none_of("model", &banned, "the model is plain functions, without runtime, IO, clock or randomness");
    let ours = ["ringhold-rpc", "ringhold-raft", "ringhold-node", "ringhold-router"];
    assert_none_of("model", &ours, "the model is below everything");
}

#[test]
fn the_crates_depend_downward_only() {
    assert_none_of("rpc", &["ringhold-raft", "ringhold-node", "ringhold-router"], "rpc knows the model alone");
    assert_none_of("raft", &["ringhold-node", "ringhold-router"], "raft is below node");
    assert_none_of("node", &["ringhold-router"], "node and router never meet");
    assert_none_of("router", &["ringhold-node", "ringhold-raft"], "node and router never meet");
}

#[test]
fn only_the_binary_depends_on_clap_and_anyhow() {
    for member in ["model", "rpc", "raft", "node", "router"] {
        assert_none_of(member, &["clap", "anyhow"], "they belong to the binary; libraries have typed errors");
    }
}

#[test]
fn the_engine_and_the_drivers_are_below_the_node() {
    for member in ["node/engine", "node/backends"] {
        let above = ["ringhold-raft", "ringhold-node", "ringhold-router", "openraft", "sled", "redb", "clap", "anyhow"];
        assert_none_of(member, &above, "the node runs them, and they know nothing of it");
    }
    let io = ["ringhold-rpc", "ringhold-backends", "tokio", "tokio-util", "socket2", "rustix"];
    assert_none_of("node/engine", &io, "the engine has no runtime, IO or clock");
    assert_none_of("commands", &io, "commands are pure functions");
    assert_none_of("commands/script", &io, "the sandbox has no runtime, IO or clock");
    assert_none_of("node/backends", &["ringhold-engine"], "drivers store rows and know nothing of records");
    for member in ["model", "rpc", "raft", "router"] {
        assert_none_of(member, &["ringhold-engine", "ringhold-backends"], "only the node uses them");
    }
}

#[test]
fn the_routers_core_knows_no_client_protocol() {
    let http = ["http", "http-body-util", "httparse", "hyper", "hyper-util", "axum", "tower", "tower-http", "utoipa"];
    assert_none_of("router/core", &http, "every front end uses the core, and only one speaks HTTP");
    assert_none_of("router/core", &[&["ringhold-resp"][..], &REST_CRATES].concat(), "the core is below the front ends");
}

#[test]
fn the_routers_front_ends_are_independent() {
    assert_none_of("router/resp", &REST_CRATES, "front ends share code through the core");
    for member in REST {
        assert_none_of(member, &["ringhold-resp"], "front ends share code through the core");
    }
}

#[test]
fn the_rest_crates_depend_downward_only() {
    for (at, member) in REST.into_iter().enumerate() {
        assert_none_of(member, &REST_CRATES[at..], "item requests must not pass through less optimised code");
    }
}

#[test]
fn the_routers_crates_stay_in_their_tier() {
    for member in ["router/core", "router/resp"].into_iter().chain(REST) {
        let node = ["ringhold-node", "ringhold-engine", "ringhold-backends", "ringhold-raft"];
        assert_none_of(member, &node, "node and router never meet");
        assert_none_of(member, &["openraft", "sled", "redb"], "only ringhold-raft may know them");
        assert_none_of(member, &["clap", "anyhow"], "they belong to the binary; libraries have typed errors");
    }
    for member in ["model", "commands", "rpc", "raft", "node", "node/engine", "node/backends"] {
        assert_none_of(member, &["ringhold-router-core", "ringhold-resp"], "they are the router's");
        assert_none_of(member, &REST_CRATES, "they are the router's");
    }
}
