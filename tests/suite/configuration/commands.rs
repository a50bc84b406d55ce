//! `ringhold config` and `ringhold dev --config`, run as the real binary.

use std::fs;

use ringhold_harness::{client::Api, wait::until};
use serde_json::json;

use super::{config, in_memory, one_node, revisions};
use crate::backup::{Shell, assert_says, finish};

const MANUAL: &str = include_str!("../../../docs/operate/configuration.md");

#[tokio::test]
async fn the_commands_of_the_manual_work_in_their_order() {
    let (cluster, shell) = (one_node().await, Shell::new());
    let (api, mut said) = (cluster.api(), String::new());
    for block in MANUAL.split("```").skip(1).step_by(2) {
        if let Some(document) = block.strip_prefix("yaml\n") {
            shell.run(&api, "config diff ringhold.yaml --prune --exit-code", 0).await;
            fs::write(shell.path("ringhold.yaml"), document).unwrap();
            shell.run(&api, "config diff ringhold.yaml --exit-code", 4).await;
        }
        for line in block.lines().filter_map(|line| line.strip_prefix("ringhold ")) {
            let words = line.split(" #").next().unwrap().split('\'').enumerate();
            let line: String =
                words.map(|(at, part)| if at % 2 == 1 { part.replace(' ', "_") } else { part.to_owned() }).collect();
            said += &shell.run(&api, &line, 0).await;
        }
    }
    assert_says(
        &said,
        &[
            "Set here: default_ttl\n",
            "namespaces.shop.default_ttl: 1h (inherited) -> 10m",
            "\"Three_replicas,_and_a_quota_for_the_shop\"",
            "cluster.replication_factor: 3 -> 2",
            "Revision 5 is in force",
        ],
    );
    assert_says(&shell.run(&api, "config history 5", 0).await, &["config.rollback to 1"]);
    shell.run(&api, "config history 6", 3).await;
    shell.run(&api, "config apply ringhold.yaml --revision 4", 1).await;
    shell.run(&api, "-n shop config apply ringhold.yaml", 2).await;
}

#[tokio::test]
async fn a_file_in_utf_16_is_applied_and_mistakes_name_their_lines() {
    let (cluster, shell) = (one_node().await, Shell::new());
    let text = format!("\u{feff}{}", in_memory("shop", "default_ttl: 1m").replace('\n', "\r\n"));
    fs::write(shell.path("c.yaml"), text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    shell.run(&cluster.api(), "config apply c.yaml", 0).await;
    assert_eq!(config(&cluster.api(), "shop").await["default_ttl"], 60);
    fs::write(shell.path("c.yaml"), in_memory("shop", "default_tll: 2m") + "clusters:").unwrap();
    assert_says(
        &shell.run(&cluster.api(), "config apply c.yaml", 1).await,
        &["c.yaml:4: ", "default_ttl?", "c.yaml:5: "],
    );
}

#[tokio::test]
async fn dev_applies_its_document_at_each_start_and_keeps_the_items_if_that_fails() {
    let shell = Shell::new();
    let start = |fields: &str| {
        fs::write(shell.path("c.yaml"), in_memory("shop", fields)).unwrap();
        shell.start(
            "http://127.0.0.1:1",
            "dev --config c.yaml --persist --nodes 1 --ranges 16 --port 0 --node-port 0 --redis-port off",
        )
    };
    assert_says(&finish(start("max_item: 5"), 1).await, &["c.yaml:4: "]);
    for (ttl, stored) in [(6_000, None), (9_000, Some(json!(1)))] {
        let mut dev = start(&format!("default_ttl: {ttl}"));
        let url = until("the banner", async || {
            let printed = dev.printed();
            let url = printed.lines().find_map(|line| line.trim().strip_prefix("API "))?;
            printed.contains("Ctrl-C").then(|| url.trim().replace("localhost", "127.0.0.1"))
        });
        let api = Api::new(url.await).in_namespace("shop");
        assert_eq!((config(&api, "shop").await["default_ttl"].take(), api.value("k").await), (json!(ttl), stored));
        assert_eq!(revisions(&api).await[0]["message"], "ringhold dev --config");
        api.set("k", json!(1)).await;
        assert!(dev.terminate().success());
        if ttl == 6_000 {
            assert_says(
                &finish(start("encryption_enabled: true"), 1).await,
                &["line 4: encryption_enabled", "Saved 1 item"],
            );
        }
    }
}

#[tokio::test]
async fn the_schema_in_the_repository_is_current() {
    let cluster = one_node().await;
    let saved = include_str!("../../../deploy/ringhold.schema.json");
    assert_eq!(
        Shell::new().run(&cluster.api(), "config schema", 0).await,
        saved,
        "write it with `ringhold config schema`"
    );
    assert_eq!(
        cluster.api().get("/api/config/schema").await.ok(),
        serde_json::from_str::<serde_json::Value>(saved).unwrap()
    );
}

#[tokio::test]
async fn null_for_a_section_is_warned_of_even_if_nothing_changes() {
    let (cluster, shell) = (one_node().await, Shell::new());
    fs::write(shell.path("c.yaml"), "namespaces: {default: {quota: null}}").unwrap();
    for command in ["config diff c.yaml", "config apply c.yaml"] {
        assert_says(&shell.run(&cluster.api(), command, 0).await, &["warning: line 1: `quota: null` unsets nothing"]);
    }
}
