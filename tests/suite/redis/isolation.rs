//! Transactions under concurrency: no client sees a partial transaction, on one key or on several, through any router.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Instant,
};

use futures_util::future::{join, join_all};
use ringhold_harness::{resp::Client, wait::TIMEOUT};

use super::login::Login;
use crate::{access::guarded, shared};

/// A timestamp in 2055, in milliseconds since 1970.
const END_MS: &str = "2700000000123";

/// Connects to one of the shared cluster's routers.
async fn client(number: usize) -> Client {
    let addresses = shared::calm().redis_addresses();
    let mut client = Client::connect(addresses[number % addresses.len()]).await;
    assert_eq!(client.pipeline("SELECT 4\nSET isolation:ready 1").await, ["OK", "OK"]);
    client
}

/// Sends commands between `MULTI` and `EXEC`, and returns the reply of `EXEC`.
async fn exec(client: &mut Client, commands: &str) -> String {
    client.pipeline(&format!("MULTI\n{commands}\nEXEC")).await.pop().expect("EXEC has a reply")
}

fn numbers(reply: &str) -> Vec<i64> {
    reply.split([' ', '[', ']']).filter(|word| !word.is_empty()).map(|word| word.parse().expect(reply)).collect()
}

fn lines(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(line).collect::<Vec<_>>().join("\n")
}

#[tokio::test]
async fn a_one_time_token_is_redeemed_once() {
    let mut clients = join_all((0..6).map(client)).await;
    for round in 0..30 {
        clients[0].call(&format!("SET token:{round} secret")).await;
        let redeem = format!("GET token:{round}\nDEL token:{round}");
        let replies = join_all(clients.iter_mut().map(|client| exec(client, &redeem))).await;
        assert_eq!(replies.iter().filter(|reply| *reply == "[secret 1]").count(), 1, "{replies:?}");
        assert_eq!(replies.iter().filter(|reply| *reply == "[nil 0]").count(), 5, "{replies:?}");
    }
}

#[tokio::test]
async fn transfers_keep_their_sum_for_every_transaction() {
    const ACCOUNTS: usize = 6;
    client(0).await.pipeline(&lines(ACCOUNTS, |at| format!("SET account:{at} 100"))).await;
    let transfer = async |number: usize| {
        let mut client = client(number).await;
        for round in 0..25 {
            let (from, to) = ((number + round) % ACCOUNTS, (3 * number + 5 * round + 1) % ACCOUNTS);
            let reply = exec(&mut client, &format!("DECRBY account:{from} 7\nINCRBY account:{to} 7")).await;
            assert_eq!(numbers(&reply).len(), 2);
            let audit = match round % 2 {
                0 => lines(ACCOUNTS, |at| format!("GET account:{at}")),
                _ => format!("MGET {}", lines(ACCOUNTS, |at| format!("account:{at}")).replace('\n', " ")),
            };
            assert_eq!(numbers(&exec(&mut client, &audit).await).iter().sum::<i64>(), 100 * ACCOUNTS as i64);
        }
    };
    join_all((0..6).map(transfer)).await;
}

#[tokio::test]
async fn single_reads_never_go_back_behind_a_transaction() {
    const KEYS: usize = 8;
    let (mut writer, mut reader, is_done) = (client(0).await, client(1).await, AtomicBool::new(false));
    let step = lines(KEYS, |at| format!("INCR step:{at}"));
    exec(&mut writer, &step).await;
    let write = async {
        while !is_done.load(Relaxed) {
            assert_eq!(numbers(&exec(&mut writer, &step).await).len(), KEYS);
        }
    };
    let read = async {
        let (begin, mut newest, mut steps_seen) = (Instant::now(), 0, 0);
        let mut keys = (0..KEYS).cycle();
        while steps_seen < 150 {
            let at = keys.next().expect("a cycle has no end");
            assert!(begin.elapsed() < TIMEOUT, "the reader has seen only {steps_seen} transactions");
            let seen = numbers(&reader.call(&format!("GET step:{at}")).await)[0];
            assert!(seen >= newest, "step:{at} is {seen} after another key was {newest}");
            steps_seen += usize::from(seen > newest);
            newest = seen;
        }
        is_done.store(true, Relaxed);
    };
    join(write, read).await;
}

/// Repeats `read` while another client sends `writes` twenty times, and returns its distinct replies.
async fn replies_beside(writes: &str, read: &str) -> BTreeSet<String> {
    let (mut writer, mut reader, is_done) = (client(0).await, client(1).await, AtomicBool::new(false));
    let write = async {
        for _ in 0..20 {
            let replies = writer.pipeline(writes).await;
            assert!(replies.iter().all(|reply| !reply.starts_with('-')), "{:?}", replies.last());
        }
        is_done.store(true, Relaxed);
    };
    let read = async {
        let mut replies = BTreeSet::new();
        while !is_done.load(Relaxed) {
            replies.extend(reader.pipeline(read).await);
        }
        replies
    };
    join(write, read).await.1
}

#[tokio::test]
async fn mget_and_exists_see_all_of_an_mset_or_a_del_or_nothing() {
    let keys = lines(8, |at| format!("price:{at}")).replace('\n', " ");
    let mset = |value| format!("MSET {} {value}", keys.replace(' ', &format!(" {value} ")));
    let writes = format!("{}\n{}\nDEL {keys}", mset("a"), mset("b"));
    let whole = ["a", "b", "nil"].map(|value| format!("[{}]", [value; 8].join(" ")));
    for reply in replies_beside(&writes, &format!("MGET {keys}\nEXISTS {keys}\nTOUCH {keys}")).await {
        assert!(whole.contains(&reply) || reply == "0" || reply == "8", "{reply}");
    }
}

#[tokio::test]
async fn a_script_that_lists_keys_is_isolated_on_those_that_it_uses() {
    client(0).await.call("MSET listed:0 0 listed:1 0 listed:2 0").await;
    let script = "for _, key in ipairs(redis.call('KEYS', 'listed:*')) do redis.call('INCR', key) end";
    let script = format!("EVAL {} 0", script.replace(' ', "\t"));
    for reply in replies_beside(&script, "MGET listed:0 listed:1 listed:2").await {
        assert!(numbers(&reply).iter().all(|number| *number == numbers(&reply)[0]), "{reply}");
    }
    assert_eq!(client(0).await.call("GET listed:2").await, "20");
}

#[tokio::test]
async fn of_two_buyers_of_the_last_piece_one_writes_nothing() {
    let mut buyers = [client(0).await, client(1).await];
    for round in 0..20 {
        buyers[0].call(&format!("SET stock:{round} 1")).await;
        for (number, buyer) in buyers.iter_mut().enumerate() {
            buyer.call(&format!("WATCH stock:{round} wallet:{round}:{number}")).await;
        }
        let buy = async |(number, buyer): (usize, &mut Client)| {
            exec(buyer, &format!("SET wallet:{round}:{number} paid\nDECR stock:{round}\nSADD sold:{round} {number}"))
                .await
        };
        let mut replies = join_all(buyers.iter_mut().enumerate().map(buy)).await;
        replies.sort();
        assert_eq!(replies, ["[OK 0 1]", "nil"]);
        let after = format!("GET stock:{round}\nSCARD sold:{round}\nEXISTS wallet:{round}:0 wallet:{round}:1");
        assert_eq!(buyers[0].pipeline(&after).await, ["0", "1", "1"]);
    }
}

#[tokio::test]
async fn of_two_renames_of_one_key_one_finds_nothing() {
    let (mut one, mut other) = (client(0).await, client(1).await);
    for round in 0..20 {
        one.pipeline(&format!("HSET hits:{round} page 1\nPEXPIREAT hits:{round} {END_MS}")).await;
        let rename = |to| format!("RENAME hits:{round} taken:{round}:{to}");
        let (first, second) = join(one.call(&rename(0)), other.call(&rename(1))).await;
        let (winner, loser) = if first == "OK" { (0, second) } else { (1, first) };
        assert_eq!(loser, "-ERR no such key");
        let after = format!("EXISTS hits:{round} taken:{round}:0 taken:{round}:1\nPEXPIRETIME taken:{round}:{winner}");
        assert_eq!(one.pipeline(&after).await, ["1", END_MS]);
    }
}

#[tokio::test]
async fn rewrites_keep_the_exact_deadline() {
    let mut client = client(0).await;
    client.call(&format!("SET exact 1 PXAT {END_MS}")).await;
    client.pipeline(&"INCRBYFLOAT exact 1\nAPPEND exact 0\nSET exact 1 KEEPTTL\nSETRANGE exact 0 2\n".repeat(25)).await;
    exec(&mut client, "INCR exact\nSET exact:other 1").await;
    assert_eq!(client.pipeline(&format!("PEXPIRETIME exact\nPEXPIREAT exact {END_MS} GT")).await, [END_MS, "0"]);
}

#[tokio::test]
async fn commands_of_a_transaction_see_each_other_across_keys_and_databases() {
    let mut client = client(0).await;
    let commands = "SADD chain:a x\nSUNIONSTORE chain:b chain:a\nSADD chain:b y\nRENAME chain:b chain:c\nPING\nINCR chain:c\n\
                    COPY chain:c chain:d DB 12\nSELECT 12\nSCARD chain:d\nDEL chain:d chain:c\nSELECT 4";
    let wrong_type = "-WRONGTYPE Operation against a key holding the wrong kind of value";
    assert_eq!(exec(&mut client, commands).await, format!("[1 1 1 OK PONG {wrong_type} 1 OK 2 1 OK]"));
    assert_eq!(client.pipeline("SMEMBERS chain:c\nEXISTS chain:b").await, ["[x y]", "0"]);
}

#[tokio::test]
async fn a_transaction_of_more_than_a_thousand_keys_is_isolated() {
    let mut client = client(0).await;
    let commands = lines(1_200, |at| format!("INCRBY wide:{at} {at}\nSADD wide:index {at}"));
    let expected: Vec<i64> = (0..1_200).flat_map(|at| [at, 1]).collect();
    let (mut reader, is_done) = (self::client(1).await, AtomicBool::new(false));
    let read = async {
        while !is_done.load(Relaxed) {
            let found = reader.call("EXISTS wide:1 wide:600 wide:1199 wide:index").await;
            assert!(found == "0" || found == "4", "{found}");
        }
    };
    let write = async {
        assert_eq!(numbers(&exec(&mut client, &commands).await), expected);
        is_done.store(true, Relaxed);
    };
    join(write, read).await;
    assert_eq!(client.pipeline("GET wide:1199\nSCARD wide:index").await, ["1199", "1200"]);
}

/// A primary does not run a command whose reply would exceed 4 MiB, so the router runs it instead. Later commands in
/// the pipeline must still wait for it.
#[tokio::test]
async fn a_command_that_is_too_large_for_its_owner_keeps_its_place_and_is_atomic() {
    let mut client = client(0).await;
    let fill = lines(6, |at| format!("HSET large {at} {}", "v".repeat(800_000)));
    client.pipeline(&fill).await;
    let replies = client.pipeline("HVALS large\nHDEL large 0\nHLEN large").await;
    assert_eq!((replies[0].len(), &replies[1..]), (6 * 800_001 + 1, &["1", "5"].map(String::from)[..]));
    client.pipeline(&fill).await;
    let reply = exec(&mut client, "HSET large last v\nHVALS large\nDEL large").await;
    assert!(reply.starts_with("[1 [vvv") && reply.ends_with("vv v] 1]"), "{}", &reply[..20]);
    assert_eq!(client.call("EXISTS large").await, "0");
}

#[tokio::test]
async fn the_first_commands_in_a_namespace_keep_their_order() {
    let cluster = guarded().await;
    let mut client = Client::admin(&cluster).await;
    let replies = client
        .pipeline(&format!(
            "SELECT 3\nZADD first 1 a\nPEXPIREAT first {END_MS}\nPEXPIRETIME first\nSELECT 5\nRPUSH first x\nDEL first"
        ))
        .await;
    assert_eq!(replies, ["OK", "1", "1", END_MS, "OK", "1", "1"]);
    assert_eq!(exec(&mut client, "SELECT 3\nZCARD first\nSELECT 6\nEXISTS first other").await, "[OK 1 OK 0]");
}
