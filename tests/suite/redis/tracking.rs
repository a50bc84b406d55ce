//! `CLIENT TRACKING`.

use std::sync::LazyLock;

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::{CLOSED, Client},
};
use serde_json::json;

use super::login::Login;
use crate::{
    access::{admin, guarded, made},
    shared::Shared,
    small::with_files,
};

/// The cluster of these tests, in which each test has its own database.
static CLUSTER: LazyLock<Shared> = LazyLock::new(|| Shared::start(Options::default()));

async fn connect(database: u8) -> Client {
    let mut client = Client::connect(CLUSTER.cluster().redis_addresses()[0]).await;
    client.pipeline(&format!("HELLO 3\nSELECT {database}")).await;
    client
}

/// Returns a client with tracking turned on, and a second client for writing.
async fn pair(database: u8, options: &str) -> (Client, Client) {
    let mut reader = connect(database).await;
    assert_eq!(reader.call(format!("CLIENT TRACKING ON {options}").trim_end()).await, "OK");
    (reader, connect(database).await)
}

/// Waits for `count` invalidations and then flushes the database. Returns all invalidations before that of the flush,
/// sorted.
async fn invalidations(reader: &mut Client, writer: &mut Client, count: usize) -> Vec<String> {
    let mut keys = Vec::new();
    loop {
        // Flush only after the expected invalidations have arrived, because a flush discards those that are not sent
        // yet.
        if keys.len() == count {
            assert_eq!(writer.call("FLUSHDB").await, "OK");
        }
        match reader.reply().await.strip_prefix("[invalidate ").expect("an invalidation") {
            "nil]" => break,
            key => keys.push(key.trim_matches(['[', ']']).to_owned()),
        }
    }
    keys.sort();
    keys
}

#[tokio::test]
async fn a_key_is_invalidated_once_after_each_read_however_it_was_read_or_changed() {
    let (mut reader, mut writer) = pair(1, "").await;
    reader
        .pipeline("GET a\nMGET b c\nHGETALL h\nMULTI\nGET queued\nEXEC\nEVAL return(redis.call('get','undeclared')) 0")
        .await;
    writer.pipeline("SET a 1\nSET a 2\nSET unread 1\nHSET h f 1\nMSETNX queued 1 undeclared 1").await;
    CLUSTER.cluster().api().in_namespace("db1").set("b", json!(1)).await;
    assert_eq!(invalidations(&mut reader, &mut writer, 5).await, ["a", "b", "h", "queued", "undeclared"]);

    // A client's own write also invalidates its cached value, right after the pipeline's replies.
    reader.call("GET a").await;
    reader.send("SET a 1\nECHO now").await;
    let replies = [reader.reply().await, reader.reply().await, reader.reply().await];
    assert_eq!(replies, ["OK", "now", "[invalidate [a]]"]);

    reader.pipeline("SELECT 2\nGET elsewhere").await;
    writer.pipeline("SELECT 2\nSET elsewhere 1").await;
    assert_eq!(reader.reply().await, "[invalidate [elsewhere]]");
}

#[tokio::test]
async fn a_script_is_not_told_of_its_own_write_before_its_read() {
    let (mut reader, mut writer) = pair(15, "").await;
    // `first` is not written before this read, because the event of such a write could still invalidate the read.
    reader.call("GET first").await;
    for _ in 0..2 {
        reader.pipeline("EVAL redis.call('SET',KEYS[1],1)return(redis.call('GET',KEYS[1])) 1 lock").await;
        // The invalidation of `first` would follow that of `lock`, because the change feed is ordered.
        writer.call("SET first 2").await;
        assert_eq!(reader.reply().await, "[invalidate [first]]");
        writer.call("DEL lock").await;
        assert_eq!(reader.reply().await, "[invalidate [lock]]");
        reader.call("GET first").await;
    }
}

#[tokio::test]
async fn options_choose_the_keys() {
    let reads = "GET a\nCLIENT CACHING %\nGET b\nGET c\nCLIENT CACHING %\nMULTI\nGET d\nGET e\nEXEC\nGET f";
    for (options, caching, expected) in
        [("OPTIN", "YES", "b d e"), ("OPTOUT", "NO", "a c f"), ("BCAST PREFIX a PREFIX x", "NO", "a x")]
    {
        let (mut reader, mut writer) = pair(3, options).await;
        reader.pipeline(&reads.replace('%', caching)).await;
        writer.call("MSET a 1 b 1 c 1 d 1 e 1 f 1 x 1").await;
        let keys = invalidations(&mut reader, &mut writer, expected.split(' ').count()).await;
        assert_eq!(keys.join(" "), expected, "{options}");
    }
}

#[tokio::test]
async fn tracking_commands_inside_a_transaction_cover_its_reads() {
    let (mut reader, mut writer) = pair(9, "OPTIN").await;
    reader.pipeline("MULTI\nGET a\nCLIENT CACHING YES\nGET b\nEXEC\nGET c").await;
    writer.call("MSET a 1 b 1 c 1").await;
    assert_eq!(invalidations(&mut reader, &mut writer, 1).await, ["b"]);

    writer.pipeline("MULTI\nCLIENT TRACKING ON\nGET a\nEXEC").await;
    assert_eq!(writer.reply().await, "[invalidate nil]");
}

#[tokio::test]
async fn noloop_hides_only_the_connections_own_writes() {
    let (mut reader, mut writer) = pair(4, "BCAST NOLOOP").await;
    reader.pipeline("SET a 1\nINCRBYFLOAT b 1\nMSET c 1 d 1\nRENAME c e").await;
    writer.call("SET f 1").await;
    assert_eq!(invalidations(&mut reader, &mut writer, 1).await, ["f"]);
    assert_eq!(reader.call("CLIENT TRACKINGINFO").await, "[flags [on bcast noloop] redirect 0 prefixes []]");

    let (mut reader, mut writer) = pair(5, "NOLOOP").await;
    reader.pipeline("GET a\nSET a 1\nGET b\nSET b 1\nGET b").await;
    writer.call("SET b 2").await;
    assert_eq!(invalidations(&mut reader, &mut writer, 1).await, ["b"]);
}

#[tokio::test]
async fn invalidations_can_be_redirected_to_a_resp2_subscriber_on_the_same_router() {
    let mut subscriber = Client::connect(CLUSTER.cluster().redis_addresses()[0]).await;
    let id = subscriber.call("CLIENT ID").await;
    subscriber.call("SUBSCRIBE __redis__:invalidate").await;
    let (mut reader, mut writer) = pair(6, &format!("REDIRECT {id}")).await;
    assert_eq!(reader.pipeline("CLIENT GETREDIR\nGET a\nGET b").await, [&id, "nil", "nil"]);
    writer.call("SET a 1").await;
    assert_eq!(subscriber.reply().await, "[message __redis__:invalidate [a]]");

    assert_eq!([subscriber.call("QUIT").await, subscriber.reply().await], ["OK", CLOSED]);
    writer.call("SET b 1").await;
    assert_eq!(reader.reply().await, format!("[tracking-redir-broken {id}]"));
    assert!(writer.call(&format!("CLIENT TRACKING ON REDIRECT {id}")).await.contains("does not exist on this router"));
}

#[tokio::test]
async fn contradictory_options_are_refused() {
    let mut client = connect(7).await;
    for (command, error) in [
        ("CLIENT TRACKING ON PREFIX a", "requires BCAST"),
        ("CLIENT TRACKING ON BCAST OPTIN", "not compatible"),
        ("CLIENT TRACKING ON OPTIN OPTOUT", "both OPTIN and OPTOUT"),
        ("CLIENT TRACKING ON BCAST PREFIX a PREFIX ab", "overlaps"),
        ("CLIENT TRACKING MAYBE", "syntax"),
        ("CLIENT CACHING YES", "only when the client is in tracking mode"),
        ("CLIENT TRACKING ON", "OK"),
        ("CLIENT TRACKING ON BCAST", "can't switch BCAST"),
    ] {
        let reply = client.call(command).await;
        assert!(reply.contains(error), "{command}: {reply}");
    }
}

#[tokio::test]
async fn a_read_that_races_with_a_write_never_leaves_a_stale_copy() {
    let (mut reader, mut writer) = pair(8, "").await;
    for round in 1..=200 {
        reader.send("GET k").await;
        assert_eq!(writer.call("INCR k").await, round.to_string());
        // The client drops its copy with each invalidation and reads again, until it keeps the newest value.
        loop {
            match reader.reply().await {
                value if value == round.to_string() => break,
                push if push.starts_with("[invalidate") => reader.send("GET k").await,
                _ => {}
            }
        }
    }
}

#[tokio::test]
async fn after_a_reset_the_client_is_told_to_drop_everything() {
    let mut cluster = Cluster::start_for_faults().await;
    cluster.settled().await;
    let mut reader = Client::connect(cluster.redis_addresses()[0]).await;
    assert!(reader.call("HELLO 3").await.contains("version 7.4.0"));
    assert!(reader.call("INFO server").await.contains("redis_version:7.4.0"));
    reader.pipeline("CLIENT TRACKING ON\nGET a").await;
    let mut broadcast = Client::connect(cluster.redis_addresses()[0]).await;
    broadcast.pipeline("HELLO 3\nCLIENT TRACKING ON BCAST").await;
    let follower = cluster.follower().await;
    cluster.nodes[follower].kill();
    assert_eq!(reader.reply().await, "[invalidate nil]");
    // The second invalidation is sent when the change feed has recovered. It covers values that the client may have
    // read through other connections during the outage.
    assert_eq!([broadcast.reply().await, broadcast.reply().await], ["[invalidate nil]"; 2]);
}

#[tokio::test]
async fn another_default_backend_invalidates_everything() {
    let cluster = Cluster::start_with(with_files()).await;
    let mut reader = Client::connect(cluster.redis_addresses()[0]).await;
    reader.pipeline("HELLO 3\nCLIENT TRACKING ON\nGET a").await;
    cluster.api().patch("/api/cache/config", &json!({"default_backend": "file"})).await.ok();
    assert_eq!(reader.reply().await, "[invalidate nil]");
}

#[tokio::test]
async fn rights_apply_to_invalidations_and_revocation_ends_the_connection() {
    let cluster = guarded().await;
    let (id, key) = made(&admin(&cluster), json!({"scopes": ["read"], "key_patterns": ["mine:*"]})).await;
    let (mut reader, mut writer) = (Client::logged_in(&cluster, &key).await, Client::admin(&cluster).await);
    let mut blind = Client::with_new_key(&cluster, json!({"scopes": ["write"]})).await;
    assert!(blind.call("CLIENT TRACKING ON BCAST").await.starts_with("-NOPERM"));
    let foreign = writer.call("CLIENT ID").await;
    assert!(reader.call(&format!("CLIENT TRACKING ON REDIRECT {foreign}")).await.contains("the same credential"));

    reader.pipeline("HELLO 3\nCLIENT TRACKING ON BCAST").await;
    let (_, other) = made(&admin(&cluster), json!({"scopes": ["read"]})).await;
    assert!(reader.call(&format!("AUTH {other}")).await.contains("turn CLIENT TRACKING off"));
    writer.call("MSET theirs:1 1 mine:1 1").await;
    assert_eq!(invalidations(&mut reader, &mut writer, 1).await, ["mine:1"]);
    admin(&cluster).delete(&format!("/api/keys/{id}")).await.ok();
    assert_eq!(reader.reply().await, CLOSED);
}
