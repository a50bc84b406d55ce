//! The rules by which two replies count as equal although their bytes differ. They apply where Redis promises no order,
//! chooses at random, reads its clock or describes itself. Everything else must be equal byte for byte, or be listed in
//! `differences.rs`.

use std::{mem::discriminant, time::Duration};

use ringhold_harness::resp::Value;

use super::{
    comparable::DEADLINES_MS,
    play::{Exchange, is_lexicographic},
};

/// Commands whose replies contain scores.
const WITH_SCORES: &str = "ZADD ZINCRBY ZSCORE ZMSCORE ZRANGE ZREVRANGE ZRANGEBYSCORE ZREVRANGEBYSCORE ZPOPMIN ZPOPMAX ZMPOP \
    BZPOPMIN BZPOPMAX BZMPOP ZINTER ZUNION ZDIFF ZSCAN";
/// Commands whose replies describe the server, the connection or the current time.
const SELF_DESCRIBING: &str =
    "TIME INFO WAIT CLIENT|ID CLIENT|INFO CLIENT|LIST COMMAND|COUNT MEMORY|USAGE OBJECT|IDLETIME";

/// Returns whether the replies of the last exchange are equivalent. The earlier exchanges have already been accepted.
pub fn are_equivalent(exchanges: &[Exchange], slack: Duration) -> bool {
    let (Exchange { command, redis, cluster }, earlier) = exchanges.split_last().expect("an exchange");
    if matches!(redis, Value::Error(_) | Value::Status(_) | Value::Other(_)) {
        return redis == cluster;
    }
    match (&command.name()[..], earlier) {
        ("SPOP" | "SRANDMEMBER" | "HRANDFIELD" | "ZRANDMEMBER" | "RANDOMKEY", [.., listing]) => {
            is_valid_choice(&exchanges[earlier.len()], &listing.cluster)
        }
        ("SMEMBERS", [.., before, pop]) if pop.command.is("SPOP") && pop.command.0.get(1) == command.0.get(1) => {
            let popped = pop.cluster.leaves();
            let rest = before.cluster.elements().iter().filter(|member| !popped.contains(member));
            is_shaped_alike(redis, cluster)
                && sorted(&rest.cloned().collect::<Vec<_>>(), 1) == sorted(cluster.elements(), 1)
        }
        ("KEYS" | "HKEYS" | "HVALS" | "SMEMBERS" | "SINTER" | "SUNION" | "SDIFF", _) => {
            is_permutation(redis, cluster, 1)
        }
        ("PUBSUB", _) if command.is("PUBSUB|CHANNELS") => is_permutation(redis, cluster, 1),
        ("HGETALL" | "CONFIG", _) => is_permutation(redis, cluster, 2),
        ("SCAN" | "SSCAN" | "HSCAN" | "ZSCAN", _) => is_equivalent_page(&exchanges[earlier.len()]),
        ("TTL" | "EXPIRETIME", _) => is_same_time(&exchanges[earlier.len()], 1_000, slack),
        ("PTTL" | "PEXPIRETIME", _) => is_same_time(&exchanges[earlier.len()], 1, slack),
        // Skip the second and fourth values, which are the server's version and the connection's id.
        ("HELLO", _) => {
            let fields = redis.elements().iter().zip(cluster.elements()).enumerate();
            is_shaped_alike(redis, cluster)
                && fields.into_iter().all(|(index, (a, b))| a == b || index == 3 || index == 7)
        }
        _ if command.is(SELF_DESCRIBING) => is_shaped_alike(redis, cluster),
        _ if command.is(WITH_SCORES) => {
            let mut leaves = redis.leaves().into_iter().zip(cluster.leaves());
            is_shaped_alike(redis, cluster) && leaves.all(|(redis, cluster)| is_same_score(redis, cluster))
        }
        _ => redis == cluster,
    }
}

/// Returns whether the last exchange selects a lexicographic range among members with different scores, for which Redis
/// leaves the result unspecified.
pub fn is_unspecified(exchanges: &[Exchange]) -> bool {
    let [.., listing, Exchange { command, redis, cluster }] = exchanges else { return false };
    let scores: Vec<&Value> = listing.redis.leaves().into_iter().skip(1).step_by(2).collect();
    let has_succeeded = |reply: &Value| matches!(reply, Value::Integer(_) | Value::Aggregate(..));
    is_lexicographic(command)
        && has_succeeded(redis)
        && has_succeeded(cluster)
        && scores.iter().any(|score| *score != scores[0])
}

/// Returns whether both replies have the same types and the same numbers of elements throughout.
pub fn is_shaped_alike(redis: &Value, cluster: &Value) -> bool {
    match (redis, cluster) {
        (Value::Aggregate(kind, redis), Value::Aggregate(own_kind, cluster)) => {
            (kind, redis.len()) == (own_kind, cluster.len())
                && redis.iter().zip(cluster).all(|(a, b)| is_shaped_alike(a, b))
        }
        (Value::Other(_) | Value::Error(_), _) => redis == cluster,
        _ => discriminant(redis) == discriminant(cluster),
    }
}

/// Sorts groups of `width` values.
fn sorted(values: &[Value], width: usize) -> Vec<&[Value]> {
    let mut groups: Vec<_> = values.chunks(width).collect();
    groups.sort();
    groups
}

fn is_permutation(redis: &Value, cluster: &Value, width: usize) -> bool {
    is_shaped_alike(redis, cluster) && sorted(redis.elements(), width) == sorted(cluster.elements(), width)
}

/// Compares two scores as numbers, because Redis 7.0 prints 17 digits and later versions print as few as possible. The
/// recorded cases check the digits.
fn is_same_score(redis: &Value, cluster: &Value) -> bool {
    let bits = |value: &Value| String::from_utf8_lossy(value.bytes()).parse().ok().map(f64::to_bits);
    redis == cluster || (bits(redis).is_some() && bits(redis) == bits(cluster))
}

/// Returns whether the cluster chose as many members as Redis did, all from the listing, and none twice unless the
/// count is negative.
fn is_valid_choice(Exchange { command, redis, cluster }: &Exchange, listing: &Value) -> bool {
    let listed_width = if command.is("HRANDFIELD ZRANDMEMBER") { 2 } else { 1 };
    let width = if command.0.len() > 3 { 2 } else { 1 };
    let (listed, chosen) = (listing.leaves(), cluster.leaves());
    let is_listed = |choice: &[&Value]| listed.chunks(listed_width).any(|member| member.starts_with(choice));
    let mut distinct: Vec<_> = chosen.chunks(width).collect();
    distinct.sort();
    distinct.dedup();
    let may_repeat = command.integer(2).is_some_and(|count| count < 0);
    is_shaped_alike(redis, cluster)
        && chosen.chunks(width).all(is_listed)
        && (may_repeat || distinct.len() * width == chosen.len())
}

/// Compares two scan pages. Only a scan from cursor 0 with a large `COUNT` has comparable contents; other pages depend
/// on the server's hash function.
fn is_equivalent_page(Exchange { command, redis, cluster }: &Exchange) -> bool {
    let ([cursor, redis], [own_cursor, cluster]) = (redis.elements(), cluster.elements()) else { return false };
    let start = command.word(if command.is("SCAN") { 1 } else { 2 });
    if start != "0" || !command.has("1000") {
        return is_shaped_alike(cursor, own_cursor) && matches!(cluster, Value::Aggregate(b'*', _));
    }
    let width = if command.is("HSCAN ZSCAN") { 2 } else { 1 };
    let mut members = sorted(redis.elements(), width).into_iter().zip(sorted(cluster.elements(), width));
    let is_same = |(redis, cluster): (&[Value], &[Value])| {
        redis == cluster || (command.is("ZSCAN") && redis[0] == cluster[0] && is_same_score(&redis[1], &cluster[1]))
    };
    cursor == own_cursor && is_shaped_alike(redis, cluster) && members.all(is_same)
}

/// Returns whether two TTLs or expiry times differ by no more than the time that playing the sequence took. An absolute
/// expiry time must match exactly.
fn is_same_time(Exchange { command, redis, cluster }: &Exchange, unit_ms: i64, slack: Duration) -> bool {
    let (&Value::Integer(redis @ 0..), &Value::Integer(cluster @ 0..)) = (redis, cluster) else {
        return redis == cluster;
    };
    let is_absolute = command.is("EXPIRETIME PEXPIRETIME") && DEADLINES_MS.contains(&redis.saturating_mul(unit_ms));
    redis == cluster
        || (!is_absolute && !slack.is_zero() && (redis - cluster).abs() <= slack.as_millis() as i64 / unit_ms + 1)
}
