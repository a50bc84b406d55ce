//! A tenant's Redis commands, and what their replies say about its keys.

use std::time::UNIX_EPOCH;

use rand::{RngExt, seq::IndexedRandom};
use ringhold_harness::{
    oracle::items::{Change, Edit, Fact, Ttl, Written},
    resp::Value,
};

use super::{
    book::{Outcome, Sent},
    tenant::{Tenant, is_counter, is_hash},
};

type Words = Vec<Vec<u8>>;
/// Interprets a reply that is not an error.
type Read = fn(&Value) -> Outcome;

/// A command on one key.
struct Command {
    words: Words,
    change: Change,
    read: Read,
}

impl Tenant {
    pub async fn act_over_redis(&mut self, key: &str, other: &str) {
        match self.random.random_range(0..22) {
            0..12 => self.pipeline(&[key]).await,
            12..14 => self.pipeline(&[key, other]).await,
            14..16 => self.transaction([key, other]).await,
            16..19 if is_hash(key) => self.pipeline(&[key, key]).await,
            16 => self.set_both([key, other]).await,
            17 => self.get_both([key, other]).await,
            18 => self.load(key).await,
            _ => self.copy(key, other).await,
        }
    }

    async fn pipeline(&mut self, keys: &[&str]) {
        let commands: Vec<_> = keys.iter().map(|key| self.new_command(key)).collect();
        let (sent, replies) = self.call(commands.iter().map(|command| command.words.clone()).collect()).await;
        for ((key, command), reply) in keys.iter().zip(commands).zip(&replies) {
            self.book.record(key, &sent, &reply.text(), command.change, outcome(reply, command.read));
        }
    }

    async fn transaction(&mut self, keys: [&str; 2]) {
        let commands = keys.map(|key| self.new_command(key));
        let mut all = vec![words("MULTI"), commands[0].words.clone(), commands[1].words.clone(), words("EXEC")];
        if self.random.random() {
            all.insert(0, words(&format!("WATCH {}", keys[0])));
        }
        let (sent, mut replies) = self.call(all).await;
        let whole = replies.pop().unwrap();
        for (at, command) in commands.into_iter().enumerate() {
            let outcome = match whole.elements().get(at) {
                Some(reply) => outcome(reply, command.read),
                // An expiry or a fault can trigger the watch.
                None => partial_outcome(&whole, |_| Outcome::Declined(Vec::new())),
            };
            self.book.record(keys[at], &sent, &whole.text(), command.change, outcome);
        }
    }

    async fn set_both(&mut self, keys: [&str; 2]) {
        let (name, read) = *[("MSETNX", only_if_absent as Read), ("MSET", done)].choose(&mut self.random).unwrap();
        let values = keys.map(|key| self.new_text(key));
        let command = format!("{name} {} {} {} {}", keys[0], values[0], keys[1], values[1]);
        let (sent, replies) = self.call(vec![words(&command)]).await;
        for (key, value) in keys.into_iter().zip(values) {
            let item = Written { value: value.into(), ttl: Ttl::Seconds(0), tag: None, strategy: self.strategy };
            self.book.record(key, &sent, &replies[0].text(), Change::Set(item), partial_outcome(&replies[0], read));
        }
    }

    async fn get_both(&mut self, keys: [&str; 2]) {
        let (sent, replies) = self.call(vec![words(&format!("MGET {}", keys.join(" ")))]).await;
        for (at, key) in keys.into_iter().enumerate() {
            let reply = replies[0].elements().get(at).unwrap_or(&replies[0]);
            self.book.record(key, &sent, &reply.text(), Change::Nothing, outcome(reply, old_value));
        }
    }

    /// Fills a missing key under a lease.
    async fn load(&mut self, key: &str) {
        let value = self.new_text(key);
        let (sent, replies) = self.call(vec![words(&format!("RINGHOLD.GET {key} LEASE 1"))]).await;
        let read: Read = |reply| old_value(&reply.elements()[0]);
        self.book.record(key, &sent, &replies[0].text(), Change::Nothing, outcome(&replies[0], read));
        let [_, token @ Value::Bulk(_)] = replies[0].elements() else { return };
        let (sent, replies) =
            self.call(vec![words(&format!("RINGHOLD.SET {key} {value} TOKEN {}", token.text()))]).await;
        let item = Written { value: value.into(), ttl: Ttl::Seconds(0), tag: None, strategy: self.strategy };
        self.book.record(key, &sent, &replies[0].text(), Change::Set(item), outcome(&replies[0], only_if_absent));
    }

    async fn copy(&mut self, from: &str, to: &str) {
        let commands: [(_, _, Read, Read); 4] = [
            (format!("RENAME {from} {to}"), Change::Delete, if_present, perhaps),
            (format!("RENAMENX {from} {to}"), Change::Delete, only_if_present, only_if_absent),
            (format!("COPY {from} {to} REPLACE"), Change::Nothing, if_present, perhaps),
            (format!("COPY {from} {to}"), Change::Nothing, only_if_present, only_if_absent),
        ];
        let (command, at_source, read_source, read_target) = commands.choose(&mut self.random).unwrap().clone();
        let Some(items) = self.book.items(from) else { return };
        let (sent, replies) = self.call(vec![words(&command)]).await;
        let reply = if replies[0].is_error_with("no such key") { &Value::Integer(0) } else { &replies[0] };
        self.book.record(from, &sent, &reply.text(), at_source, partial_outcome(reply, read_source));
        let at_target = Change::Copy(items, self.strategy);
        self.book.record(to, &sent, &reply.text(), at_target, partial_outcome(reply, read_target));
    }

    async fn call(&mut self, commands: Vec<Words>) -> (Sent, Vec<Value>) {
        let texts: Vec<_> = commands.iter().map(|words| words.join(&b' ').escape_ascii().to_string()).collect();
        let sent = Sent { begin: self.book.now(), text: texts.join("; ") };
        (sent, self.redis.exact_pipeline(&commands).await)
    }

    fn new_command(&mut self, key: &str) -> Command {
        let (mut value, ttl) = (self.new_text(key).into_bytes(), self.new_ttl());
        if !is_counter(key) && !is_hash(key) && self.random.random_bool(0.2) {
            value.push(0xff);
        }
        let item = Written { value: value.clone(), ttl: Ttl::Seconds(ttl), tag: None, strategy: self.strategy };
        let (template, change, read) = if is_hash(key) {
            hash_commands(&item).choose(&mut self.random).unwrap().clone()
        } else if self.random.random_bool(0.3) {
            let (template, edit, read) = edits(key, &value).choose(&mut self.random).unwrap().clone();
            (template, Change::Edit(edit, self.strategy), read)
        } else {
            commands(&item).choose(&mut self.random).unwrap().clone()
        };
        let fill = |word: &str| match word {
            "key" => key.into(),
            "value" => value.clone(),
            "ttl" => ttl.to_string().into(),
            "ttl_ms" => (1_000 * ttl).to_string().into(),
            "deadline" => (UNIX_EPOCH.elapsed().unwrap().as_secs() + ttl).to_string().into(),
            word => word.into(),
        };
        let mut words: Words = template.split(' ').map(fill).collect();
        if self.random.random_bool(0.1) {
            let script = "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))";
            words.swap(0, 1);
            words.splice(..0, ["EVAL", script, "1"].map(Vec::from));
        }
        Command { words, change, read }
    }
}

/// Returns the commands that work on any value.
fn commands(item: &Written) -> Vec<(&'static str, Change, Read)> {
    let (set, forever) = (|ttl| Change::Set(Written { ttl, ..item.clone() }), Ttl::Seconds(0));
    vec![
        ("GET key", Change::Nothing, old_value),
        ("GETRANGE key 0 -1", Change::Nothing, |reply| Outcome::Yielded(Fact::Length(reply.bytes().len()))),
        ("STRLEN key", Change::Nothing, new_length),
        ("EXISTS key", Change::Nothing, existed),
        ("TOUCH key", Change::Nothing, existed),
        ("BITCOUNT key", Change::Nothing, |reply| Outcome::Yielded(Fact::Exists(*reply != Value::Integer(0)))),
        ("TYPE key", Change::Nothing, |reply| Outcome::Yielded(Fact::Exists(reply.text() == "string"))),
        ("TTL key", Change::Nothing, remaining_ttl),
        ("SET key value", set(forever), done),
        ("SET key value EX ttl", set(item.ttl), done),
        ("SET key value KEEPTTL", set(Ttl::Keep), done),
        ("SET key value KEEPTTL GET", set(Ttl::Keep), old_value),
        ("SET key value NX EX ttl", set(item.ttl), if_absent),
        ("SET key value XX", set(forever), if_present),
        ("SET key value IFNE value", set(forever), done),
        ("SETEX key ttl value", set(item.ttl), done),
        ("SETNX key value", set(forever), if_absent),
        ("PSETEX key ttl_ms value", set(item.ttl), done),
        ("GETSET key value", set(forever), old_value),
        ("EXPIRE key ttl", Change::Expire(item.ttl, item.strategy), existed),
        ("PEXPIRE key ttl_ms", Change::Expire(item.ttl, item.strategy), existed),
        ("GETEX key EX ttl", Change::Expire(item.ttl, item.strategy), old_value),
        ("GETEX key PERSIST", Change::Expire(forever, item.strategy), old_value),
        ("PERSIST key", Change::Expire(forever, item.strategy), done),
        ("EXPIREAT key deadline", Change::Expire(item.ttl, item.strategy), existed),
        ("UNLINK key", Change::Delete, existed),
        ("DELEX key IFNE value", Change::Delete, if_present),
        ("DEL key", Change::Delete, existed),
        ("GETDEL key", Change::Delete, old_value),
        ("EXPIRE key 0", Change::Delete, if_present),
        ("SET key value EXAT 1", Change::Delete, done),
    ]
}

/// Returns the commands for a hash with one field.
fn hash_commands(item: &Written) -> Vec<(&'static str, Change, Read)> {
    let put = Change::Edit(Edit::Replace(item.value.clone()), item.strategy);
    let was_new: Read = |reply| Outcome::Applied(vec![Fact::Exists(!is_yes(reply))]);
    vec![
        ("HSET key f value", put.clone(), was_new),
        ("HMSET key f value", put.clone(), done),
        ("HSETNX key f value", put, if_absent),
        ("HGET key f", Change::Nothing, old_value),
        ("HSTRLEN key f", Change::Nothing, new_length),
        ("HLEN key", Change::Nothing, existed),
        ("TTL key", Change::Nothing, remaining_ttl),
        ("EXPIRE key ttl", Change::Expire(item.ttl, item.strategy), existed),
        ("HDEL key f", Change::Delete, existed),
    ]
}

/// Returns the commands that edit the kind of value that `key` holds.
fn edits(key: &str, value: &[u8]) -> Vec<(&'static str, Edit, Read)> {
    if is_counter(key) {
        return vec![
            ("INCR key", Edit::Add(1), new_value),
            ("DECRBY key 70", Edit::Add(-70), new_value),
            ("INCRBYFLOAT key 500", Edit::Add(500), new_value),
        ];
    }
    vec![
        ("APPEND key value", Edit::Append(value.into()), new_length),
        ("SETRANGE key 0 value", Edit::Overwrite(value.into()), new_length),
        ("SETBIT key 0 1", Edit::SetFirstBit, done),
        ("BITFIELD key SET u8 0 66", Edit::Overwrite(vec![66]), done),
    ]
}

fn words(command: &str) -> Words {
    command.split(' ').map(Vec::from).collect()
}

fn outcome(reply: &Value, read: Read) -> Outcome {
    let says = |parts: &[&str]| parts.iter().any(|part| reply.is_error_with(part));
    match reply {
        _ if says(&["unknown whether", "its reply was lost"]) => Outcome::Unknown,
        _ if says(&["LOADING", "is not available"]) => Outcome::NotApplied,
        _ if says(&["OOM", "quota"]) => Outcome::OverQuota,
        Value::Error(_) | Value::Closed => Outcome::Unexpected,
        _ => read(reply),
    }
}

/// Like [`outcome`], for a command that is atomic only for each of its keys. A quota or an unavailable node may refuse
/// just some of them.
fn partial_outcome(reply: &Value, read: Read) -> Outcome {
    if reply.is_error_with("other keys of this command may have been changed") && reply.is_error_with("try again") {
        return Outcome::Unknown;
    }
    match outcome(reply, read) {
        Outcome::OverQuota => Outcome::Unknown,
        outcome => outcome,
    }
}

fn is_yes(reply: &Value) -> bool {
    matches!(reply, Value::Status(_) | Value::Integer(1))
}

fn done(_: &Value) -> Outcome {
    Outcome::DONE
}

fn existed(reply: &Value) -> Outcome {
    Outcome::Applied(vec![Fact::Exists(is_yes(reply))])
}

fn if_absent(reply: &Value) -> Outcome {
    Outcome::conditional(false, is_yes(reply))
}

fn if_present(reply: &Value) -> Outcome {
    Outcome::conditional(true, is_yes(reply))
}

/// Reads the reply to a command whose condition concerns something other than this key.
fn perhaps(reply: &Value) -> Outcome {
    if is_yes(reply) { Outcome::DONE } else { Outcome::Declined(Vec::new()) }
}

fn only_if_absent(reply: &Value) -> Outcome {
    if is_yes(reply) { if_absent(reply) } else { perhaps(reply) }
}

fn only_if_present(reply: &Value) -> Outcome {
    if is_yes(reply) { if_present(reply) } else { perhaps(reply) }
}

fn old_value(reply: &Value) -> Outcome {
    Outcome::Applied(vec![if let Value::Bulk(value) = reply {
        Fact::Value(value.clone())
    } else {
        Fact::Exists(false)
    }])
}

fn new_value(reply: &Value) -> Outcome {
    Outcome::Yielded(Fact::Value(reply.text().into()))
}

fn new_length(reply: &Value) -> Outcome {
    reply.text().parse().map_or(Outcome::Unexpected, |length| Outcome::Yielded(Fact::Length(length)))
}

fn remaining_ttl(reply: &Value) -> Outcome {
    match reply {
        Value::Integer(-2) => Outcome::Yielded(Fact::Exists(false)),
        Value::Integer(seconds) => Outcome::Yielded(Fact::Ttl((*seconds).try_into().ok())),
        _ => Outcome::Unexpected,
    }
}

#[test]
fn a_partly_applied_command_is_in_doubt_only_after_a_transient_failure() {
    let outcome = |why: &str| {
        let text = format!("ERR other keys of this command may have been changed; one key failed: {why}");
        partial_outcome(&Value::Error(text.into()), done)
    };
    assert!(matches!(
        outcome("the node that owns the key is overloaded; nothing was changed, try again"),
        Outcome::Unknown
    ));
    assert!(matches!(outcome("syntax error"), Outcome::Unexpected));
}
