//! Data commands whose keys belong to several nodes.

use std::collections::BTreeSet;

use ::redis::{RedisError, Value, aio::MultiplexedConnection, cmd};
use serde_json::json;

use super::connection;
use crate::shared;

/// The commands to run in order, each with its expected reply. Arguments are separated by spaces or by `|`.
const TABLE: &[(&str, &str)] = &[
    ("MSET v:1 one v:2 2 v:3 3.5 v:4 four", "OK"),
    ("MGET v:1 nobody v:3", "[one nil 3.5]"),
    ("APPEND v:1 s", "4"),
    ("GETRANGE v:1 0 2", "one"),
    ("INCRBY v:2 40", "42"),
    ("INCRBYFLOAT v:3 0.1", "3.6"),
    ("GETDEL v:4", "four"),
    ("MSETNX v:5 5 v:1 x", "0"),
    ("EXISTS v:1 v:2 v:4 v:5", "2"),
    ("SETBIT bits 7 1", "0"),
    ("BITFIELD bits GET u8 0 INCRBY u8 0 4", "[1 5]"),
    ("EXPIREAT v:1 2700000000", "1"),
    ("RENAME v:1 v:6", "OK"),
    ("EXPIRETIME v:6", "2700000000"),
    ("COPY v:6 v:7", "1"),
    ("PERSIST v:7", "1"),
    ("PEXPIREAT v:7 1900000000123", "1"),
    ("PEXPIRETIME v:7", "1900000000123"),
    ("DEL v:6 v:7 nobody", "2"),
    ("HSET hash a 1 b 2", "2"),
    ("HINCRBY hash a 5", "6"),
    ("HMGET hash a x b", "[6 nil 2]"),
    ("HDEL hash a x", "1"),
    ("GET hash", "WRONGTYPE"),
    ("HSET order n1 1 n2 2 n3 3 n4 4", "4"),
    ("HKEYS order", "[n1 n2 n3 n4]"),
    ("SADD s:1 a b c", "3"),
    ("SADD s:2 b c d", "3"),
    ("SADD s:3 c", "1"),
    ("SINTER s:1 s:2 s:3", "[c]"),
    ("SUNIONSTORE s:4 s:1 s:2 s:3", "4"),
    ("SMOVE s:1 s:2 a", "1"),
    ("SDIFF s:4 s:2", "[]"),
    ("SCARD s:1", "2"),
    ("ZADD z:1 1 a 2 b 3 c", "3"),
    ("ZADD z:2 9.5 b", "1"),
    ("ZINTERSTORE z:3 2 z:1 z:2", "1"),
    ("ZSCORE z:3 b", "11.5"),
    ("ZRANGE z:1 0 -1 REV", "[c b a]"),
    ("ZREMRANGEBYSCORE z:1 -inf (2", "1"),
    ("ZPOPMAX z:1", "[c 3]"),
    (
        "EVAL|if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end|1|v:2|42",
        "1",
    ),
    ("EVAL|return redis.call('get', KEYS[1])|1|v:3", "3.6"),
    ("TYPE z:1", "zset"),
];

async fn told(redis: &mut MultiplexedConnection, command: &str) -> String {
    let mut words = command.split(if command.contains('|') { '|' } else { ' ' });
    let mut asked = cmd(words.next().expect("a name"));
    words.for_each(|word| _ = asked.arg(word));
    let said: Result<Value, RedisError> = asked.query_async(redis).await;
    said.map_or_else(|refused| refused.code().unwrap_or_default().to_owned(), |value| text(&value))
}

fn text(value: &Value) -> String {
    match value {
        Value::Nil => "nil".into(),
        Value::Int(number) => number.to_string(),
        Value::Okay => "OK".into(),
        Value::SimpleString(text) => text.clone(),
        Value::BulkString(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::Array(all) => format!("[{}]", all.iter().map(text).collect::<Vec<_>>().join(" ")),
        other => format!("{other:?}"),
    }
}

#[tokio::test]
async fn commands_on_keys_of_several_nodes_answer_as_one_redis_would() {
    let mut redis = connection(5).await;
    for (command, expected) in TABLE {
        assert_eq!(told(&mut redis, command).await, *expected, "{command}");
    }
    let api = shared::calm().api().in_namespace("db5");
    for (key, value) in [("hash", json!({"b": "2"})), ("s:3", json!(["c"])), ("z:2", json!({"b": 9.5}))] {
        assert_eq!(api.value(key).await, Some(value), "{key} over REST");
    }
    api.set("v:2", json!("of REST")).await;
    assert_eq!(told(&mut redis, "MGET v:2 v:3").await, "[of REST 3.6]");
}

#[tokio::test]
async fn a_scan_walks_through_all_nodes() {
    let mut redis = connection(6).await;
    let names: BTreeSet<String> = (0..500).map(|n| format!("scanned:{n}")).collect();
    for name in names.iter().map(String::as_str).chain(["other:1", "other:2"]) {
        cmd("SET").arg(name).arg(1).exec_async(&mut redis).await.unwrap();
    }
    let (mut cursor, mut found, mut pages) = (0, BTreeSet::new(), 0);
    loop {
        let scan = cmd("SCAN").arg(cursor).arg("MATCH").arg("scanned:*").arg("COUNT").arg(50).clone();
        let (next, page): (u64, Vec<String>) = scan.query_async(&mut redis).await.unwrap();
        found.extend(page);
        (cursor, pages) = (next, pages + 1);
        assert!(cursor < 1 << 53, "{cursor} is more than a JavaScript number holds");
        if cursor == 0 {
            break;
        }
    }
    assert!(found == names && pages > 5, "{} names on {pages} pages", found.len());
    let keys: Vec<String> = cmd("KEYS").arg("other:?").query_async(&mut redis).await.unwrap();
    assert_eq!(keys.iter().map(String::as_str).collect::<BTreeSet<_>>(), BTreeSet::from(["other:1", "other:2"]));
}
