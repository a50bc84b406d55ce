//! Commands about the server: `INFO` for monitors, subcommands, `WAIT` and `ACL WHOAMI`.

use std::collections::BTreeMap;

use ringhold_harness::resp::Client;
use serde_json::json;

use super::login::Login;
use crate::{
    access::{admin, guarded, made},
    shared,
    small::small,
};

async fn client() -> Client {
    Client::connect(shared::calm().redis_addresses()[0]).await
}

async fn info(client: &mut Client) -> BTreeMap<String, String> {
    let text = client.call("INFO").await;
    text.lines().filter_map(|line| line.split_once(':')).map(|(name, value)| (name.into(), value.into())).collect()
}

#[tokio::test]
async fn info_has_the_figures_that_monitors_read() {
    let (cluster, _) = small(200).await;
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    let sets: Vec<_> = (0..100).map(|n| format!("SET k{n} v{}", if n < 70 { " EX 600" } else { "" })).collect();
    client.pipeline(&sets.join("\n")).await;
    let full = info(&mut client).await;
    assert_eq!(full["db0"], "keys=100,expires=70,avg_ttl=0");
    let limit = ["ringhold_used_items", "ringhold_max_items", "ringhold_binding_limit"].map(|name| &full[name][..]);
    assert_eq!(limit, ["100", "200", "max_items"]);
    let number = |name: &str| full[name].parse::<f64>().expect("a number");
    assert_eq!(full["used_memory_human"], format!("{:.2}K", number("used_memory") / 1024.0));
    // These figures come from /proc.
    #[cfg(target_os = "linux")]
    assert!(number("mem_fragmentation_ratio") > 1.0 && number("total_system_memory") > number("used_memory_rss"));
    assert!(["maxmemory_human", "total_system_memory_human"].iter().all(|name| full.contains_key(*name)));
    client.call("DEL k1 k2 k3").await;
    let later = info(&mut client).await;
    assert!(
        later["used_memory"] != full["used_memory"] && later["used_memory_peak"] == full["used_memory"],
        "{later:?}"
    );
}

#[tokio::test]
async fn a_bad_subcommand_aborts_a_transaction() {
    let mut client = client().await;
    let containers =
        ["ACL", "CLIENT", "COMMAND", "CONFIG", "LATENCY", "MEMORY", "OBJECT", "PUBSUB", "SCRIPT", "SLOWLOG"];
    let unknown = containers.map(|container| format!("{container} nosuch"));
    for command in unknown.iter().map(String::as_str).chain(["CLIENT SETNAME", "CONFIG GET", "OBJECT FREQ a b"]) {
        let alone = client.call(command).await;
        let replies = client.pipeline(&format!("MULTI\nSET subcommand:k 1\n{command}\nEXEC\nGET subcommand:k")).await;
        assert!(alone.starts_with("-ERR") && replies[3].starts_with("-EXECABORT"), "{replies:?}");
        assert_eq!((&replies[2], &replies[4][..]), (&alone, "nil"));
    }
    for container in containers {
        let help = client.call(&format!("{container} HELP")).await;
        assert!(help.starts_with(&format!("[{container} <subcommand>")), "{help}");
    }
    assert_eq!(client.pipeline("MULTI\nclient setname me\nCLIENT GETNAME\nEXEC").await[3], "[OK me]");
}

#[tokio::test]
async fn tracking_is_off_and_the_list_of_commands_can_be_filtered() {
    let mut client = client().await;
    assert_eq!(client.call("CLIENT TRACKINGINFO").await, "[flags [off] redirect -1 prefixes []]");
    assert_eq!(client.call("COMMAND LIST FILTERBY PATTERN HINCR*").await, "[hincrby hincrbyfloat]");
    assert_eq!(client.call("COMMAND LIST FILTERBY MODULE json").await, "[]");
    for (category, member, other) in
        [("sortedset", " zadd ", " sadd "), ("read", " get ", " set "), ("write", " set ", " get ")]
    {
        let list = client.call(&format!("COMMAND LIST FILTERBY ACLCAT {category}")).await.replace('[', " ");
        assert!(list.contains(member) && !list.contains(other), "{category}: {list}");
    }
    assert_eq!(client.call("COMMAND LIST FILTERBY COLOUR red").await, "-ERR syntax error");
}

#[tokio::test]
async fn wait_counts_the_replicas_that_have_every_write() {
    let mut client = client().await;
    let copies = shared::api().set("k", json!(1)).await["copies"].as_u64().expect("a count");
    assert_eq!(client.call("WAIT 1 0").await, (copies - 1).to_string());
    assert_eq!(client.call("WAIT 1 -1").await, "-ERR timeout is negative");
    assert_eq!(client.call("ACL WHOAMI").await, "default");
}

#[tokio::test]
async fn acl_whoami_names_the_api_key() {
    let cluster = guarded().await;
    let (id, key) = made(&admin(&cluster), json!({"scopes": ["read"]})).await;
    let mut client = Client::logged_in(&cluster, &key).await;
    assert!(client.call("ACL WHOAMI").await.contains(&id));
    assert_eq!(client.call("WAIT 0 0").await, "0", "the only node has no replica");
}
