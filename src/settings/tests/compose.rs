//! Checks `docker-compose.cluster.yml` against the table of settings. Compose silently drops every variable that the file does not list.

use super::variables::{Role, VARIABLES};

const FILE: &str = include_str!("../../../docker-compose.cluster.yml");

/// The settings for addresses, places and the data folder. The Compose file or the image sets them to fixed values,
/// because the containers depend on them.
const FIXED: [&str; 12] = [
    "HOST",
    "PORT",
    "RINGHOLD_DATA",
    "RINGHOLD_LISTEN",
    "RINGHOLD_ADVERTISE",
    "RINGHOLD_HEALTH_LISTEN",
    "RINGHOLD_ADVERTISE_HEALTH",
    "RINGHOLD_SEEDS",
    "RINGHOLD_JOIN",
    "RINGHOLD_ZONE",
    "RINGHOLD_MACHINE",
    "RINGHOLD_NODES",
];

/// Returns the variables that the Compose file's mapping `x-{block}` passes to containers under their own name.
/// Includes the variables of the mappings that are merged into it.
fn passed_on(block: &str) -> Vec<&'static str> {
    let lines = FILE.lines().skip_while(|line| *line != format!("x-{block}: &{block}")).skip(1);
    let entries = lines.take_while(|line| line.starts_with(' ')).filter_map(|line| line.trim().split_once(": "));
    let names = entries.flat_map(|(name, value)| match value.strip_prefix('*') {
        Some(merged) => passed_on(merged),
        None if value.starts_with(&format!("${{{name}:-")) => vec![name],
        None => Vec::new(),
    });
    names.collect()
}

#[test]
fn compose_passes_every_setting_to_the_role_that_reads_it_and_to_no_other() {
    for (role, block) in [(Role::Node, "node-settings"), (Role::Router, "router-settings")] {
        let passed = passed_on(block);
        for variable in VARIABLES {
            let is_wanted = variable.roles.contains(&role) && !FIXED.contains(&variable.name);
            assert_eq!(passed.contains(&variable.name), is_wanted, "{} in x-{block}", variable.name);
        }
    }
}

#[test]
fn every_added_node_has_a_switch_a_host_name_a_volume_and_a_certificate_of_its_own() {
    let script = include_str!("../../../deploy/cluster");
    let tls = include_str!("../../../deploy/docker-compose.tls.yml");
    let numbers = script.lines().find_map(|line| line.strip_prefix("readonly ADDED_NUMBERS=")).unwrap();
    let numbers: Vec<_> = numbers.trim_matches('"').split(' ').collect();
    assert_eq!(FILE.matches("<<: *added-node").count(), numbers.len());
    for n in numbers {
        let (_, rest) = FILE.split_once(&format!("\n  node-{n}:\n")).unwrap();
        let (service, _) = rest.split_once("\n\n").unwrap();
        for line in [format!("${{RINGHOLD_NODE_{n}:-0}}"), format!("hostname: node-{n}"), format!("\"node-{n}:/var/")] {
            assert!(service.contains(&line), "node-{n} lacks {line}");
        }
        assert!(tls.contains(&format!("  node-{n}:\n    environment: *files\n    volumes: [\"./certs/node-{n}:")));
    }
}
