//! Copies keys of all types from a real Redis through `migrate`, `backup` and `restore`, and compares the results with
//! the source.

use std::{collections::BTreeSet, net::SocketAddr};

use redis::{Connection, Pipeline, Value};
use ringhold_model::config::CacheConfig;

use super::{
    cluster::{Cluster, Options},
    process::command,
    redis_library::{call, connect},
    server::Server,
};

/// The number of keys per pipeline.
const CHUNK: usize = 500;
/// How far a copied expiry time may be off on a busy machine. The TTLs that `fill` sets differ by much more.
const EXPIRY_TOLERANCE_MS: i64 = 20_000;
/// The number of members of a large structure, enough to need several scan pages.
const LARGE: usize = 2_500;

/// Stores `keys` keys of all types in Redis, a tenth of them in database 3 and the rest in database 0. Then migrates,
/// backs up and restores them, and compares each cluster with the source.
pub async fn migrate_back_up_and_restore(keys: usize) {
    let redis = Server::start_redis("").await;
    let mut source = connect(redis.address);
    let databases = [(0, keys - keys / 10), (3, keys / 10)];
    for (database, count) in databases {
        call::<()>(&mut source, &format!("SELECT {database}"));
        fill(&mut source, count);
    }
    let run = |cluster: &Cluster, arguments: &[&str]| {
        let mut command = command(redis.folder.path(), arguments);
        let output = command.env("RINGHOLD_URL", cluster.api().base()).output().expect("the binary starts");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success() && said.contains(&format!(" {keys} ")), "{arguments:?}: {said}");
    };
    let compare = |cluster: &Cluster| {
        for (database, count) in databases {
            assert_eq!(assert_same(&[redis.address], cluster.redis_addresses()[0], database), count);
        }
    };
    let config = CacheConfig { max_items: 0, max_memory: 0, ..CacheConfig::default() };
    let first = Cluster::start_with(Options { nodes: 3, config, ..Options::default() }).await;
    run(&first, &["migrate", &format!("redis://{}", redis.address)]);
    compare(&first);
    run(&first, &["backup", "all.backup"]);
    drop(first);

    let second = Cluster::start_with(Options { nodes: 2, ..Options::default() }).await;
    run(&second, &["restore", "all.backup"]);
    compare(&second);
    assert_eq!(call::<i64>(&mut connect(second.redis_addresses()[0]), "INCR key:10"), 11);
}

/// Stores exactly `count` keys. Two thirds have a TTL, and the first structure of each type is large.
pub fn fill(redis: &mut Connection, count: usize) {
    for first in (0..count).step_by(CHUNK) {
        let mut commands = Pipeline::new();
        (first..count.min(first + CHUNK)).for_each(|number| add_key(&mut commands, number));
        commands.exec(redis).expect("Redis stores them");
    }
}

fn add_key(commands: &mut Pipeline, number: usize) {
    let binary = |salt: usize| [&b"\xff\0\r\n%"[..], &(number + salt).to_be_bytes()].concat();
    let key = match number {
        1 => Vec::new(),
        2 => vec![b'k'; 4_096],
        _ if number % 7 == 4 => binary(0),
        _ if number % 7 == 5 => format!("ключ \"{number}\"/*").into_bytes(),
        _ => format!("key:{number}").into_bytes(),
    };
    let members = (0..if number < 10 { LARGE } else { 1 + number % 4 }).map(|at| match at % 4 {
        _ if at == 2 => Vec::new(),
        1 => binary(at),
        3 => format!("\u{10}%41 {at}").into_bytes(),
        _ => format!("member {at} of {number}").into_bytes(),
    });
    let score = |at: usize| [0.1 * (number + at) as f64, f64::NEG_INFINITY, 1e300, -7.0, f64::INFINITY][at % 5];
    match number % 10 {
        0 => commands.cmd("SET").arg(&key).arg(number),
        1 => commands.cmd("SET").arg(&key).arg(format!("{{\"id\": {number}, \"name\": \"Zoë\"}}\n")),
        2 if number == 2 => commands.cmd("SET").arg(&key).arg(vec![0_u8; 1 << 20]),
        2 => commands.cmd("SET").arg(&key).arg(binary(1)),
        3 => commands.cmd("SET").arg(&key).arg(["", "null", "007", "1.50", "\"quoted\""][number / 10 % 5]),
        4 | 5 => commands.cmd("SET").arg(&key).arg(format!("{number:0100}")),
        6 => commands.cmd("HSET").arg(&key).arg(members.map(|name| (name.clone(), name.repeat(2))).collect::<Vec<_>>()),
        7 => commands.cmd("SADD").arg(&key).arg(members.collect::<Vec<_>>()),
        8 => commands.cmd("ZADD").arg(&key).arg((0..).map(score).zip(members).collect::<Vec<_>>()),
        _ => commands.cmd("RPUSH").arg(&key).arg("twice").arg(members.collect::<Vec<_>>()).arg("twice"),
    };
    if !number.is_multiple_of(3) {
        commands.cmd("EXPIRE").arg(&key).arg(86_400 + 60 * number);
    }
}

/// Checks that one database of `target` has exactly the keys of `sources`, with their types, values and TTLs. Returns
/// their number.
pub fn assert_same(sources: &[SocketAddr], target: SocketAddr, database: u32) -> usize {
    let open = |address| {
        let mut connection = connect(address);
        call::<()>(&mut connection, &format!("SELECT {database}"));
        connection
    };
    let (mut target, mut count) = (open(target), 0);
    for mut source in sources.iter().copied().map(open) {
        let (mut keys, mut cursor) = (BTreeSet::<Vec<u8>>::new(), 0);
        loop {
            let (next, page): (u64, Vec<Vec<u8>>) = call(&mut source, &format!("SCAN {cursor} COUNT 10000"));
            keys.extend(page);
            cursor = next;
            if cursor == 0 {
                break;
            }
        }
        count += keys.len();
        for keys in Vec::from_iter(keys).chunks(CHUNK) {
            for ((key, wanted), found) in keys.iter().zip(read(&mut source, keys)).zip(read(&mut target, keys)) {
                let key = key.escape_ascii();
                assert_eq!(found.kind, wanted.kind, "the type of {key}");
                assert!(found.entries == wanted.entries, "the value of {key} differs");
                let (found, wanted) = (found.expires_at_ms, wanted.expires_at_ms);
                assert!((found - wanted).abs() <= EXPIRY_TOLERANCE_MS, "{key} expires at {found}, not at {wanted}");
            }
        }
    }
    assert_eq!(call::<usize>(&mut target, "DBSIZE"), count);
    count
}

/// A key's type, contents and expiry, normalised so that different servers can be compared.
struct Stored {
    kind: String,
    entries: Vec<Vec<Vec<u8>>>,
    /// The Unix time of the expiry, or -1 without a TTL.
    expires_at_ms: i64,
}

fn read(server: &mut Connection, keys: &[Vec<u8>]) -> Vec<Stored> {
    let mut commands = Pipeline::new();
    for key in keys {
        commands.cmd("TYPE").arg(key);
    }
    let kinds: Vec<String> = commands.query(server).expect("the types");
    commands.clear();
    for (key, kind) in keys.iter().zip(&kinds) {
        match kind.as_str() {
            "hash" => commands.cmd("HGETALL").arg(key),
            "set" => commands.cmd("SMEMBERS").arg(key),
            "zset" => commands.cmd("ZRANGE").arg(key).arg(0).arg(-1).arg("WITHSCORES"),
            "list" => commands.cmd("LRANGE").arg(key).arg(0).arg(-1),
            _ => commands.cmd("GET").arg(key),
        };
        commands.cmd("PEXPIRETIME").arg(key);
    }
    let replies: Vec<Value> = commands.query(server).expect("the values");
    let stored = |(kind, replies): (String, &[Value])| {
        let [value, Value::Int(expires_at_ms)] = replies else { panic!("{replies:?}") };
        let parts = if let Value::Array(parts) = value { &parts[..] } else { std::slice::from_ref(value) };
        let bytes = |part: &Value| if let Value::BulkString(bytes) = part { bytes.clone() } else { Vec::new() };
        let width = if kind == "hash" || kind == "zset" { 2 } else { 1 };
        let mut entries: Vec<Vec<_>> = parts.chunks(width).map(|entry| entry.iter().map(bytes).collect()).collect();
        match kind.as_str() {
            "hash" | "set" => entries.sort(),
            // Compare scores as floats, because different servers print the same score with different digits.
            "zset" => entries.iter_mut().for_each(|entry| {
                let score: f64 = String::from_utf8_lossy(&entry[1]).parse().expect("a score");
                entry[1] = score.to_be_bytes().into();
            }),
            _ => {}
        }
        Stored { kind, entries, expires_at_ms: *expires_at_ms }
    };
    kinds.into_iter().zip(replies.chunks(2)).map(stored).collect()
}
