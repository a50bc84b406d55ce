//! Tests the Redis backend with TLS, as a Redis Cluster, and behind Sentinel.

use std::{fs, net::SocketAddr, time::Duration};

use futures_util::future::join_all;
use rcgen::{CertifiedKey, generate_simple_self_signed};
use ringhold_harness::{
    process::free_address,
    proxy::{
        Network,
        rule::{Party, Rule},
    },
    resp::Client,
    server::{Server, redis_at},
    wait,
};
use ringhold_model::config::Backend;
use ringhold_node::backend::{Driver, Error, Put, RedisSettings, redis::Redis};
use serde_json::json;

use crate::{
    cluster::{set, start},
    conformance::{Lists, conforms, key, row, stamp},
    losses::walks_on_after_a_restart,
    outages::degraded,
    tiers::{configure, through},
};

/// The timeout of a node's calls to the backend.
const CALL_MAX: Duration = Duration::from_secs(2);

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn redis_with_tls_keeps_rows_and_has_to_show_who_it_is() {
    let mut server = Server::redis_with(&["--port", "0", "--tls-auth-clients", "no"]);
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let folder = server.folder.path().to_owned();
    fs::write(folder.join("cert.pem"), cert.pem()).unwrap();
    fs::write(folder.join("key.pem"), signing_key.serialize_pem()).unwrap();
    // Save the CA file with a byte order mark and CRLF, as Windows editors do.
    let saved = format!("\u{feff}{}", cert.pem().replace('\n', "\r\n"));
    fs::write(folder.join("authorities.pem"), saved).unwrap();
    let port = server.address.port().to_string();
    server.arguments(&["--tls-port", &port, "--tls-cert-file", "cert.pem", "--tls-key-file", "key.pem"]);
    server.arguments(&["--tls-ca-cert-file", "cert.pem"]);
    let url = format!("rediss://{}", server.address);
    let settings =
        RedisSettings { url: url.clone(), db: 3, password: None, ca_file: Some(folder.join("authorities.pem")) };
    server.settings.redis = Some(settings);
    server.restart().await;
    conforms(&*server.driver(), Lists::Yes).await;
    // Without the CA file, the server's certificate is not trusted.
    let stranger = Redis::new(&redis_at(&url).redis.unwrap()).unwrap();
    assert!(matches!(stranger.check().await, Err(Error::Down(_))), "{:?}", stranger.check().await);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_redis_cluster_keeps_rows_wherever_their_slots_are() {
    let servers = cluster(&[]).await;
    // The driver discovers the other servers from one address.
    let driver = servers[0].driver();
    conforms(&*driver, Lists::Yes).await;
    let rows: Vec<_> = (0..100).map(|n| row(&key("spread", &format!("k{n}")), stamp(1, n + 1), "v", None)).collect();
    let puts = driver.put(&rows).await.unwrap();
    assert!(puts.iter().all(|put| *put == Put::Stored), "{puts:?}");
    for server in &servers {
        assert_ne!(server.ask("DBSIZE\r\n").as_deref(), Some(":0\r\n"), "each has its part");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_walk_through_a_redis_cluster_leaves_nothing_out_when_a_server_starts_again() {
    let mut servers = cluster(&[]).await;
    let driver = servers[1].driver();
    driver.check().await.unwrap();
    assert_eq!(driver.setbacks(), 0);
    walks_on_after_a_restart(&*driver, &mut servers[0]).await;
    wait::until("the restart to be noticed", async || driver.check().await.ok().filter(|()| driver.setbacks() == 1))
        .await;
    // While a server is down, a scan must fail instead of returning a partial list.
    servers[0].kill();
    wait::until("it to be missed", async || driver.scan("walk", None, 10).await.is_err().then_some(())).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_redis_cluster_with_tls_is_reached_by_name_though_it_announces_addresses() {
    let folder = tempfile::tempdir().unwrap();
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let place = |name: &str| folder.path().join(name).display().to_string();
    fs::write(place("cert.pem"), cert.pem()).unwrap();
    fs::write(place("key.pem"), signing_key.serialize_pem()).unwrap();
    let (cert, key_file) = (place("cert.pem"), place("key.pem"));
    let tls = ["--tls-cluster", "yes", "--tls-auth-clients", "no", "--cluster-announce-ip", "127.0.0.1"];
    let files = ["--tls-ca-cert-file", &cert, "--tls-cert-file", &cert, "--tls-key-file", &key_file];
    let secured = || {
        let port = free_address().port().to_string();
        let (server, bus) = member(&[&tls[..], &files, &["--tls-port", &port]].concat());
        (server, port, bus)
    };
    let (first, port, _) = secured();
    told(&first, "CLUSTER ADDSLOTSRANGE 0 16383").await;
    wait::until("the cluster to be whole", async || {
        first.ask("CLUSTER INFO\r\n")?.contains("cluster_state:ok").then_some(())
    })
    .await;
    let url = format!("rediss://localhost:{port}");
    let driver = Redis::new(&RedisSettings { url, db: 0, password: None, ca_file: Some(cert.clone().into()) }).unwrap();
    conforms(&driver, Lists::Yes).await;

    let (second, port, bus) = secured();
    told(&second, "CLUSTER SET-CONFIG-EPOCH 2").await;
    told(&first, &format!("CLUSTER MEET 127.0.0.1 {port} {bus}")).await;
    told(&first, "FLUSHALL").await;
    wait::until("the second server to have half of the slots", async || {
        first.ask("CLUSTER DELSLOTSRANGE 8192 16383\r\n")?;
        second.ask("CLUSTER DELSLOTSRANGE 8192 16383\r\n")?;
        second.ask("CLUSTER ADDSLOTSRANGE 8192 16383\r\n")?;
        let is_whole = |server: &Server| {
            let info = server.ask("CLUSTER INFO\r\n")?;
            (info.contains("cluster_state:ok") && info.contains("cluster_size:2")).then_some(())
        };
        is_whole(&first).and(is_whole(&second))
    })
    .await;
    let rows: Vec<_> = (0..100).map(|n| row(&key("spread", &format!("k{n}")), stamp(1, n + 1), "v", None)).collect();
    wait::until("rows to be kept by both", async || {
        let puts = tokio::time::timeout(CALL_MAX, driver.put(&rows)).await.ok()?.ok()?;
        puts.iter().all(|put| *put == Put::Stored).then_some(())
    })
    .await;
    assert_ne!(second.ask("DBSIZE\r\n").as_deref(), Some(":0\r\n"));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_rights_in_the_manual_are_enough() {
    const RIGHTS: &str = "+get +getrange +set +del +unlink +scan +eval +ping +info +select \
        +cluster|slots +cluster|nodes +cluster|info";
    let alone = Server::redis().await;
    let servers = cluster(&[]).await;
    for server in servers.iter().chain([&alone]) {
        told(server, &format!("ACL SETUSER ringhold on >s3cret ~ringhold:* -@all {RIGHTS}")).await;
    }
    for (server, db) in [(&alone, 3), (&servers[0], 0)] {
        let url = format!("redis://ringhold:s3cret@{}", server.address);
        let settings = RedisSettings { url, db, password: None, ca_file: None };
        let driver = Redis::new(&settings).unwrap();
        conforms(&driver, Lists::Yes).await;
        assert_eq!(driver.check_writes().await, Ok(()));
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_redis_cluster_goes_on_with_the_replica_of_a_primary_that_hangs() {
    let servers = cluster(&[]).await;
    let (replica, bus) = member(&[]);
    told(&servers[0], &format!("CLUSTER MEET 127.0.0.1 {} {bus}", replica.address.port())).await;
    let id = servers[0].ask("CLUSTER MYID\r\n").unwrap();
    let follow = format!("CLUSTER REPLICATE {}\r\n", id.lines().nth(1).unwrap());
    wait::until("the replica to know whom to follow", async || (replica.ask(&follow)? == "+OK\r\n").then_some(()))
        .await;
    wait::until("the replica to follow", async || {
        replica.ask("INFO replication\r\n")?.contains("master_link_status:up").then_some(())
    })
    .await;
    wait::until("the others to know it", async || {
        let known = |server: &Server| server.ask("CLUSTER NODES\r\n").is_some_and(|nodes| nodes.contains("slave"));
        servers.iter().all(known).then_some(())
    })
    .await;
    let driver =
        Redis::new(&redis_at(&format!("redis://{},{}", servers[0].address, servers[1].address)).redis.unwrap());
    let driver = driver.unwrap();
    let rows: Vec<_> = (0..100).map(|n| row(&key("spread", &format!("k{n}")), stamp(1, n + 1), "v", None)).collect();
    driver.put(&rows).await.unwrap();
    servers[0].pause();
    wait::until("all slots to be served", async || {
        let puts = tokio::time::timeout(CALL_MAX, driver.put(&rows)).await.ok()?.ok()?;
        puts.iter().all(|put| *put == Put::Stored).then_some(())
    })
    .await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_server_of_a_redis_cluster_that_dies_takes_only_its_own_items_along() {
    let mut servers = cluster(&["--cluster-require-full-coverage", "no"]).await;
    let ringhold = start(1, servers[1].settings.clone()).await;
    let (api, keys) = (ringhold.api(), (0..60).map(|n| format!("k{n}")).collect::<Vec<_>>());
    for key in &keys {
        set(&api, "redis", json!({"key": key, "value": 1})).await;
    }
    let is_there = |key: &&String| servers[0].ask(&format!("EXISTS ringhold:default:{key}\r\n")).unwrap() == ":1\r\n";
    let (lost, there): (Vec<&String>, Vec<&String>) = keys.iter().partition(is_there);
    assert!(there.len() > 10 && lost.len() > 10, "{there:?}");
    let read = async |key: &String| api.get(&format!("/api/cache/get/{key}?backend=redis")).await.status;
    servers[0].kill();
    degraded(&api, "redis").await;
    let all = async |keys: &[&String], status: u16| {
        join_all(keys.iter().map(|key| read(key))).await.into_iter().all(|answered| answered == status)
    };
    wait::until("it to be known who is away", async || all(&there, 200).await.then_some(())).await;
    // Reads of the dead server's keys fail often enough to open a circuit breaker. That must not block the keys on the
    // other servers.
    assert!(all(&lost, 503).await && all(&there, 200).await);
}

/// Starts a Redis Cluster member without slots. Returns it with its cluster bus port.
fn member(more: &[&str]) -> (Server, u16) {
    let bus = free_address().port();
    let mut server = Server::redis_with(&["--cluster-enabled", "yes", "--cluster-port", &bus.to_string()]);
    // Redis abandons a handshake between cluster members after the node timeout, so use a long one while the cluster
    // forms.
    server.arguments(&["--cluster-node-timeout", "15000"]);
    server.arguments(more);
    server.start();
    (server, bus)
}

/// Starts a Redis Cluster of three servers, each with a third of the slots.
async fn cluster(more: &[&str]) -> Vec<Server> {
    let mut members = Vec::new();
    for slots in ["0 5460", "5461 10922", "10923 16383"] {
        let (server, bus) = member(more);
        told(&server, &format!("CLUSTER ADDSLOTSRANGE {slots}")).await;
        told(&server, &format!("CLUSTER SET-CONFIG-EPOCH {}", members.len() + 1)).await;
        members.push((server, bus));
    }
    for (server, bus) in &members[1..] {
        told(&members[0].0, &format!("CLUSTER MEET 127.0.0.1 {} {bus}", server.address.port())).await;
    }
    for (server, _) in &members {
        // Each server must know both others, or it would be isolated when the one that introduced them is killed.
        wait::until("the cluster to be whole", async || {
            let info = server.ask("CLUSTER INFO\r\n")?;
            (info.contains("cluster_state:ok") && info.contains("cluster_size:3")).then_some(())
        })
        .await;
    }
    for (server, _) in &members {
        told(server, "CONFIG SET cluster-node-timeout 2000").await;
    }
    members.into_iter().map(|(server, _)| server).collect()
}

async fn told(server: &Server, command: &str) {
    let response = wait::until("the server to answer", async || server.ask(&format!("{command}\r\n"))).await;
    assert_eq!(response, "+OK\r\n", "{command}");
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn sentinels_lead_to_the_primary_and_to_the_next_one_when_it_dies() {
    fails_over(Server::kill).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn sentinels_lead_to_the_next_primary_when_one_hangs() {
    fails_over(|primary| primary.pause()).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_planned_failover_is_followed_while_the_former_primary_still_takes_writes() {
    follows_a_planned_failover(0).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_planned_failover_is_followed_after_the_sentinels_have_lost_their_epoch() {
    follows_a_planned_failover(5).await;
}

/// The node connects while the sentinel is at `first_epoch`. The sentinel then restarts with a fresh configuration.
async fn follows_a_planned_failover(first_epoch: u64) {
    let [primary, replica, mut sentinel] = monitored().await;
    sentinel.kill();
    start_sentinel(&mut sentinel, &primary, first_epoch).await;
    let ringhold = start(1, sentinel.settings.clone()).await;
    let api = ringhold.api();
    set(&api, "redis", json!({"key": "k", "value": 1})).await;
    sentinel.kill();
    start_sentinel(&mut sentinel, &primary, 0).await;
    // Keep the sentinel from demoting the former primary, so that only its announcement shows the failover.
    told(&primary, "ACL SETUSER default -slaveof -replicaof").await;
    wait::until("the failover", async || (sentinel.ask("SENTINEL FAILOVER main\r\n")? == "+OK\r\n").then_some(()))
        .await;
    wait::until("the promotion", async || replica.ask("ROLE\r\n")?.contains("master").then_some(())).await;
    wait::until("writes to reach the new primary", async || {
        set(&api, "redis", json!({"key": "later", "value": 1})).await;
        (replica.ask("EXISTS ringhold:default:later\r\n")? == ":1\r\n").then_some(())
    })
    .await;
    assert!(primary.ask("ROLE\r\n").unwrap().contains("master"));
}

/// The near sentinel monitors another server, so it never hears of the failover.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_failover_is_followed_if_only_a_distant_sentinel_announces_it() {
    let ([_primary, replica, distant], other) = (monitored().await, Server::redis().await);
    let (near, (_network, address)) = (sentinel_of(&other).await, far_away(&distant, 100));
    let ringhold = start(1, redis_at(&format!("redis+sentinel://{},{address}/main", near.address))).await;
    wait::until("the failover", async || (distant.ask("SENTINEL FAILOVER main\r\n")? == "+OK\r\n").then_some(())).await;
    wait::until("writes to reach the new primary", async || {
        ringhold.api().post("/api/cache/set", &json!({"key": "later", "value": 1, "backend": "redis"})).await;
        let is_promoted = replica.ask("ROLE\r\n")?.contains("master");
        (is_promoted && replica.ask("EXISTS ringhold:default:later\r\n")? == ":1\r\n").then_some(())
    })
    .await;
}

/// Connecting takes two round trips, which exceed the usual timeout.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_server_that_is_slow_to_connect_to_is_used() {
    let server = Server::redis().await;
    let (_network, address) = far_away(&server, 400);
    let ringhold = start(1, redis_at(&format!("redis://{address}"))).await;
    let (api, item) = (ringhold.api(), json!({"key": "k", "value": 1, "backend": "redis"}));
    wait::until("a write", async || (api.post("/api/cache/set", &item).await.status == 200).then_some(())).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_pipeline_that_makes_progress_may_outlast_the_request_timeout() {
    let server = Server::redis().await;
    let (_network, address) = far_away(&server, 15);
    let ringhold = start(1, through(redis_at(&format!("redis://{address}")), Backend::Redis)).await;
    configure(&ringhold.api(), "memory", json!({})).await;
    let connect = async || Client::connect(ringhold.redis_addresses()[0]).await;
    wait::until("a write", async || (connect().await.call("SET ready 1").await == "OK").then_some(())).await;
    // Each increment needs a round trip of 30 ms, so together they take more than the timeout of 5 s.
    let replies = connect().await.pipeline("INCR counter\n".repeat(200).trim_end()).await;
    assert_eq!(replies, (1..=200).map(|count| count.to_string()).collect::<Vec<_>>());
}

/// Returns a proxy for a server that adds `delay_ms` in each direction, and its address.
fn far_away(server: &Server, delay_ms: u64) -> (Network, SocketAddr) {
    let (network, address) = (Network::start(), free_address());
    network.add_node(0, address, server.address);
    let delay = Rule::Delay { by: Duration::from_millis(delay_ms), jitter: Duration::ZERO };
    network.set_both(Party::Other, Party::Node(0), delay);
    (network, address)
}

/// Starts a primary, its replica and their sentinel.
async fn monitored() -> [Server; 3] {
    let mut primary = Server::redis_with(&["--repl-diskless-sync-delay", "0"]);
    primary.restart().await;
    let port = primary.address.port().to_string();
    let mut replica = Server::redis_with(&["--replicaof", "127.0.0.1", &port]);
    replica.restart().await;
    wait::until("the replica to follow", async || {
        primary.ask("INFO replication\r\n")?.contains("state=online").then_some(())
    })
    .await;
    let sentinel = sentinel_of(&primary).await;
    [primary, replica, sentinel]
}

async fn sentinel_of(primary: &Server) -> Server {
    let mut sentinel = Server::new("redis-server");
    sentinel.arguments(&["sentinel.conf", "--sentinel"]);
    sentinel.settings = redis_at(&format!("redis+sentinel://{}/main", sentinel.address));
    start_sentinel(&mut sentinel, primary, 0).await;
    sentinel
}

async fn start_sentinel(sentinel: &mut Server, primary: &Server, epoch: u64) {
    let rules = format!(
        "port {}\nbind 127.0.0.1\nsentinel monitor main 127.0.0.1 {} 1\nsentinel config-epoch main {epoch}\n\
         sentinel down-after-milliseconds main 60000\nsentinel failover-timeout main 5000\n",
        sentinel.address.port(),
        primary.address.port()
    );
    fs::write(sentinel.folder.path().join("sentinel.conf"), rules).unwrap();
    sentinel.restart().await;
}

async fn fails_over(lose: impl FnOnce(&mut Server)) {
    let [mut primary, replica, sentinel] = monitored().await;
    let driver = sentinel.driver();
    let (first, second) = (key("default", "first"), key("default", "second"));
    driver.put(&[row(&first, stamp(1, 1), "v", None)]).await.unwrap();
    wait::until("the replica to have it, and the sentinel to know the replica", async || {
        let has_it = replica.ask("EXISTS ringhold:default:first\r\n")? == ":1\r\n";
        let is_known = sentinel.ask("SENTINEL REPLICAS main\r\n")?.contains(&replica.address.port().to_string());
        (has_it && is_known).then_some(())
    })
    .await;
    told(&sentinel, "SENTINEL SET main down-after-milliseconds 1000").await;
    lose(&mut primary);
    let row = row(&second, stamp(1, 2), "v", None);
    wait::until("the replica to take its place", async || {
        let puts = tokio::time::timeout(CALL_MAX, driver.put(std::slice::from_ref(&row))).await.ok()?;
        (puts == Ok(vec![Put::Stored])).then_some(())
    })
    .await;
    let bodies = driver.get(&[first, second]).await.unwrap();
    assert!(bodies.iter().all(Option::is_some), "{bodies:?}");
}
