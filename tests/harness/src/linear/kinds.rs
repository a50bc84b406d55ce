//! The places where Redis clients keep an optional integer: a member of a structure, a lock or a counter. Each kind
//! maps the checker's operations to its own commands, so that one checker covers them all.

use rand::RngExt;

use super::judge::{Input, Output};

/// The TTL of locks in milliseconds and, below, of counters in seconds. Both are longer than any test.
const MILLIS: u32 = 3_600_000;
const SECONDS: u32 = 3_600;
/// The scripts that frameworks commonly use to release a lock and, below, to count within a time window.
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
const COUNT: &str =
    "local sum = redis.call('incr', KEYS[1]) if sum == 1 then redis.call('expire', KEYS[1], ARGV[1]) end return sum";

/// The way in which a [`Place`] stores its integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A field of a hash.
    Field,
    /// The score of a member of a sorted set.
    Score,
    /// A member of a set, which reads as 1 if it is present.
    Member,
    /// A lock, which holds its owner's client number until a script releases it.
    Lock,
    /// A counter that a script increments.
    Counter,
}

/// A key, or a member of a structure, that is checked as one register.
#[derive(Clone, Debug)]
pub struct Place {
    /// How the integer is stored.
    pub kind: Kind,
    /// The Redis key.
    pub key: String,
    /// The member's name, or empty for locks and counters. Several places can share one structure.
    pub member: &'static str,
}

/// The outcome of an operation, as far as its client can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation completed with this result.
    Known(Output),
    /// The operation certainly had no effect.
    NotApplied,
    /// The operation may or may not have taken effect.
    Unknown,
}

impl Place {
    /// Returns the values that the Redis clients work on: two hash fields, two sorted set members, a set member, a lock
    /// and a counter.
    pub fn all(prefix: &str) -> Vec<Self> {
        let of = |(kind, key, member)| Self { kind, key: format!("{prefix}{key}"), member };
        let all = [
            (Kind::Field, "hash", "a"),
            (Kind::Field, "hash", "b"),
            (Kind::Score, "sorted", "a"),
            (Kind::Score, "sorted", "b"),
            (Kind::Member, "set", "a"),
            (Kind::Lock, "lock", ""),
            (Kind::Counter, "counter", ""),
        ];
        all.map(of).into()
    }

    /// Picks a random operation for `client`. `number` is a unique value to write.
    pub fn draw(&self, random: &mut impl RngExt, (client, number): (i64, i64)) -> Input {
        use Input::{Delete, DeleteIf, Get, Increment, Set, SetIfAbsent};
        let inputs: &[Input] = match self.kind {
            Kind::Field | Kind::Score => {
                &[Get, Get, Set(number), SetIfAbsent(number), Delete, Increment, Increment, Increment]
            }
            Kind::Member => &[Get, SetIfAbsent(1), Delete],
            // `client ^ 1` is a neighbouring client's number, so that a lock is sometimes released on behalf of another
            // owner.
            Kind::Lock => &[Get, SetIfAbsent(client), SetIfAbsent(client), DeleteIf(client), DeleteIf(client ^ 1)],
            Kind::Counter => &[Get, Increment, Increment, Increment, Delete],
        };
        inputs[random.random_range(0..inputs.len())]
    }

    /// Returns the inline Redis command that performs `input` on this place.
    pub fn command(&self, input: Input) -> String {
        let Self { kind, key, member } = self;
        match (kind, input) {
            (Kind::Field, Input::Get) => format!("HGET {key} {member}"),
            (Kind::Field, Input::Set(number)) => format!("HSET {key} {member} {number}"),
            (Kind::Field, Input::SetIfAbsent(number)) => format!("HSETNX {key} {member} {number}"),
            (Kind::Field, Input::Delete) => format!("HDEL {key} {member}"),
            (Kind::Field, Input::Increment) => format!("HINCRBY {key} {member} 1"),
            (Kind::Score, Input::Get) => format!("ZSCORE {key} {member}"),
            (Kind::Score, Input::Set(number)) => format!("ZADD {key} {number} {member}"),
            (Kind::Score, Input::SetIfAbsent(number)) => format!("ZADD {key} NX {number} {member}"),
            (Kind::Score, Input::Delete) => format!("ZREM {key} {member}"),
            (Kind::Score, Input::Increment) => format!("ZINCRBY {key} 1 {member}"),
            (Kind::Member, Input::Get) => format!("SISMEMBER {key} {member}"),
            (Kind::Member, Input::SetIfAbsent(_)) => format!("SADD {key} {member}"),
            (Kind::Member, Input::Delete) => format!("SREM {key} {member}"),
            (_, Input::Get) => format!("GET {key}"),
            (_, Input::Set(number)) => format!("SET {key} {number}"),
            (_, Input::SetIfAbsent(number)) => format!("SET {key} {number} NX PX {MILLIS}"),
            (_, Input::Delete) => format!("DEL {key}"),
            (_, Input::DeleteIf(number)) => format!("EVAL \"{RELEASE}\" 1 {key} {number}"),
            (_, Input::Increment) => format!("EVAL \"{COUNT}\" 1 {key} {SECONDS}"),
            (_, Input::Claim | Input::Load { .. }) => unreachable!("these are not drawn"),
        }
    }

    /// Interprets the Redis reply to `input`.
    pub fn outcome(&self, input: Input, reply: &str) -> Outcome {
        let last = reply.trim_end().rsplit("\r\n").next().unwrap_or_default();
        // The number is parsed as a float, because a score of 500000000 is formatted as 5e+8.
        let number = last.trim_start_matches(':').parse::<f64>().ok().map(|number| number as i64);
        let is_done = last == "+OK" || number == Some(1);
        let output = match input {
            _ if reply.starts_with("-LOADING") => return Outcome::NotApplied,
            _ if reply.is_empty() || reply.starts_with('-') => None,
            // `SISMEMBER` returns 0 for a missing member, which counts as a miss.
            Input::Get => Some(Output::Value(number.filter(|_| self.kind != Kind::Member || is_done))),
            Input::Set(_) => Some(Output::Stored),
            Input::SetIfAbsent(_) | Input::Delete | Input::DeleteIf(_) => Some(Output::Changed(is_done)),
            _ => number.map(Output::Sum),
        };
        output.map_or(Outcome::Unknown, Outcome::Known)
    }
}
