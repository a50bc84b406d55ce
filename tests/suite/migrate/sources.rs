//! Sources with passwords, restricted users, TLS, replicas and clusters.

use std::{fs, future::ready};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use ringhold_harness::{
    migration::assert_same,
    process::free_address,
    redis_library::{call, connect},
    server::Server,
    wait,
};

use super::{fill, migrate, migrate_with, one_node, port};

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_password_comes_from_the_url_or_the_environment_and_is_never_shown() {
    let (redis, cluster) = (Server::start_redis("--requirepass hunter2/#").await, one_node().await);
    call::<()>(&mut connect(redis.address), "AUTH hunter2/#; SET a 1");
    let (at, closed) = (redis.address, free_address());
    for (password, line, code, part) in [
        ("", format!("redis://{at}"), 1, "needs a password; put it in RINGHOLD_SOURCE_PASSWORD"),
        ("hunter2", format!("redis://{at}"), 1, "did not accept"),
        ("", format!("redis://:hunter2@{at}"), 1, "did not accept"),
        ("", format!("redis://:hunter2@{closed}"), 1, "check the host and port"),
        ("", format!("redis://:hunter2/#@{at}"), 2, "percent-encode"),
        ("", format!("redis://{at} redis://:hunter2@{at}"), 2, "unexpected argument"),
        ("", format!("--rate redis://:hunter2@{at}"), 2, "invalid value"),
        ("hunter2/#", "--help".to_owned(), 0, "RINGHOLD_SOURCE_PASSWORD"),
        ("hunter2/#", format!("redis://{at}"), 0, "Copied 1 key."),
        ("wrong", format!("redis://:hunter2%2F%23@{at} -o json"), 0, "\"skipped_count\":1"),
    ] {
        let said = migrate_with(&cluster, &[("RINGHOLD_SOURCE_PASSWORD", password)], &line, code, &[part]);
        assert!(!said.contains("hunter2"), "{said}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_replica_is_copied_by_users_who_may_only_read() {
    let (primary, cluster) = (Server::start_redis("--repl-diskless-sync-delay 0").await, one_node().await);
    call::<()>(
        &mut connect(primary.address),
        "SET s v EX 900; HSET h f v; SADD m a; ZADD z 1 a; RPUSH l b a; SELECT 2; SET s w",
    );
    let replica = Server::start_redis(&format!("--replicaof 127.0.0.1 {}", primary.address.port())).await;
    let (at, mut source) = (replica.address, connect(replica.address));
    wait::until("the replica", || {
        ready(call::<String>(&mut source, "INFO replication").contains("link_status:up").then_some(()))
    })
    .await;
    call::<()>(&mut source, "ACL SETUSER bare on >p ~* +@read; ACL SETUSER part on >p ~s +@read +info +select");
    call::<()>(&mut source, "ACL SETUSER most on >p ~* +@read +select");

    migrate(&cluster, &format!("redis://part:p@{at}/0"), 1, &["Copied 1 key.", "Left out 4 keys", "NOPERM"]);
    migrate(&cluster, &format!("redis://bare:p@{at}"), 1, &["Copied 4 keys", "--accept replica,hidden-keys"]);
    migrate(&cluster, &format!("redis://most:p@{at} --accept replica"), 0, &["Copied 1 key;", "refuses INFO"]);
    for (database, count) in [(0, 5), (2, 1)] {
        assert_eq!(assert_same(&[primary.address], cluster.redis_addresses()[0], database), count);
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis_tls), ignore = "no Redis 7 with TLS is installed")]
async fn tls_works_with_a_private_ca_and_a_client_certificate() {
    let (cluster, secure) = (one_node().await, free_address());
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.distinguished_name.push(DnType::CommonName, "the CA of the test");
    let authority = CertifiedIssuer::self_signed(parameters, KeyPair::generate().expect("a key")).expect("a CA");
    let key = KeyPair::generate().expect("a key");
    let own = CertificateParams::new(["127.0.0.1".to_owned()]).and_then(|own| own.signed_by(&key, &authority));
    fs::write(cluster.folder().join("ca.pem"), authority.pem()).expect("written");
    fs::write(cluster.folder().join("own.pem"), own.expect("a certificate").pem() + &key.serialize_pem())
        .expect("written");
    let (folder, number) = (cluster.folder().display(), secure.port());
    let files =
        format!("--tls-ca-cert-file {folder}/ca.pem --tls-cert-file {folder}/own.pem --tls-key-file {folder}/own.pem");
    let redis = Server::start_redis(&format!("--tls-port {number} {files}")).await;
    call::<()>(&mut connect(redis.address), "SET a 1");

    let both = "--source-ca-file ca.pem --source-cert-file own.pem";
    migrate(&cluster, &format!("redis://{secure}"), 1, &["use rediss://"]);
    migrate(&cluster, &format!("redis://{secure} {both}"), 2, &["rediss://"]);
    migrate(&cluster, &format!("rediss://{secure}"), 1, &["--source-ca-file"]);
    migrate(&cluster, &format!("rediss://{secure} --source-ca-file ca.pem"), 1, &["--source-cert-file"]);
    migrate(&cluster, &format!("rediss://{secure} {both}"), 0, &["Copied 1 key."]);
    assert_eq!(call::<u32>(&mut port(&cluster), "GET a"), 1);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn every_shard_of_a_cluster_is_copied() {
    let cluster = one_node().await;
    let mut shards = Vec::new();
    for (epoch, slots) in [(1, "0 4999"), (2, "5000 10999"), (3, "11000 16382")] {
        let bus = free_address().port();
        let options = format!("--cluster-enabled yes --cluster-port {bus} --cluster-require-full-coverage no");
        let server = Server::start_redis(&options).await;
        call::<()>(
            &mut connect(server.address),
            &format!("CLUSTER SET-CONFIG-EPOCH {epoch}; CLUSTER ADDSLOTSRANGE {slots}"),
        );
        shards.push((server, bus));
    }
    let addresses: Vec<_> = shards.iter().map(|(server, _)| server.address).collect();
    for (server, bus) in &shards[1..] {
        call::<()>(&mut connect(addresses[0]), &format!("CLUSTER MEET 127.0.0.1 {} {bus}", server.address.port()));
    }
    // The hash tags b, c and a belong to the three shards, in this order.
    for (address, tag) in addresses.iter().zip(["b", "c", "a"]) {
        let mut shard = connect(*address);
        let is_up = |info: String| info.contains("cluster_state:ok") && info.contains("cluster_slots_ok:16383");
        wait::until("the cluster", || ready(is_up(call(&mut shard, "CLUSTER INFO")).then_some(()))).await;
        call::<()>(&mut shard, &format!("SET s{{{tag}}} v EX 900; HSET h{{{tag}}} f v; RPUSH l{{{tag}}} 2 1"));
    }
    let url = format!("redis://{}", addresses[0]);
    migrate(
        &cluster,
        &format!("{url} --dry-run"),
        1,
        &["Would copy 9 keys", "1 hash slots of the source have no server"],
    );
    call::<()>(&mut connect(addresses[0]), "CLUSTER ADDSLOTS 16383; ACL SETUSER bare on >p ~* +@read");
    migrate(&cluster, &format!("redis://bare:p@{}", addresses[0]), 1, &["CLUSTER SLOTS must list its nodes"]);
    migrate(&cluster, &url, 0, &["a cluster of 3 shards", "Copied 9 keys."]);
    assert_eq!(assert_same(&addresses, cluster.redis_addresses()[0], 0), 9);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_source_that_fails_midway_fails_the_copy_and_a_second_run_completes_it() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    let (url, mut source, mut target) = (format!("redis://{}", redis.address), connect(redis.address), port(&cluster));
    fill(&mut source, 2_000);
    let cut = async move {
        wait::until("the first keys", || ready((call::<u32>(&mut target, "DBSIZE") > 0).then_some(()))).await;
        call::<()>(&mut source, "CLIENT KILL TYPE normal");
    };
    let slowly = format!("{url} --rate 10");
    let run = move || {
        migrate(&cluster, &slowly, 1, &["the copy is incomplete", "connection to the source"]);
        cluster
    };
    let (cluster, ()) = tokio::join!(tokio::task::spawn_blocking(run), cut);
    let cluster = cluster.expect("it fails as expected");
    migrate(&cluster, &url, 0, &["existed already"]);
    assert_eq!(assert_same(&[redis.address], cluster.redis_addresses()[0], 0), 2_000);
}
