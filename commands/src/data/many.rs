//! The commands that apply one operation to many keys, such as `DEL`, `MGET` and `MSET`.

use std::collections::HashSet;

use super::{
    members::distinct,
    prelude::*,
    ranges::check_length,
    set_options::{SetCondition, SetOptions},
    strings::{reply_value, store},
};
use crate::{Expiry, Prefetch};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("del", -2, Write, Keys::ALL, del),
    command("exists", -2, Read, Keys::ALL, exists).without_access(),
    command("mget", -2, Read, Keys::ALL, mget),
    command("mset", -3, Write, Keys::EVERY_OTHER, mset),
    command("msetex", -4, Write, Keys::fixed(0, 0, 2).and_counted_at(1), msetex),
    command("msetnx", -3, Write, Keys::EVERY_OTHER, msetnx),
    command("touch", -2, Read, Keys::ALL, exists),
    command("unlink", -2, Write, Keys::ALL, del),
];

/// A key and its new value.
type Pair<'a> = [&'a [u8]; 2];

fn del(cx: &mut Context<'_>, keys: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let keys = distinct(keys);
    exists(cx, &keys, reply)?;
    keys.iter().try_for_each(|key| cx.keyspace.remove(key))
}

fn exists(cx: &mut Context<'_>, keys: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    cx.keyspace.prefetch(keys, Prefetch::Meta)?;
    let mut count = 0;
    for key in keys {
        count += i64::from(cx.keyspace.meta(key)?.is_some());
    }
    reply.integer(count);
    Ok(())
}

fn mget(cx: &mut Context<'_>, keys: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    cx.keyspace.prefetch(keys, Prefetch::Strings)?;
    reply.array(keys.len());
    for key in keys {
        match reply_value(cx, key, reply) {
            Err(error) if error == Error::WRONG_TYPE => reply.null(),
            Err(error) => return Err(error),
            Ok(_) if reply.is_full() => break,
            Ok(_) => {}
        }
    }
    Ok(())
}

fn mset(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (pairs, []) = args.as_chunks() else { return Err(Error::arity(cx.name)) };
    store_all(cx, pairs, None, Expiry::Never)?;
    reply.ok();
    Ok(())
}

fn msetnx(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (pairs, []) = args.as_chunks() else { return Err(Error::arity(cx.name)) };
    reply.integer(store_all(cx, pairs, Some(SetCondition::Absent), Expiry::Never)?.into());
    Ok(())
}

fn msetex(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let count = number::at_least(1, args[0], "invalid numkeys value")? as usize;
    let split = args[1..].split_at_checked(count.saturating_mul(2));
    let (pairs, options) = split.ok_or(Error::of("ERR wrong number of key-value pairs"))?;
    let options = SetOptions::parse_for(cx.name, options, cx.environment.now_ms)?;
    if options.returns_previous || options.condition.is_some_and(SetCondition::compares_value) {
        return Err(Error::SYNTAX);
    }
    reply.integer(store_all(cx, pairs.as_chunks().0, options.condition, options.expiry)?.into());
    Ok(())
}

/// Stores all pairs if the condition holds for every key, and returns whether it did. If a key is repeated, its last
/// value wins.
fn store_all(
    cx: &mut Context<'_>,
    pairs: &[Pair<'_>],
    condition: Option<SetCondition<'_>>,
    expiry: Expiry,
) -> Result<bool, Error> {
    pairs.iter().try_for_each(|[_, value]| check_length(cx, value.len()))?;
    if let Some(condition) = condition {
        let keys: Vec<_> = pairs.iter().map(|[key, _]| *key).collect();
        cx.keyspace.prefetch(&keys, Prefetch::Meta)?;
        for key in keys {
            if !condition.holds(cx, key)? {
                return Ok(false);
            }
        }
    }
    let mut seen = HashSet::new();
    let last: Vec<_> = pairs.iter().rev().filter(|[key, _]| seen.insert(*key)).collect();
    last.iter().rev().try_for_each(|[key, value]| store(cx, key, value, expiry))?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn several_keys_are_written_read_and_removed() {
        play(
            "
            MSET a 1 b => -ERR wrong number of arguments for 'mset' command
            MSET a 1 b 2 a 3 => OK
            SADD s m => 1
            MGET a s none b => ['3' nil nil '2']
            MSETNX c 1 s 2 => 0
            MSETNX c 1 c 2 => 1
            GET c => '2'
            EXISTS a a none s => 3
            TOUCH a none => 1
            DEL a a none s => 2
            UNLINK b c => 2
        ",
        );
    }

    #[test]
    fn msetex_stores_all_keys_or_none() {
        play(
            "
            MSETEX 2 a 1 b 2 NX EX 10 => 1
            MSETEX 2 b 3 c 3 NX => 0
            MSETEX 2 b 3 c 3 XX => 0
            MSETEX 2 a 4 b 4 XX KEEPTTL => 1
            MGET a b c => ['4' '4' nil]
            TTL b => 10
            MSETEX 0 a 1 => -ERR invalid numkeys value
            MSETEX 2 a 1 b => -ERR wrong number of key-value pairs
            MSETEX 1 a 1 GET => -ERR syntax error
            MSETEX 1 a 1 IFEQ 4 => -ERR syntax error
            MSETEX 1 a 1 EX 0 => -ERR invalid expire time in 'msetex' command
        ",
        );
    }

    #[test]
    fn one_oversized_value_stops_all_writes() {
        play(&format!("MSET a 1 b {} => -ERR string exceeds maximum allowed size", "x".repeat((1 << 20) + 1)));
    }
}
