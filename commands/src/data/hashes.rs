//! The hash commands.

use std::collections::HashMap;

use ringhold_model::{
    members::Member,
    value::Kind::Hash,
    wire::{Edit, Pick},
};

use super::{counters::NOT_FINITE, field_ttls, members, prelude::*};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("hdel", -3, Write, Keys::FIRST, |cx, args, reply| members::remove(cx, args, Hash, reply)),
    command("hexists", 3, Read, Keys::FIRST, |cx, args, reply| members::contains(cx, args, Hash, reply)),
    command("hget", 3, Read, Keys::FIRST, hget),
    command("hgetall", 2, Read, Keys::FIRST, hgetall),
    command("hgetdel", -5, ReadWrite, Keys::FIRST, hgetdel),
    command("hincrby", 4, ReadWrite, Keys::FIRST, hincrby),
    command("hincrbyfloat", 4, ReadWrite, Keys::FIRST, hincrbyfloat),
    command("hkeys", 2, Read, Keys::FIRST, hkeys),
    command("hlen", 2, Read, Keys::FIRST, |cx, args, reply| members::count(cx, args, Hash, reply)),
    command("hmget", -3, Read, Keys::FIRST, hmget),
    command("hmset", -4, Write, Keys::FIRST, |cx, args, reply| put_fields(cx, args).map(|_| reply.ok())),
    command("hrandfield", -2, Read, Keys::FIRST, |cx, args, reply| members::random(cx, args, Hash, reply)),
    command("hscan", -3, Read, Keys::FIRST, |cx, args, reply| members::scan(cx, args, Hash, reply)),
    command("hset", -4, Write, Keys::FIRST, |cx, args, reply| put_fields(cx, args).map(|added| reply.integer(added))),
    command("hsetnx", 4, Write, Keys::FIRST, hsetnx),
    command("hstrlen", 3, Read, Keys::FIRST, hstrlen),
    command("hvals", 2, Read, Keys::FIRST, hvals),
];

/// Stores the pairs of fields and values that follow the key, and returns the number of new fields.
fn put_fields(cx: &mut Context<'_>, args: &Args<'_>) -> Result<i64, Error> {
    let (pairs, []) = args[1..].as_chunks() else { return Err(Error::arity(cx.name)) };
    Ok(members::put(cx, args[0], Hash, pairs.iter().map(|[name, value]| Member { name, value }).collect())?.into())
}

/// Stores the value of a field, and keeps the field's TTL.
fn update_field(cx: &mut Context<'_>, key: &[u8], field: Member<'_>) -> Result<(), Error> {
    let kept = field_ttls::current_deadlines(cx, key, &[field.name])?;
    cx.keyspace.edit_with_deadlines(key, &Edit { put: vec![field], ..Edit::new(Hash) }, &kept).map(drop)
}

fn hsetnx(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let exists = members::value(cx, args[0], Hash, args[1])?.is_some();
    reply.integer(if exists { 0 } else { put_fields(cx, args)? });
    Ok(())
}

fn hget(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.bulk_or_null(members::value(cx, args[0], Hash, args[1])?.as_deref());
    Ok(())
}

fn hstrlen(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(members::value(cx, args[0], Hash, args[1])?.map_or(0, |value| value.len() as i64));
    Ok(())
}

fn hmget(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    // Read a repeated field only once, because each read may decrypt a large value.
    let (fields, distinct) = (&args[1..], members::distinct(&args[1..]));
    let values = members::values(cx, args[0], Hash, &distinct)?;
    reply.array(fields.len());
    for field in fields {
        reply.bulk_or_null(distinct.binary_search(field).ok().and_then(|at| values[at].as_deref()));
    }
    Ok(())
}

fn hgetdel(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    if !is(args[1], "fields") {
        return Err(Error::new("Mandatory argument FIELDS is missing or not at the right position"));
    }
    let fields = &args[3..];
    if number::at_least(1, args[2], "Number of fields must be a positive integer")? != fields.len() as u64 {
        return Err(Error::new("The `numfields` parameter must match the number of arguments"));
    }
    let taken = members::take(cx, args[0], Hash, &Pick::Named(members::distinct(fields)))?;
    let mut values: HashMap<_, _> = taken.iter().map(|field| (field.name.as_slice(), field.value.as_slice())).collect();
    reply.array(fields.len());
    fields.iter().for_each(|field| reply.bulk_or_null(values.remove(field)));
    Ok(())
}

fn hgetall(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let fields = members::all(cx, args[0], Hash)?;
    reply.map(fields.len());
    for field in fields {
        reply.bulk(field.name);
        reply.bulk(&field.value);
    }
    Ok(())
}

fn hkeys(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    members::reply_members(&members::all(cx, args[0], Hash)?, None, reply);
    Ok(())
}

fn hvals(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let fields = members::all(cx, args[0], Hash)?;
    reply.array(fields.len());
    fields.iter().for_each(|field| reply.bulk(&field.value));
    Ok(())
}

fn hincrby(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, field, by) = (args[0], args[1], number::integer(args[2])?);
    let current = members::value(cx, key, Hash, field)?.map_or(Some(0), |value| number::whole(&value));
    let sum = current.ok_or(Error::of("ERR hash value is not an integer"))?.checked_add(by).ok_or(Error::OVERFLOW)?;
    update_field(cx, key, Member { name: field, value: itoa::Buffer::new().format(sum).as_bytes() })?;
    reply.integer(sum);
    Ok(())
}

fn hincrbyfloat(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, field, by) = (args[0], args[1], args[2]);
    if number::float(by).ok_or(Error::NOT_FLOAT)?.is_infinite() {
        return Err(Error::new("value is NaN or Infinity"));
    }
    let current = members::value(cx, key, Hash, field)?.unwrap_or(b"0".into());
    number::float(&current).ok_or(Error::of("ERR hash value is not a float"))?;
    let sum = number::sum(&current, by).ok_or(NOT_FINITE)?;
    update_field(cx, key, Member { name: field, value: sum.as_bytes() })?;
    reply.bulk(sum.as_bytes());
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::{Protocol, transcript::play};

    #[test]
    fn fields_are_written_read_and_removed() {
        let mut session = play(
            "
            HMGET h a b => [nil nil]
            HSET h a 1 b => -ERR wrong number of arguments for 'hset' command
            HSET h a 1 b 2 a 3 => 2
            HMSET h c text => OK
            HSETNX h c 4 => 0
            HSETNX h d '' => 1
            HGET h d => ''
            HGET h none => nil
            HMGET h b none a b => ['2' nil '3' '2']
            HGETALL h => ['a' '3' 'b' '2' 'c' 'text' 'd' '']
            HKEYS h => ['a' 'b' 'c' 'd']
            HVALS h => ['3' '2' 'text' '']
            HLEN h => 4
            HSTRLEN h c => 4
            HEXISTS h d => 1
            HSCAN h 0 MATCH c => ['0' ['c' 'text']]
            HSCAN h 0 COUNT 0 => -ERR syntax error
            HSCAN none 0 COUNT 0 => ['0' []]
            HDEL h b c d d none => 3
            HRANDFIELD h => 'a'
            HRANDFIELD none => nil
            HRANDFIELD h -2 WITHVALUES => ['a' '3' 'a' '3']
            HRANDFIELD h 1 WITHSCORES => -ERR syntax error
            SET text v => OK
            HSET text a 1 => -WRONGTYPE
        ",
        );
        session.protocol = Protocol::Resp3;
        session.play(
            "
            HGETALL h => {'a' '3'}
            HRANDFIELD h 5 WITHVALUES => [['a' '3']]
            HSCAN h 0 NOVALUES => ['0' ['a']]
            HDEL h a => 1
            EXISTS h => 0
        ",
        );
    }

    #[test]
    fn fields_hold_counters() {
        play(
            "
            HINCRBY h n 9223372036854775807 => 9223372036854775807
            HINCRBY h n 1 => -ERR increment or decrement would overflow
            HINCRBYFLOAT h f 0.1 => '0.1'
            HINCRBYFLOAT h f 0.2 => '0.3'
            HINCRBY h f 1 => -ERR hash value is not an integer
            HINCRBYFLOAT h f inf => -ERR value is NaN or Infinity
            HSET h t text => 1
            HINCRBYFLOAT h t 1 => -ERR hash value is not a float
        ",
        );
    }

    #[test]
    fn hgetdel_returns_each_field_once() {
        play(
            "
            HSET h a 1 b 2 => 2
            HGETDEL h FIELDS 3 a none a => ['1' nil nil]
            HGETDEL h FIELD 1 b => -ERR Mandatory argument FIELDS
            HGETDEL h FIELDS 0 b => -ERR Number of fields must be a positive integer
            HGETDEL h FIELDS 2 b => -ERR The `numfields` parameter must match
            HGETDEL h FIELDS 1 b => ['2']
            EXISTS h => 0
            HGETDEL h FIELDS 1 b => [nil]
        ",
        );
    }
}
