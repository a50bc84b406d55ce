//! Keyspace notifications.

use std::net::SocketAddr;

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::{CLOSED, Client},
    server::Server,
    wait,
};
use serde_json::json;

use super::login::Login;
use crate::access::guarded;

/// Writes that must cause the same notifications for each key as in Redis. Each line is run separately.
const WRITES: &str = "\
SET a 1\nSET a 2 EX 100\nSET a 3 KEEPTTL\nSET a 4 NX\nSETEX a 100 5\nGETSET a 6\nSETNX a 7\nMSET a 1 b 2\nMSETNX c 1 d 2\nGETEX a EX 50\nGETEX a PERSIST
INCR a\nDECRBY a 2\nINCRBYFLOAT a 0.5\nAPPEND a x\nSETRANGE a 1 y\nSETBIT a 70 1\nBITFIELD a SET u8 0 7\nBITOP AND c a b\nEXPIRE a 100\nPERSIST a
PERSIST a\nPEXPIREAT a 99999999999999\nRENAME a e\nRENAMENX e a\nCOPY a e\nEXPIRE e -1\nGETDEL d\nDEL a b c nothing\nINCR n\nUNLINK n\nDEL n
HSET h f 1 g 2\nHSETNX h i 3\nHINCRBY h f 1\nHINCRBYFLOAT h f 0.5\nHDEL h nothing\nHDEL h f\nHDEL h g i
SADD s 1 2 3\nSADD s 1\nSADD t 3\nSINTERSTORE u s t\nSUNIONSTORE u s t\nSDIFFSTORE u s t\nSDIFFSTORE u t s\nSMOVE s t 1\nSREM s 2\nSPOP s\nSPOP t 1
ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i\nZADD z XX INCR 1 i\nZINCRBY z 1 i\nZUNIONSTORE y 1 z\nZINTERSTORE y 1 z\nZDIFFSTORE y 1 z\nZRANGESTORE y z 0 1
ZREM z a\nZPOPMIN z\nZPOPMAX z\nZMPOP 1 z MIN COUNT 1\nBZPOPMAX z 1\nZREMRANGEBYSCORE z 4 4\nZREMRANGEBYRANK z 0 0\nZREMRANGEBYLEX z - +
RPUSH l 1 2 3 4 5 6 7 8 9\nLPUSHX l 0\nLINSERT l AFTER 1 x\nLSET l 0 y\nLREM l 0 x\nLTRIM l 1 -1\nLPOP l\nRPOP l\nBLPOP l 1\nLMPOP 1 l RIGHT
LMOVE l m LEFT RIGHT\nRPOPLPUSH l m\nLMOVE l l LEFT RIGHT\nLMPOP 1 l LEFT COUNT 9\nEVAL redis.call('hset',KEYS[1],1,2)redis.call('expire',KEYS[1],99) 1 h";

/// Runs [`WRITES`], and returns the sorted messages of each line.
async fn notifications_of_writes(address: SocketAddr) -> Vec<String> {
    let (mut writer, mut subscriber) = (Client::connect(address).await, Client::connect(address).await);
    assert_eq!(writer.pipeline("SELECT 3\nCONFIG SET notify-keyspace-events KAn").await, ["OK", "OK"]);
    subscriber.call("PSUBSCRIBE __keyspace@*").await;
    let mut all = Vec::new();
    for line in WRITES.lines() {
        assert!(!writer.call(line).await.starts_with('-'), "{line}");
        // Events are ordered only per key, but a configuration change acts as a barrier for the events of all keys.
        writer
            .pipeline("CONFIG SET notify-keyspace-events KAnm\nCONFIG SET notify-keyspace-events KAn\nAPPEND end .")
            .await;
        let mut messages = Vec::new();
        loop {
            let message = subscriber.reply().await;
            let (key, name) = message
                .trim_matches(['[', ']'])
                .split_once("@3__:")
                .and_then(|(_, rest)| rest.split_once(' '))
                .expect(&message);
            match (key, name) {
                ("end", "append") => break,
                ("end", _) => {}
                _ => messages.push((key.to_owned(), name.to_owned())),
            }
        }
        messages.sort_by(|one, other| one.0.cmp(&other.0));
        all.push(format!("{line}: {messages:?}"));
    }
    all
}

#[cfg_attr(not(has_redis_7_0), ignore = "redis-server 7.0 is not installed")]
#[tokio::test]
async fn every_write_has_the_event_names_that_redis_gives_it() {
    let (redis, cluster) = (Server::start_redis("").await, Cluster::start().await);
    let (theirs, ours) =
        tokio::join!(notifications_of_writes(redis.address), notifications_of_writes(cluster.redis_addresses()[0]));
    let different: Vec<_> = theirs.iter().zip(&ours).filter(|(theirs, ours)| theirs != ours).collect();
    assert!(different.is_empty(), "Redis, then Ringhold: {different:#?}");
}

#[tokio::test]
async fn the_setting_holds_for_one_database_at_every_router() {
    let mut cluster = Cluster::start().await;
    cluster.start_router().await;
    let &[first, second] = cluster.redis_addresses() else { panic!("there are two routers") };
    let (mut writer, mut subscriber) = (Client::connect(first).await, Client::connect(second).await);
    assert!(writer.call("CONFIG SET notify-keyspace-events Eq").await.contains("Invalid event class character"));
    assert_eq!(writer.call("CONFIG SET notify-keyspace-events Egx").await, "OK");
    wait::until("the second router to know the setting", async || {
        Client::connect(second).await.call("CONFIG GET notify*").await.contains("gxE").then_some(())
    })
    .await;
    let shown = subscriber.pipeline("CONFIG GET notify*\nSELECT 1\nCONFIG GET notify*").await;
    assert_eq!(shown, ["[notify-keyspace-events gxE]", "OK", "[notify-keyspace-events ]"]);

    subscriber.call("PSUBSCRIBE __key*@*__:*").await;
    writer.pipeline("SELECT 1\nSET other 1\nDEL other\nSELECT 0\nSET session 1 PX 100").await;
    assert_eq!(subscriber.reply().await, "[pmessage __key*@*__:* __keyevent@0__:expire session]");
    assert_eq!(subscriber.reply().await, "[pmessage __key*@*__:* __keyevent@0__:expired session]");
    cluster.api().post("/api/cache/set", &json!({"key": "rest", "value": 1, "ttl": 60})).await.ok();
    assert_eq!(subscriber.reply().await, "[pmessage __key*@*__:* __keyevent@0__:expire rest]");
}

#[tokio::test]
async fn subscribers_have_their_own_database_numbers_and_see_only_their_keys() {
    let cluster = guarded().await;
    let key =
        |scopes, patterns| json!({"scopes": scopes, "namespaces": ["shop", "sessions"], "key_patterns": patterns});
    let mut writer = Client::with_new_key(&cluster, key(json!(["write"]), json!(null))).await;
    let mut reader = Client::with_new_key(&cluster, key(json!(["read"]), json!(["mine:*"]))).await;
    let mut stranger =
        Client::with_new_key(&cluster, json!({"scopes": ["read", "write"], "namespaces": ["other"]})).await;
    assert!(reader.call("CONFIG SET notify-keyspace-events EA").await.starts_with("-NOPERM"));
    assert!(reader.call("SUBSCRIBE __keyspace@1__:theirs:1").await.starts_with("-NOPERM"));
    assert_eq!(writer.pipeline("SELECT 1\nCONFIG SET notify-keyspace-events EA").await, ["OK", "OK"]);
    assert_eq!(stranger.call("CONFIG SET notify-keyspace-events EA").await, "OK");
    reader.call("SUBSCRIBE __keyevent@1__:set").await;
    stranger.pipeline("HELLO 3\nPSUBSCRIBE *").await;

    writer.pipeline("SET theirs:1 1\nSET mine:1 1").await;
    assert_eq!(reader.reply().await, "[message __keyevent@1__:set mine:1]");
    assert_eq!(stranger.call("SET own 1").await, "OK");
    assert_eq!(stranger.reply().await, "[pmessage * __keyevent@0__:set own]");
}

#[tokio::test]
async fn a_subscriber_that_may_have_missed_notifications_is_disconnected() {
    let mut cluster = Cluster::start_with(Options::for_faults()).await;
    cluster.settled().await;
    let mut subscriber = Client::connect(cluster.redis_addresses()[0]).await;
    subscriber.pipeline("CONFIG SET notify-keyspace-events Ex\nSUBSCRIBE __keyevent@0__:expired").await;
    let follower = cluster.follower().await;
    cluster.nodes[follower].kill();
    assert_eq!(subscriber.reply().await, CLOSED);
}
