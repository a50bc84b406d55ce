//! The sweep removes the rows of deleted namespaces, and no others.

use std::process;

use ringhold_harness::{
    cluster::{Cluster, Options},
    server::Server,
    wait,
};
use ringhold_model::{ClusterId, Generation, MembershipId, NamespaceId, cluster::Command, config::Backend};
use ringhold_node::backend::{DatabaseSettings, Driver, Envelope, Home, Row, Settings, Stamp, database::Database};
use ringhold_rpc::Deadline;
use serde_json::json;

use crate::{
    cluster::{item, set, start_patient},
    conformance::{key, row, stamp},
};

/// An epoch that is higher than those of a test's cluster.
const HIGH_EPOCH: u64 = 1 << 40;

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_deleted_namespace_leaves_no_rows_in_redis() {
    leaves_no_rows(Server::redis().await, "redis").await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn a_deleted_namespace_leaves_no_rows_in_postgres() {
    leaves_no_rows(Server::postgres().await, "database").await;
}

/// The test writes the rows itself, so no node has them in its queue of removals, as when that has overflowed.
async fn leaves_no_rows(server: Server, backend: &str) {
    let (mut cluster, driver) = (start_patient(3, server.settings.clone()).await, server.driver());
    let (own, again) = (cluster.settled().await.cluster, cluster.api().in_namespace("again"));
    let former = create(&cluster, "again").await;
    delete(&cluster, "again").await;
    set(&again, backend, json!({"key": "new", "value": 1})).await;
    let (gone, newer) = (create(&cluster, "gone").await, Some(NamespaceId(u64::MAX - 1)));
    let doomed = [
        rows("gone", "item", own, Some(gone)),
        rows("gone@memory", "write-through", own, Some(gone)),
        rows("gone", "old format", own, None),
        unreadable(rows("gone", "unreadable", own, None), HIGH_EPOCH),
        rows("again", "former", own, Some(former)),
        unreadable(rows("again", "unreadable", own, None), 1),
        unreadable(rows("default", "unreadable", own, None), 1),
    ];
    let spared = [
        rows("gone", "other cluster", ClusterId(7), Some(gone)),
        rows("unknown", "newer", own, newer),
        rows("again", "newer", own, newer),
    ];
    let (doomed, spared) = (doomed.concat(), spared.concat());
    driver.put(&spared).await.unwrap();
    driver.put(&doomed).await.unwrap();
    delete(&cluster, "gone").await;
    wait_until_gone(&*driver, &doomed).await;

    let last = rows("last", "item", own, Some(create(&cluster, "last").await));
    let victim = cluster.follower().await;
    cluster.nodes[victim].kill();
    driver.put(&last).await.unwrap();
    delete(&cluster, "last").await;
    wait_until_gone(&*driver, &last).await;
    assert_eq!(count(&*driver, &spared).await, spared.len());
    assert!(item(&again, backend, "new").await.is_some());
}

/// The replaced rows stand for those of a new namespace with the same name, in ranges with a lower epoch.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn queued_removals_spare_the_rows_of_the_next_namespace_with_that_name() {
    let server = Server::redis().await;
    let (cluster, driver) = (start_patient(1, server.settings.clone()).await, server.driver());
    let (own, api) = (cluster.state().cluster, cluster.api().in_namespace("shop"));
    let all = rows("shop", "item", own, Some(NamespaceId(u64::MAX - 1)));
    for row in &all {
        set(&api, "redis", json!({"key": row.key.key, "value": 1})).await;
    }
    let (replaced, others) = all.split_at(all.len() / 2);
    let lower = Stamp { cluster: own, ..stamp(1, 1) };
    let lowered = |row: &Row| {
        let body = String::from_utf8_lossy(&row.body).replace(&row.stamp.to_text(), &lower.to_text());
        Row { stamp: lower, body: body.into(), ..row.clone() }
    };
    driver.delete(&replaced.iter().map(|row| (row.key.clone(), row.stamp)).collect::<Vec<_>>()).await.unwrap();
    driver.put(&replaced.iter().map(lowered).collect::<Vec<_>>()).await.unwrap();
    // The API would clear the namespace first, and so start the removals before a successor can exist.
    let remove = Command::RemoveNamespace { namespace: cluster.state().namespace_id("shop").unwrap() };
    cluster.nodes[0].handle().propose(remove, Deadline::after(wait::TIMEOUT)).await.unwrap();
    wait_until_gone(&*driver, others).await;
    assert_eq!(count(&*driver, replaced).await, replaced.len());
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_node_that_missed_the_deletion_clears_its_files_its_database_and_its_journal() {
    const VALUE: &str = "a value of the namespace that is deleted";
    let mut server = Server::redis().await;
    let settings = Settings {
        file: Some("files".into()),
        database: Some(DatabaseSettings::Sqlite("cache.db".into())),
        journal: "journal.db".into(),
        write_store: Backend::Redis,
        ..server.settings.clone()
    };
    let mut cluster = start_patient(3, settings).await;
    cluster.settled().await;
    // Without the backend, write-behind items stay in the journals.
    server.kill();
    let (gone, kept) = (cluster.api().in_namespace("gone"), cluster.api().in_namespace("kept"));
    for (backend, strategy) in [("file", "lru"), ("database", "lru"), ("memory", "write_behind")] {
        for n in 0..20 {
            set(&gone, backend, json!({"key": format!("k{n}"), "value": VALUE, "strategy": strategy})).await;
        }
        set(&kept, backend, json!({"key": "k", "value": "kept".repeat(20), "strategy": strategy})).await;
    }
    let victim = cluster.follower().await;
    let folder = cluster.folder().join(format!("node-{victim}"));
    let in_sqlite = async |file: &str, name: &str| {
        let disk = Database::new(&DatabaseSettings::Sqlite(folder.join(file))).unwrap();
        !disk.scan(name, None, 10).await.unwrap().rows.is_empty()
    };
    let has_rows = async || {
        let in_files = process::Command::new("grep").args(["-rqsF", VALUE]).arg(folder.join("files")).status().unwrap();
        [in_files.success(), in_sqlite("cache.db", "gone").await, in_sqlite("journal.db", "gone@memory").await]
    };
    cluster.nodes[victim].kill();
    delete(&cluster, "gone").await;
    assert_eq!(has_rows().await, [true; 3]);
    cluster.restart(victim);
    wait::until("the disks to be cleared", async || (has_rows().await == [false; 3]).then_some(())).await;
    assert!(in_sqlite("cache.db", "").await, "the ledger stays");
    for backend in ["file", "database", "memory"] {
        assert!(item(&kept, backend, "k").await.is_some(), "{backend}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_sweep_lists_redis_once_for_all_namespaces() {
    const NAMESPACES: usize = 60;
    let server = Server::redis().await;
    let mut options = Options { nodes: 1, backends: server.settings.clone(), ..Options::for_faults() };
    options.config.cleanup_interval = 1;
    let (cluster, driver) = (Cluster::start_with(options).await, server.driver());
    for n in 0..NAMESPACES {
        create(&cluster, &format!("team-{n}")).await;
    }
    server.ask("CONFIG RESETSTAT\r\n").unwrap();
    // At least one whole sweep lies between the first removal and the last.
    for _ in 0..3 {
        let orphans = rows("default", "orphan", cluster.state().cluster, None);
        driver.put(&orphans).await.unwrap();
        wait_until_gone(&*driver, &orphans).await;
    }
    let stats = server.ask("INFO commandstats\r\n").unwrap();
    let scans = stats.split_once("cmdstat_scan:calls=").unwrap().1.split(',').next().unwrap();
    assert!(scans.parse::<usize>().unwrap() < NAMESPACES, "{scans} scans");
}

async fn create(cluster: &Cluster, name: &str) -> NamespaceId {
    cluster.api().in_namespace(name).set("k", json!(1)).await;
    cluster.state().namespace_id(name).unwrap()
}

async fn delete(cluster: &Cluster, name: &str) {
    wait::until("the namespace to be deleted", async || {
        cluster.api().delete(&format!("/api/namespaces/{name}")).await;
        cluster.state().namespace_id(name).is_none().then_some(())
    })
    .await;
}

/// Returns enough rows to reach every node, and to fill several pages together with others.
fn rows(folder: &str, prefix: &str, cluster: ClusterId, namespace: Option<NamespaceId>) -> Vec<Row> {
    let home = namespace.map(|namespace| Home { namespace, generation: Generation(0), since: MembershipId(0) });
    let one = |n| {
        let plain = row(&key(folder, &format!("{prefix}:{n}")), Stamp { cluster, ..stamp(HIGH_EPOCH, n) }, "v", None);
        let body = Envelope { home, ..serde_json::from_slice(&plain.body).unwrap() }.to_body().unwrap();
        Row { body, ..plain }
    };
    (0..60).map(one).collect()
}

/// Turns rows into sealed ones of this epoch that no key opens.
fn unreadable(rows: Vec<Row>, epoch: u64) -> Vec<Row> {
    let seal = |row: Row| {
        let stamp = Stamp { cluster: row.stamp.cluster, ..stamp(epoch, 1) };
        Row { stamp, body: [b"sealed1:", stamp.to_text().as_bytes(), &[0xff; 64]].concat().into(), ..row }
    };
    rows.into_iter().map(seal).collect()
}

/// Returns how many of the rows' keys the backend has.
async fn count(driver: &dyn Driver, rows: &[Row]) -> usize {
    let keys: Vec<_> = rows.iter().map(|row| row.key.clone()).collect();
    driver.get(&keys).await.unwrap().iter().flatten().count()
}

async fn wait_until_gone(driver: &dyn Driver, rows: &[Row]) {
    wait::until("the rows to be removed", async || (count(driver, rows).await == 0).then_some(())).await;
}
