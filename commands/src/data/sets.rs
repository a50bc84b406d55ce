//! The set commands.

use ringhold_model::{
    members::{Member, append},
    value::Kind::Set,
    wire::{Edit, Pick},
};

use super::{
    algebra::{
        Combination,
        Operation::{self, Difference, Intersection, Union},
        count_limit,
    },
    members,
    prelude::*,
};
use crate::Prefetch;

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("sadd", -3, Write, Keys::FIRST, sadd),
    command("scard", 2, Read, Keys::FIRST, |cx, args, reply| members::count(cx, args, Set, reply)),
    command("sdiff", -2, Read, Keys::ALL, |cx, args, reply| combine(cx, args, Difference, reply)),
    command("sdiffstore", -3, ReadWrite, Keys::ALL, |cx, args, reply| store(cx, args, Difference, reply)),
    command("sinter", -2, Read, Keys::ALL, |cx, args, reply| combine(cx, args, Intersection, reply)),
    command("sintercard", -3, Read, Keys::NONE.and_counted_at(1), sintercard),
    command("sinterstore", -3, ReadWrite, Keys::ALL, |cx, args, reply| store(cx, args, Intersection, reply)),
    command("sismember", 3, Read, Keys::FIRST, |cx, args, reply| members::contains(cx, args, Set, reply)),
    command("smembers", 2, Read, Keys::FIRST, smembers),
    command("smismember", -3, Read, Keys::FIRST, smismember),
    command("smove", 4, ReadWrite, Keys::PAIR, smove).moving_data(),
    command("spop", -2, ReadWrite, Keys::FIRST, spop),
    command("srandmember", -2, Read, Keys::FIRST, |cx, args, reply| members::random(cx, args, Set, reply)),
    command("srem", -3, Write, Keys::FIRST, |cx, args, reply| members::remove(cx, args, Set, reply)),
    command("sscan", -3, Read, Keys::FIRST, |cx, args, reply| members::scan(cx, args, Set, reply)),
    command("sunion", -2, Read, Keys::ALL, |cx, args, reply| combine(cx, args, Union, reply)),
    command("sunionstore", -3, ReadWrite, Keys::ALL, |cx, args, reply| store(cx, args, Union, reply)),
];

const fn member(name: &[u8]) -> Member<'_> {
    Member { name, value: &[] }
}

fn reply_set<'a>(names: impl ExactSizeIterator<Item = &'a [u8]>, reply: &mut Reply) {
    reply.set(names.len());
    names.for_each(|name| reply.bulk(name));
}

fn sadd(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(members::put(cx, args[0], Set, args[1..].iter().map(|name| member(name)).collect())?.into());
    Ok(())
}

fn smembers(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_set(members::all(cx, args[0], Set)?.iter().map(|member| member.name), reply);
    Ok(())
}

fn smismember(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let values = members::values(cx, args[0], Set, &args[1..])?;
    reply.array(values.len());
    values.iter().for_each(|value| reply.integer(value.is_some().into()));
    Ok(())
}

fn spop(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, count) = (args[0], members::pop_count(&args[1..])?);
    let pick = match count {
        None => members::any_one(cx),
        Some(count) => match members::length(cx, key, Set)? {
            length if count < length => Pick::At(members::distinct_positions(cx, count, length)),
            _ => members::EVERY,
        },
    };
    let taken = members::take(cx, key, Set, &pick)?;
    let mut names = taken.iter().map(|member| member.name.as_slice());
    match count {
        None => reply.bulk_or_null(names.next()),
        Some(_) => reply_set(names, reply),
    }
    Ok(())
}

fn smove(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (from, to, name) = (args[0], args[1], args[2]);
    cx.keyspace.prefetch(&[from, to], Prefetch::Meta)?;
    if cx.keyspace.meta(from)?.is_none() {
        reply.integer(0);
        return cx.keyspace.remove(from);
    }
    if cx.keyspace.meta(to)?.is_some_and(|meta| meta.kind != Set) {
        return Err(Error::WRONG_TYPE);
    }
    let is_member = members::value(cx, from, Set, name)?.is_some();
    if is_member && from != to {
        members::put(cx, to, Set, vec![member(name)])?;
        cx.keyspace.edit(from, &Edit { remove: vec![name], ..Edit::new(Set) })?;
    }
    reply.integer(is_member.into());
    Ok(())
}

fn combine(cx: &mut Context<'_>, keys: &Args<'_>, operation: Operation, reply: &mut Reply) -> Result<(), Error> {
    let mut result = Combination::new(cx, operation, keys, Set)?.run(cx)?;
    if result.len() <= members::SORTED_MEMBERS_MAX {
        result.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    }
    reply_set(result.iter().map(|member| member.name.as_slice()), reply);
    Ok(())
}

fn store(cx: &mut Context<'_>, args: &Args<'_>, operation: Operation, reply: &mut Reply) -> Result<(), Error> {
    let result = Combination::new(cx, operation, &args[1..], Set)?.run(cx)?;
    let mut packed = Vec::new();
    result.iter().for_each(|scored| append(&mut packed, member(&scored.name)));
    reply.integer(result.len() as i64);
    members::replace(cx, args[0], Set, &packed)
}

fn sintercard(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let count = number::at_least(1, args[0], "numkeys should be greater than 0")?;
    let split = args[1..].split_at_checked(count as usize);
    let (keys, options) = split.ok_or(Error::of("ERR Number of keys can't be greater than number of args"))?;
    let limit = count_limit(options)?;
    reply.integer(Combination::new(cx, Intersection, keys, Set)?.run(cx)?.len().min(limit) as i64);
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::{Protocol, transcript::play};

    #[test]
    fn members_are_added_moved_and_removed() {
        let mut session = play(
            "
            SADD s a b c a => 3
            SCARD s => 3
            SISMEMBER s a => 1
            SMISMEMBER s a x => [1 0]
            SMISMEMBER none a x => [0 0]
            SSCAN s 0 MATCH b* => ['0' ['b']]
            SADD blank '' a => 2
            SSCAN blank 0 MATCH '' => ['0' ['']]
            SSCAN s x => -ERR invalid cursor
            SET text v => OK
            SMOVE none text a => 0
            SMOVE s text x => -WRONGTYPE
            SMOVE text s a => -WRONGTYPE
            SMOVE s t x => 0
            SMOVE s s a => 1
            SMOVE s t a => 1
            SRANDMEMBER t => 'a'
            SRANDMEMBER t 1 1 => -ERR syntax error
            SRANDMEMBER t -9223372036854775808 => -ERR value is out of range, value must between -9223372036854775807 and 9
            SPOP t 0 => []
            SPOP t -1 => -ERR value is out of range, must be positive
            SPOP t => 'a'
            SPOP t => nil
            SREM s b x => 1
        ",
        );
        session.protocol = Protocol::Resp3;
        session.play(
            "
            SMEMBERS s => ~['c']
            SPOP s 5 => ~['c']
            EXISTS s t => 0
            SADD s a b c d e => 5
        ",
        );
        let popped = session.run("SPOP s 3").replace(['~', '[', ']', '\''], "");
        session.play(&format!("SMISMEMBER s {popped} => [0 0 0]\nSCARD s => 2"));
    }

    #[test]
    fn sets_are_combined() {
        play(
            "
            SADD a 1 2 3 4 => 4
            SADD b 3 4 5 => 3
            SUNION a b none => ['1' '2' '3' '4' '5']
            SINTER a b => ['3' '4']
            SINTER a none => []
            SDIFF a b none => ['1' '2']
            SDIFF b a => ['5']
            SDIFF a a => []
            SINTERCARD 2 a b => 2
            SINTERCARD 2 a b LIMIT 1 => 1
            SINTERCARD 2 a b LIMIT -1 => -ERR LIMIT can't be negative
            SINTERCARD 0 a => -ERR numkeys should be greater than 0
            SINTERCARD 3 a b => -ERR Number of keys can't be greater than number of args
            SET d v EX 10 => OK
            SINTER none d => -WRONGTYPE
            SUNIONSTORE d a b => 5
            TTL d => -1
            SINTERSTORE d d b => 3
            SMEMBERS d => ['3' '4' '5']
            SDIFFSTORE d d b => 0
            EXISTS d => 0
        ",
        );
    }
}
