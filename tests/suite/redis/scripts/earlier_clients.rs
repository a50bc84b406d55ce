//! The script hashes that clients call without loading the scripts, because release `1f45d4b` had them built in.

use ringhold_harness::resp::Client;
use serde_json::json;

use super::start;
use crate::redis::login::Login;

/// Runs a transcript of commands, each followed by ` => ` and its expected reply. A trailing `…` matches any rest of
/// the reply.
async fn play(transcript: &str) {
    let (_cluster, mut client) = start().await;
    for line in transcript.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, expected) = line.split_once(" => ").expect("a command and its reply");
        let reply = client.call(command).await;
        assert!(
            expected.strip_suffix('…').map_or(reply == expected, |start| reply.starts_with(start)),
            "{line}: {reply}"
        );
    }
}

#[tokio::test]
async fn locks_are_extended_and_released_only_by_their_owners() {
    let [extend, renew, prolong, unlock, reset] = [
        "EVALSHA f335028e570b0f7f958d558097d9857b8dd9b09b 1 lock:a",
        "EVALSHA 86adac77e1e4eac7090cbbe12386ad98a2b4124c 1 lock:a",
        "EVALSHA fed16109024d968d9496e4140fe1355bac05ebff 2 lock:a lock-signal:a",
        "EVALSHA 90da91872223f85eb1376a17e3c4df21ace8c54b 2 lock:a lock-signal:a",
        "EVALSHA b121d3548d693116c3851b63befe947e49f28c7c 0",
    ];
    let release = "EVALSHA c3f8721cbb97f72bc19e972846bd7aaf91901658 1 lock:a";
    play(&format!(
        "SET lock:a me => OK
        {extend} me 1000 0 => 0
        {prolong} me 1000 => 2
        {renew} you 1000 => 0
        {renew} me 7990000 => 1
        {extend} me 1000000 0 => 1
        TTL lock:a => 89…
        {extend} me 5990000 1 => 1
        TTL lock:a => 59…
        {prolong} you 1 => 1
        {prolong} me 3990 => 0
        TTL lock:a => 39…
        {release} you => 0
        {release} me => 1
        MSET lock:a me lock:b you => OK
        {unlock} you 60000 => 1
        {unlock} me 60000 => 0
        BLPOP lock-signal:a 10 => [lock-signal:a 1]
        {reset} => 1
        EXISTS lock:a lock:b => 0"
    ))
    .await;
}

#[tokio::test]
async fn fixed_and_sliding_windows_count() {
    let hit = "EVALSHA e8ac2a60cb040b0dbb56815a1e9c6fd032ce62e7 2 w:old w:new 10 1000";
    play(&format!(
        "EVALSHA 628bd136a573a06b346879695681af12ccef300f 1 w:a 7990 2 => 2
        EVALSHA 628bd136a573a06b346879695681af12ccef300f 1 w:a 5 2 => 4
        TTL w:a => 79…
        EVALSHA 0f8a745c1b5efe281bd1299ea0d1b2994c6ae601 1 w:b 1 5990000 => 1
        TTL w:b => 59…
        {hit} 11 => nil
        {hit} 8 => 1
        {hit} 3 => nil
        EXPIRE w:new 560 => 1
        {hit} 7 => nil
        {hit} 6 => 1
        MGET w:old w:new => [8 6]
        EVALSHA e7a0a27d4101baabb124af209bb0245197a359a1 2 w:old w:new 1000 => [8 5…
        EVALSHA f2994557f1daca13bfef97c2a31ca4b174e031ca 1 w:* => 4"
    ))
    .await;
}

#[tokio::test]
async fn a_moving_window_works_on_a_new_key_and_on_one_in_its_old_form() {
    for (first, kind) in [
        ("EVALSHA 741eab638ba93ed71020bb821c45c022d0fa02c4 1 w 100.5 4 60 1 => 1", "list"),
        ("SET w 100.5 => OK", "string"),
    ] {
        let (hit, read) = (
            "EVALSHA 741eab638ba93ed71020bb821c45c022d0fa02c4 1 w",
            "EVALSHA ad795214f59fe26d6fdec07973836dd16586f5ec 1 w",
        );
        play(&format!(
            "{read} 0 4 => nil
            {first}
            {hit} 120.25 4 60 5 => nil
            {hit} 120.25 4 60 3 => 1
            {hit} 130 4 60 1 => nil
            {read} 70 4 => [100.5 4]
            {read} 110 4 => [120.25 3]
            {hit} 161 4 60 1 => 1
            {read} 0 9 => [120.25 4]
            {read} 200 4 => nil
            TYPE w => {kind}"
        ))
        .await;
    }
}

#[tokio::test]
async fn a_chord_is_claimed_once_and_a_tag_is_emptied() {
    let add = "EVALSHA b8fc152c83a7e634103ccebd49dcd3146a8f4366 6 j t s d g c";
    let hold = "EVALSHA dc87180d6bcb7f73c7275eb0fe7a70baf0a8b7c7 2 c s";
    let end = "EVALSHA 59d7aab41242d82196947ba8926cab712416da4f 5 c j t s d";
    play(&format!(
        "SET s 2 => OK
        {add} one r1 1 0 7990 0 600 me => [1 nil 2 0]
        {add} one r1 1 0 7990 0 600 me => [1 nil 2 0]
        {add} two r2 1 1 7990 0 600 me => [2 nil 2 1]
        {add} two r2 1 1 7990 0 600 you => [2 nil 2 0]
        TTL j => 79…
        {hold} you 600 => 0
        DEL c => 1
        {hold} you 600 => 1
        {end} me 600 => 0
        {end} you 600 => 1
        {add} two r2 1 1 7990 0 600 me => [-1 0 0 0]
        MSET p:a 1 p:b 2 => OK
        SADD tag a b => 2
        EVALSHA 43d401bd2bd0ad864c3ca221512cda1b6215ec23 1 tag p: => [0 []]
        EXISTS j s d tag p:a p:b => 0"
    ))
    .await;
}

#[tokio::test]
async fn the_tags_of_a_deleted_item_are_returned() {
    let (_cluster, mut client) = start().await;
    client
        .eval(r"return redis.call('MSET', 'a', '\157abcd\0efg_\0\0\4tagsvalue', 'b', 'a value without any tags')", "0")
        .await;
    let take = "EVALSHA 04907746998413a590f8f9d3fa941875bd85c6a8 1";
    assert_eq!(client.pipeline(&format!("{take} a\n{take} b\n{take} c\nEXISTS a b")).await, ["tags", "", "", "0"]);
}

#[tokio::test]
async fn python_redis_lock_works_with_a_key_that_opens_only_the_locks() {
    let (cluster, mut root) = start().await;
    let key = json!({"scopes": ["read", "write"], "key_patterns": ["lock:*"]});
    let mut holder = Client::with_new_key(&cluster, key.clone()).await;
    let mut waiter = Client::with_new_key(&cluster, key).await;
    let [prolong, unlock] =
        ["EVALSHA fed16109024d968d9496e4140fe1355bac05ebff 2", "EVALSHA 90da91872223f85eb1376a17e3c4df21ace8c54b 2"];
    root.call("RPUSH lock-signal:a secret secret").await;
    holder.call("SET lock:a me EX 100").await;
    assert_eq!(waiter.call("BLPOP lock-signal:a 0.01").await, "nil");
    waiter.send("BLPOP lock-signal:a 0").await;
    assert_eq!(holder.call(&format!("{prolong} lock:a lock-signal:a me 200")).await, "0");
    assert_eq!(holder.call(&format!("{unlock} lock:a lock-signal:a me 1000")).await, "0");
    assert_eq!(waiter.reply().await, "[lock-signal:a 1]");

    // Apart from releasing and awaiting its lock, the API key must have no access to `lock-signal:a`, the list that
    // wakes the lock's waiters.
    let any = root.load("return redis.call('DEL', KEYS[2])").await;
    for command in [
        "LPOP lock-signal:a".to_owned(),
        "BRPOP lock-signal:a 1".to_owned(),
        "BLPOP lock-signal:a lock:b 1".to_owned(),
        format!("{unlock} lock:a other me 1000"),
        format!("EVALSHA {any} 2 lock:a lock-signal:a"),
    ] {
        let reply = holder.call(&command).await;
        assert!(reply.starts_with("-NOPERM"), "{command}: {reply}");
    }
    assert!(holder.pipeline("MULTI\nBLPOP lock-signal:a 1\nEXEC").await[1].starts_with("-NOPERM"));
    assert_eq!(root.pipeline("LRANGE lock-signal:a 0 -1\nTTL lock-signal:a").await, ["[secret secret]", "-1"]);

    let key = json!({"scopes": ["read", "write"], "key_patterns": ["lock:b"]});
    let mut stranger = Client::with_new_key(&cluster, key).await;
    assert!(stranger.call("BLPOP lock-signal:a 1").await.starts_with("-NOPERM"));
}
