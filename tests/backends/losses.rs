//! Server behaviour and configurations that must not lose or hide rows, such as restarts, locales, poolers and limits.

use std::{collections::BTreeSet, fs, process::Command};

use futures_util::future::join_all;
use ringhold_harness::{
    server::{Server, redis_at},
    wait,
};
use ringhold_node::backend::{Driver, Error, Put, Row, redis::Redis};

use crate::conformance::{Lists, conforms, key, row, stamp};

/// Returns the rows with the given numbers in a namespace, each with a value of `bytes` bytes.
fn rows(namespace: &str, numbers: std::ops::Range<u64>, bytes: usize) -> Vec<Row> {
    let row = |n| row(&key(namespace, &format!("k{n}")), stamp(1, n + 1), &"v".repeat(bytes), None);
    numbers.map(row).collect()
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_walk_through_redis_leaves_nothing_out_when_it_starts_again() {
    let mut server = Server::redis().await;
    let driver = server.driver();
    walks_on_after_a_restart(&*driver, &mut server).await;
}

/// Checks that a scan misses no row when Redis restarts in the middle of it, although each Redis process orders its
/// keys differently.
pub async fn walks_on_after_a_restart(driver: &dyn Driver, server: &mut Server) {
    let rows = rows("walk", 0..3_000, 1);
    driver.put(&rows).await.unwrap();
    let (mut found, mut after, mut is_restarted) = (BTreeSet::new(), None::<String>, false);
    loop {
        if !is_restarted && found.len() > rows.len() / 2 {
            is_restarted = true;
            assert_eq!(server.ask("SAVE\r\n").as_deref(), Some("+OK\r\n"));
            server.kill();
            server.restart().await;
        }
        let page =
            wait::until("a part of the rows", async || driver.scan("walk", after.as_deref(), 50).await.ok()).await;
        found.extend(page.rows.into_iter().map(|(key, _)| key));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert!(is_restarted, "half of the rows came in one page");
    let missing: Vec<&str> = rows.iter().map(|row| &*row.key.key).filter(|key| !found.contains(*key)).collect();
    assert!(missing.is_empty(), "{} of {} are missing: {missing:?}", missing.len(), rows.len());
}

/// Lua in Redis compares strings by the server's locale (in Danish, `aa` sorts after `z`), which must not affect the
/// driver's scripts. The test uses a tiny locale with reversed letters, which is faster to build than a real one.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn redis_compares_rows_alike_in_every_language() {
    let mut server = Server::redis_with(&[]);
    let folder = server.folder.path().to_owned();
    let letters: String = ('a'..='f').rev().map(|letter| format!("<U{:04X}>\n", u32::from(letter))).collect();
    let language =
        format!("LC_CTYPE\nEND LC_CTYPE\nLC_COLLATE\norder_start forward\n{letters}order_end\nEND LC_COLLATE\n");
    fs::write(folder.join("language"), language).unwrap();
    // `localedef` warns about the missing categories, but still creates the locale.
    let made = Command::new("localedef").args(["-c", "-i", "language", "./xx_XX"]).current_dir(&folder).output();
    assert!(folder.join("xx_XX/LC_COLLATE").exists(), "{made:?}");
    let program = server.program.display().to_string();
    let own = std::mem::replace(&mut server.arguments, vec![format!("LOCPATH={}", folder.display())]);
    server.arguments(&["LC_ALL=xx_XX", &program]);
    server.arguments.extend(own);
    server.program = "env".into();
    server.restart().await;
    let compared = server.ask("EVAL \"return tostring('a' > 'b')\" 0\r\n");
    assert_eq!(compared.as_deref(), Some("$4\r\ntrue\r\n"), "the server has this language");
    let driver = server.driver();
    let key = key("default", "k");
    for (number, expected) in [(0xa, Put::Stored), (0xb, Put::Stored), (0xa, Put::Outdated), (0xf, Put::Stored)] {
        let puts = driver.put(&[row(&key, stamp(1, number), "v", None)]).await.unwrap();
        assert_eq!(puts, [expected], "{number:x}");
    }
    assert_eq!(driver.delete(&[(key.clone(), stamp(1, 0xe))]).await.unwrap(), [Ok(false)]);
    assert_eq!(driver.delete(&[(key, stamp(1, 0xf))]).await.unwrap(), [Ok(true)]);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_walk_through_redis_does_without_the_right_to_ask_which_process_it_is() {
    let mut server = Server::redis().await;
    let response = server.ask("ACL SETUSER nosy on nopass ~* +@all -info\r\n");
    assert_eq!(response.as_deref(), Some("+OK\r\n"));
    let driver = Redis::new(&redis_at(&format!("redis://nosy:x@{}", server.address)).redis.unwrap()).unwrap();
    conforms(&driver, Lists::Yes).await;
    server.arguments(&["--user", "nosy", "on", "nopass", "~*", "+@all", "-info"]);
    walks_on_after_a_restart(&driver, &mut server).await;
}

/// In transaction mode, PgBouncer may run each transaction on a different server connection.
#[tokio::test]
#[cfg_attr(not(all(has_postgres, has_pgbouncer)), ignore = "PostgreSQL or PgBouncer is not installed")]
async fn postgres_is_reached_through_pgbouncer_in_transaction_mode() {
    let server = Server::postgres().await;
    let pooler = server.pgbouncer("postgres", "pool_mode = transaction\ndefault_pool_size = 4").await;
    let (drivers, rows) = ([pooler.driver(), pooler.driver()], rows("pooled", 0..400, 10));
    let puts = rows.chunks(2).enumerate().map(|(n, rows)| drivers[n % 2].put(rows));
    for put in join_all(puts).await {
        assert_eq!(put, Ok(vec![Put::Stored; 2]));
    }
    conforms(&*drivers[0], Lists::Yes).await;
}

#[tokio::test]
#[cfg_attr(not(has_mariadb), ignore = "MariaDB is not installed")]
async fn mariadb_keeps_what_it_took_also_without_autocommit() {
    let server = Server::mariadb_with(&["--autocommit=0"]).await;
    let rows = rows("default", 0..10, 10);
    assert_eq!(server.driver().put(&rows).await.unwrap(), vec![Put::Stored; 10]);
    let keys: Vec<_> = rows.iter().map(|row| row.key.clone()).collect();
    let found = server.driver().get(&keys).await.unwrap();
    assert!(found.iter().all(Option::is_some), "{found:?}");
    assert_eq!(server.driver().delete(&[(keys[0].clone(), stamp(9, 9))]).await.unwrap(), [Ok(true)]);
    assert_eq!(server.driver().get(&keys[..1]).await.unwrap(), [None]);
}

#[tokio::test]
#[cfg_attr(not(has_mariadb), ignore = "MariaDB is not installed")]
async fn what_mariadb_takes_at_most_may_change() {
    let mut server = Server::mariadb().await;
    let (driver, large, small) = (server.driver(), rows("default", 0..1, 1_500_000), rows("default", 1..2, 10));
    assert_eq!(driver.put(&large).await.unwrap(), [Put::Stored]);
    server.kill();
    server.arguments(&["--max-allowed-packet=1M"]);
    server.restart().await;
    wait::until("the driver to be connected again", async || driver.check().await.ok()).await;
    let newer = [row(&large[0].key, stamp(5, 5), &"w".repeat(1_500_000), None), small[0].clone()];
    let puts = driver.put(&newer).await.unwrap();
    assert!(matches!(puts[0], Put::Refused(Error::TooLarge { max: 1_048_576, .. })), "{:?}", puts[0]);
    assert_eq!(puts[1], Put::Stored, "its neighbour is kept");
    let found = driver.get(&[large[0].key.clone(), small[0].key.clone()]).await.unwrap();
    assert_eq!(found, [Some(large[0].body.clone()), Some(small[0].body.clone())], "what is there is read");
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn memcached_without_room_keeps_what_it_has() {
    let server = Server::memcached_with(&["-m", "2", "-M"]).await;
    let driver = server.driver();
    let mut number = 0;
    // Fill memcached until it rejects rows of this size.
    while !driver.put(&rows("default", number..number + 100, 500)).await.unwrap().iter().any(is_refused) {
        number += 100;
    }
    let there = rows("default", 0..50, 500);
    let keys: Vec<_> = there.iter().map(|row| row.key.clone()).collect();
    let newer: Vec<Row> = keys.iter().map(|key| row(key, stamp(7, 7), &"w".repeat(500), Some(60_000))).collect();
    // Overwrites can fail too. A rejected one must leave the old row in place.
    let puts = driver.put(&newer).await.unwrap();
    assert!(puts.iter().any(is_refused), "{puts:?}");
    let found = driver.get(&keys).await.unwrap();
    for (n, put) in puts.iter().enumerate() {
        let expected = if is_refused(put) { &there[n] } else { &newer[n] };
        assert_eq!(found[n].as_ref(), Some(&expected.body), "{n}: {put:?}");
    }
}

fn is_refused(put: &Put) -> bool {
    matches!(put, Put::Refused(Error::Refused(text)) if text.contains("out of memory"))
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn memcached_may_allow_few_connections() {
    // memcached counts its own file descriptors against `-c`. What is left of 20 allows about half of the connections
    // that a node would open.
    let server = Server::memcached_with(&["-c", "20"]).await;
    let (driver, rows) = (server.driver(), rows("default", 0..200, 1_000));
    let puts = rows.iter().map(|row| driver.put(std::slice::from_ref(row)));
    for put in join_all(puts).await {
        assert_eq!(put, Ok(vec![Put::Stored]));
    }
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn memcached_may_close_idle_connections() {
    let server = Server::memcached_with(&["-o", "idle_timeout=1"]).await;
    let (driver, rows) = (server.driver(), rows("default", 0..10, 10));
    join_all(rows.iter().map(|row| driver.put(std::slice::from_ref(row)))).await;
    wait::until("it to close some", async || (!server.ask("stats\r\n")?.contains("idle_kicks 0\r\n")).then_some(()))
        .await;
    for row in &rows {
        assert_eq!(driver.put(std::slice::from_ref(row)).await, Ok(vec![Put::Stored]));
    }
}
