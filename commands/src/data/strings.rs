//! The commands on whole strings: `GET`, `SET` and their variants.

use super::{
    prelude::*,
    set_options::{SetCondition, SetOptions, time_unit},
};
use crate::{Expiry, Put, TimeUnit, Value};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("delex", -2, Write, Keys::FIRST, delex).returns_content_if(|args| args.len() > 1),
    command("delifeq", 3, ReadWrite, Keys::FIRST, delifeq),
    command("get", 2, Read, Keys::FIRST, get),
    command("getdel", 2, ReadWrite, Keys::FIRST, getdel),
    command("getex", -2, ReadWrite, Keys::FIRST, getex),
    command("getset", 3, ReadWrite, Keys::FIRST, getset),
    command("psetex", 4, Write, Keys::FIRST, |cx, args, reply| setex(cx, args, TimeUnit::MILLIS, reply)),
    command("set", -3, Write, Keys::FIRST, set).returns_content_if(reveals_previous),
    command("setex", 4, Write, Keys::FIRST, |cx, args, reply| setex(cx, args, TimeUnit::SECONDS, reply)),
    command("setnx", 3, Write, Keys::FIRST, setnx),
];

/// Returns whether `SET` with these arguments returns or compares the previous value.
fn reveals_previous(args: &Args<'_>) -> bool {
    args.iter().skip(2).any(|option| is(option, "get") || is(option, "ifeq") || is(option, "ifne"))
}

/// Replaces a key with a new string, or removes it if the expiry has already passed.
pub(super) fn store(cx: &mut Context<'_>, key: &[u8], value: &[u8], expiry: Expiry) -> Result<(), Error> {
    match expiry.has_passed(cx.environment.now_ms) {
        true => cx.keyspace.remove(key),
        false => cx.keyspace.put(key, Put::string(value, expiry)),
    }
}

/// Replies with the string that a key holds, or with null. Returns whether the key exists.
pub(super) fn reply_value(cx: &mut Context<'_>, key: &[u8], reply: &mut Reply) -> Result<bool, Error> {
    let value = cx.keyspace.get(key)?.map(Value::bytes);
    reply.bulk_or_null(value.as_deref());
    Ok(value.is_some())
}

fn get(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_value(cx, args[0], reply).map(drop)
}

fn getdel(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_value(cx, args[0], reply)?;
    cx.keyspace.remove(args[0])
}

fn getset(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_value(cx, args[0], reply)?;
    store(cx, args[0], args[1], Expiry::Never)
}

fn getex(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, now_ms) = (args[0], cx.environment.now_ms);
    let (mut persists, mut time) = (false, None);
    let mut options = args[1..].iter().copied();
    while let Some(option) = options.next() {
        if is(option, "persist") && time.is_none() {
            persists = true;
        } else if persists {
            return Err(Error::SYNTAX);
        } else {
            time = Some((time_unit(option, time)?, options.next().ok_or(Error::SYNTAX)?));
        }
    }
    let exists = reply_value(cx, key, reply)?;
    match time.map(|(unit, text)| unit.expiry(text, now_ms, cx.name)) {
        Some(Ok(expiry)) if expiry.has_passed(now_ms) => cx.keyspace.remove(key),
        // Redis reports an invalid time only if the key exists.
        Some(expiry) if exists => cx.keyspace.touch(key, expiry?),
        None if exists && persists => super::expiry::remove_ttl(cx, key).map(drop),
        _ => Ok(()),
    }
}

fn set(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, options) = (args[0], SetOptions::parse(&args[2..], cx.environment.now_ms)?);
    if options.returns_previous {
        reply_value(cx, key, reply)?;
    }
    let applies = options.condition.map_or(Ok(true), |condition| condition.holds(cx, key))?;
    if applies {
        store(cx, key, args[1], options.expiry)?;
    }
    match (options.returns_previous, applies) {
        (true, _) => {}
        (false, true) => reply.ok(),
        (false, false) => reply.null(),
    }
    Ok(())
}

fn setex(cx: &mut Context<'_>, args: &Args<'_>, unit: TimeUnit, reply: &mut Reply) -> Result<(), Error> {
    let expiry = unit.expiry(args[1], cx.environment.now_ms, cx.name)?;
    store(cx, args[0], args[2], expiry)?;
    reply.ok();
    Ok(())
}

fn setnx(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let is_absent = SetCondition::Absent.holds(cx, args[0])?;
    if is_absent {
        store(cx, args[0], args[1], Expiry::Never)?;
    }
    reply.integer(is_absent.into());
    Ok(())
}

fn delex(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let condition = match args[1..] {
        [] => SetCondition::Present,
        [option, value] if is(option, "ifeq") => SetCondition::Equal(value),
        [option, value] if is(option, "ifne") => SetCondition::NotEqual(value),
        [_, _] => return Err(Error::new("Invalid condition. Use IFEQ or IFNE")),
        _ => return Err(Error::arity(cx.name)),
    };
    remove_if(cx, args[0], condition, reply).map_err(|error| match error == Error::WRONG_TYPE {
        true => Error::new("Key should be of string type if conditions are specified"),
        false => error,
    })
}

fn delifeq(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    remove_if(cx, args[0], SetCondition::Equal(args[1]), reply)
}

fn remove_if(cx: &mut Context<'_>, key: &[u8], condition: SetCondition<'_>, reply: &mut Reply) -> Result<(), Error> {
    let holds = condition.holds(cx, key)?;
    let exists = cx.keyspace.meta(key)?.is_some();
    if holds || !exists {
        cx.keyspace.remove(key)?;
    }
    reply.integer((holds && exists).into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::{Permission, find, transcript::play};

    #[test]
    fn strings_are_stored_and_read() {
        play(
            "
            GET a => nil
            SET a 1 XX => nil
            SET a 1 NX EX 1 EX 20 => OK
            SET a 2 NX GET => '1'
            SET a '' KEEPTTL => OK
            TTL a => 20
            GETSET a 3 => ''
            TTL a => -1
            SETNX a 4 => 0
            SETNX b 4 => 1
            SETEX b 0 5 => -ERR invalid expire time in 'setex' command
            SETEX b 7 5 => OK
            PTTL b => 7000
            PSETEX b 9000 6 => OK
            GETEX b => '6'
            TTL b => 9
            GETEX b PERSIST EX 1 => -ERR syntax error
            GETEX b EX 0 => -ERR invalid expire time in 'getex' command
            GETEX none EX 0 => nil
            GETEX b EX 30 => '6'
            TTL b => 30
            GETEX b PERSIST => '6'
            TTL b => -1
            GETEX b PXAT 1 => '6'
            GETDEL a => '3'
            SET c 1 EXAT 1 => OK
            EXISTS a b c => 0
            SADD s m => 1
            GET s => -WRONGTYPE
            GETDEL s => -WRONGTYPE
            SET s 1 GET => -WRONGTYPE
            SET s 1 XX => OK
        ",
        );
    }

    #[test]
    fn writes_can_depend_on_the_stored_string() {
        play(
            "
            SET a 1 IFEQ 0 => nil
            SET a 1 IFNE 0 => OK
            SET a 2 IFNE 1 => nil
            SET a 2 IFEQ 0 GET => '1'
            SET a 2 IFEQ 1 => OK
            DELIFEQ a 1 => 0
            DELEX a IFNE 2 => 0
            DELEX a IFEQ => -ERR wrong number of arguments
            DELEX a IF 2 => -ERR Invalid condition
            DELIFEQ a 2 => 1
            DELEX a IFNE 2 => 0
            SET a 1 => OK
            DELEX a IFEQ 1 => 1
            SADD s m => 1
            SET s 1 IFEQ m => -WRONGTYPE
            DELIFEQ s m => -WRONGTYPE
            DELEX s IFEQ m => -ERR Key should be of string type
            DELEX s => 1
            EXISTS a s => 0
        ",
        );
    }

    #[test]
    fn returning_or_comparing_a_value_needs_both_scopes() {
        for (command, expected) in [
            ("set get get nx", Permission::Write),
            ("set k v GET", Permission::ReadWrite),
            ("set k v ifeq a", Permission::ReadWrite),
            ("set k v IFNE a", Permission::ReadWrite),
            ("delex k", Permission::Write),
            ("delex k ifeq a", Permission::ReadWrite),
        ] {
            let words: Vec<_> = command.split(' ').map(str::as_bytes).collect();
            assert_eq!(find(words[0]).unwrap().permission(&words[1..]), expected, "{command}");
        }
    }

    #[test]
    fn blind_writes_read_nothing() {
        let mut session = play("");
        for command in ["SET a 1", "SET a 1 EX 5", "SET a 1 KEEPTTL", "SETEX a 5 1", "MSET a 1 b 2", "ZADD z CH 1 m"] {
            session.run(command);
            assert!(session.reads.is_empty() && !session.writes.is_empty(), "{command}");
        }
    }

    #[test]
    fn removals_reach_a_missing_key_to_cancel_its_claim() {
        let mut session = play("");
        for command in [
            "DEL k",
            "GETDEL k",
            "DELIFEQ k v",
            "GETEX k EXAT 1",
            "EXPIRE k 0",
            "EXPIRE k -1 GT",
            "SPOP k",
            "SPOP k 2",
            "SMOVE k to m",
            "SINTERSTORE k a",
            "LPOP k",
            "LMOVE k to LEFT LEFT",
            "LTRIM k 0 1",
            "ZPOPMIN k",
            "ZMPOP 1 k MAX",
            "ZREMRANGEBYRANK k 0 -1",
        ] {
            session.run(command);
            assert_eq!(session.writes, [b"k"], "{command}");
        }
    }
}
