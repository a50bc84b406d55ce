//! Sources for which `migrate` cannot be sure that it has seen every key.

use std::future::ready;

use redis::Connection;
use ringhold_harness::{
    process::free_address,
    redis_library::{call, connect},
    server::Server,
    wait,
};
use serde_json::{Value, json};

use super::{
    fill, migrate, one_node, port,
    relay::{self, bulk},
};

/// Returns the manual's command that creates an ACL user for migration, with the password `password`.
fn documented_user() -> &'static str {
    let manual = include_str!("../../../docs/reference/moving-from-redis.md");
    manual.lines().find(|line| line.starts_with("ACL SETUSER reader")).expect("the manual has the user")
}

fn as_reader(url: &str) -> String {
    url.replace("://", "://reader:password@")
}

async fn until_reply_has(server: &mut Connection, command: &str, part: &str) {
    wait::until(part, || ready(call::<String>(server, command).contains(part).then_some(()))).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_replica_is_trusted_only_while_it_follows_its_primary() {
    let options = "--repl-diskless-sync-delay 0 --repl-backlog-size 16384";
    let (primary, cluster) = (Server::start_redis(options).await, one_node().await);
    fill(&mut connect(primary.address), 1_200);
    let replica = Server::start_redis(&format!("{options} --replicaof 127.0.0.1 {}", primary.address.port())).await;
    let (at, mut source) = (replica.address, connect(replica.address));
    until_reply_has(&mut source, "INFO replication", "link_status:up").await;
    call::<()>(&mut source, documented_user());
    let overflow = format!("SET k0 {}; ", "v".repeat(20_000)).repeat(4);

    // Overflow the primary's replication backlog during each `SCAN`. The replica stays in sync, so migrating from it
    // must still succeed.
    let (mut writer, writes) = (connect(primary.address), format!("{overflow} WAIT 1 0"));
    let busy = relay::start(at, move |command, _| {
        if command.starts_with("SCAN") {
            call::<()>(&mut writer, &writes);
        }
    });
    migrate(&cluster, &as_reader(&busy), 0, &["Copied 1200 keys."]);

    // A full synchronisation begins and ends between two commands of `migrate`, which must still notice it.
    let mut writer = Some(connect(primary.address));
    let resyncing = relay::start(at, move |command, _| {
        if let Some(mut writer) = writer.take_if(|_| command.starts_with("TYPE")) {
            call::<()>(&mut writer, &format!("MULTI; CLIENT KILL TYPE replica; {overflow} EXEC; SET k0 0; WAIT 1 0"));
        }
    });
    migrate(&cluster, &as_reader(&resyncing), 1, &["full synchronisation", "--accept replica"]);

    call::<()>(&mut source, &format!("REPLICAOF 127.0.0.1 {}", free_address().port()));
    migrate(&cluster, &format!("redis://{at} --accept hidden-keys"), 1, &["not connected to its primary"]);
    let said = migrate(&cluster, &format!("redis://{at} --accept replica -o json"), 0, &[]);
    let report: Value = serde_json::from_str(said.lines().next().expect("a line")).expect("JSON");
    let doubt = &report["doubts"][0];
    assert_eq!(json!([report["complete"], doubt["kind"], doubt["accepted"]]), json!([false, "replica", true]));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn databases_are_found_without_info_and_doubted_if_they_cannot_be_seen() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    let (at, mut source) = (redis.address, connect(redis.address));
    call::<()>(&mut source, "MSET a 0 b 0; SELECT 3; SET a 3; SELECT 5; SET a 5");
    call::<()>(&mut source, "ACL SETUSER bare on >p ~* +@read; ACL SETUSER some on >p ~* +@read +info +select|5");
    migrate(
        &cluster,
        &format!("redis://bare:p@{at}"),
        1,
        &["Copied 2 keys.", "refuses SELECT", "--accept hidden-keys"],
    );
    migrate(&cluster, &format!("redis://bare:p@{at} --accept hidden-keys"), 0, &["refuses SELECT"]);
    migrate(&cluster, &format!("redis://bare:p@{at}/0"), 0, &["2 existed"]);
    migrate(&cluster, &format!("redis://some:p@{at}"), 1, &["Copied 1 key;", "database 3 holds keys"]);

    let answering = |start: &'static str, response: Vec<u8>| {
        relay::start(at, move |command, reply| {
            if command.starts_with(start) {
                reply.clone_from(&response);
            }
        })
    };
    migrate(&cluster, &answering("INFO keyspace", bulk("# Keyspace\r\n")), 0, &["Copied 1 key; 3 existed"]);
    assert_eq!(call::<u32>(&mut port(&cluster), "SELECT 3; GET a"), 3);
    migrate(
        &cluster,
        &answering("SCAN", b"*2\r\n$1\r\n0\r\n*0\r\n".into()),
        1,
        &["at least 2 keys, but SCAN listed 0"],
    );

    let mut writer = Some(source);
    let swapping = relay::start(at, move |command, _| {
        if let Some(mut writer) = writer.take_if(|_| command.starts_with("TYPE")) {
            call::<()>(&mut writer, "SWAPDB 3 4");
        }
    });
    migrate(&cluster, &swapping, 1, &["SWAPDB"]);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn field_ttls_are_copied_although_info_does_not_count_them() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    let fields: String = (0..3_000).map(|number| format!(" f{number} v")).collect();
    call::<()>(&mut connect(redis.address), &format!("HSET small f0 v f1 v f2 v; HSET large{fields}; HSET gone f1 v"));
    // The relay fakes the replies, because Redis has TTLs on hash fields only from version 7.4 on.
    let url = relay::start(redis.address, |command, reply| {
        if command.starts_with("HPTTL") {
            let ttl = |field| match field {
                "f0" => ":900000\r\n",
                "f1" => ":-2\r\n",
                _ => ":-1\r\n",
            };
            let ttls: Vec<_> = command.split(' ').skip(4).map(ttl).collect();
            *reply = format!("*{}\r\n{}", ttls.len(), ttls.concat()).into_bytes();
        }
    });
    migrate(&cluster, &url, 0, &["Copied 2 keys"]);
    for key in ["small", "large"] {
        let ttls: [i64; 3] = call(&mut super::port(&cluster), &format!("HTTL {key} FIELDS 3 f0 f1 f2"));
        assert!(matches!(ttls, [600..=900, -2, -1]), "{key}: {ttls:?}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_slot_that_is_moving_to_a_new_node_is_noticed() {
    let (cluster, buses) = (one_node().await, [free_address().port(), free_address().port()]);
    let options = buses.map(|bus| format!("--cluster-enabled yes --cluster-port {bus}"));
    let (old, new) = (Server::start_redis(&options[0]).await, Server::start_redis(&options[1]).await);
    let (mut from, mut to, new_port) = (connect(old.address), connect(new.address), new.address.port());
    call::<()>(&mut from, &format!("CLUSTER ADDSLOTSRANGE 0 16383; CLUSTER MEET 127.0.0.1 {new_port} {}", buses[1]));
    let [from_id, to_id] = [&mut from, &mut to].map(|node| call::<String>(node, "CLUSTER MYID"));
    for (node, other) in [(&mut from, &to_id), (&mut to, &from_id)] {
        until_reply_has(node, "CLUSTER NODES", other).await;
        until_reply_has(node, "CLUSTER INFO", "cluster_state:ok").await;
    }
    call::<()>(&mut from, &format!("{}; SET stays 1; SET moves 2", documented_user()));
    let url = format!("redis://{}", old.address);
    migrate(&cluster, &format!("{} --dry-run", as_reader(&url)), 0, &["Would copy 2 keys."]);

    let slot: u16 = call(&mut from, "CLUSTER KEYSLOT moves");
    call::<()>(&mut to, &format!("CLUSTER SETSLOT {slot} IMPORTING {from_id}"));
    call::<()>(
        &mut from,
        &format!("CLUSTER SETSLOT {slot} MIGRATING {to_id}; MIGRATE 127.0.0.1 {new_port} moves 0 60000"),
    );
    for url in [as_reader(&url), url.clone()] {
        migrate(&cluster, &format!("{url} --dry-run"), 1, &["Would copy 1 key.", "is being resharded"]);
    }
    migrate(&cluster, &format!("{url} --accept resharding"), 0, &["Copied 1 key."]);
}
