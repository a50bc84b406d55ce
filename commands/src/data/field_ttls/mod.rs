//! The commands that set and read the TTLs of hash fields. Where Redis and Valkey differ, they follow Valkey.

#[cfg(test)]
mod tests;
pub(super) mod values;

use std::collections::BTreeMap;

use ringhold_model::{
    structure::DeadlineChange,
    value::Kind::Hash,
    wire::{Edit, Pick},
};

use super::{
    expiry::{Conditions, rounded_seconds},
    members,
    prelude::*,
};
use crate::{ScanOptions, TimeUnit, table::Function};

pub(super) const COMMANDS: &[CommandSpec] = &[
    setter("hexpire", |cx, args, reply| expire(cx, args, TimeUnit::SECONDS, reply)),
    setter("hexpireat", |cx, args, reply| expire(cx, args, TimeUnit::UNIX_SECONDS, reply)),
    getter("hexpiretime", |cx, args, reply| times(cx, args, |at_ms, _| rounded_seconds(at_ms), reply)),
    command("hpersist", -5, Write, Keys::FIRST, persist),
    setter("hpexpire", |cx, args, reply| expire(cx, args, TimeUnit::MILLIS, reply)),
    setter("hpexpireat", |cx, args, reply| expire(cx, args, TimeUnit::UNIX_MILLIS, reply)),
    getter("hpexpiretime", |cx, args, reply| times(cx, args, |at_ms, _| at_ms, reply)),
    getter("hpttl", |cx, args, reply| times(cx, args, u64::saturating_sub, reply)),
    getter("httl", |cx, args, reply| {
        times(cx, args, |at_ms, now_ms| rounded_seconds(at_ms.saturating_sub(now_ms)), reply)
    }),
];

/// `HSCANTTLS key cursor count`, which only routers use. It returns what `HPTTL` would for the fields of one page of
/// `HSCAN`, so that a page and its TTLs can be read in one step.
pub(crate) const SCAN_TTLS: CommandSpec = command("hscanttls", 4, Read, Keys::FIRST, scan_ttls);

const NO_FIELD: i64 = -2;
const NO_TTL: i64 = -1;
const WRONG_COUNT: Error = Error::of("ERR numfields should be greater than 0 and match the provided number of fields");

const fn setter(name: &'static str, function: Function) -> CommandSpec {
    command(name, -6, Write, Keys::FIRST, function)
}

const fn getter(name: &'static str, function: Function) -> CommandSpec {
    command(name, -5, Read, Keys::FIRST, function)
}

/// The deadlines of those of the named fields that exist, with the changes that a command has made so far. A field may be
/// named several times, and each mention sees the result of the previous one.
struct Fields<'a> {
    now_ms: u64,
    deadlines: BTreeMap<&'a [u8], Option<u64>>,
    changes: Vec<DeadlineChange<'a>>,
    expired: Vec<&'a [u8]>,
}

impl<'a> Fields<'a> {
    fn read(cx: &mut Context<'_>, key: &[u8], names: &Args<'a>) -> Result<Self, Error> {
        let names = members::distinct(names);
        let exists: Vec<_> = members::values(cx, key, Hash, &names)?.iter().map(Option::is_some).collect();
        let found = names.iter().copied().zip(cx.keyspace.deadlines(key, &names)?).zip(exists);
        let deadlines = found.filter_map(|(field, exists)| exists.then_some(field)).collect();
        Ok(Self { now_ms: now_ms(cx, key)?, deadlines, changes: Vec::new(), expired: Vec::new() })
    }

    /// Changes the deadline of an existing field, or removes the field if the new deadline has passed. Returns the
    /// field's reply.
    fn change(&mut self, name: &'a [u8], at_ms: Option<u64>) -> i64 {
        if at_ms.is_some_and(|at_ms| at_ms <= self.now_ms) {
            self.deadlines.remove(name);
            self.expired.push(name);
            return 2;
        }
        if self.deadlines.insert(name, at_ms).flatten().or(at_ms).is_none() {
            return NO_TTL;
        }
        self.changes.push((name, at_ms));
        1
    }

    fn write(self, cx: &mut Context<'_>, key: &[u8]) -> Result<(), Error> {
        if self.changes.is_empty() && self.expired.is_empty() {
            return Ok(());
        }
        cx.keyspace.edit_with_deadlines(key, &Edit { remove: self.expired, ..Edit::new(Hash) }, &self.changes).map(drop)
    }
}

/// Returns the Unix time by the clock of the key's primary, or by the local clock if the key is missing.
fn now_ms(cx: &mut Context<'_>, key: &[u8]) -> Result<u64, Error> {
    Ok(cx.keyspace.meta(key)?.map_or(cx.environment.now_ms, |meta| meta.now_ms))
}

/// Returns the changes that restore the TTLs of these fields after a write has replaced their values.
pub(super) fn current_deadlines<'a>(
    cx: &mut Context<'_>,
    key: &[u8],
    names: &Args<'a>,
) -> Result<Vec<DeadlineChange<'a>>, Error> {
    Ok(names.iter().copied().zip(cx.keyspace.deadlines(key, names)?).filter(|(_, at_ms)| at_ms.is_some()).collect())
}

/// Splits arguments into the options and what follows the keyword `FIELDS`.
fn split_options<'a, 'b>(args: &'a Args<'b>) -> Result<(&'a Args<'b>, &'a Args<'b>), Error> {
    let at = args[..args.len() - 1].iter().position(|arg| is(arg, "fields")).ok_or(WRONG_COUNT)?;
    Ok((&args[..at], &args[at + 1..]))
}

/// Returns the arguments after a count of fields, where each field takes `width` arguments.
fn counted<'a, 'b>(args: &'a Args<'b>, width: usize, mismatch: Error) -> Result<&'a Args<'b>, Error> {
    let expected = usize::try_from(number::integer(args[0])?).ok().and_then(|count| count.checked_mul(width));
    Some(&args[1..]).filter(|rest| !rest.is_empty() && expected == Some(rest.len())).ok_or(mismatch)
}

fn expire(cx: &mut Context<'_>, args: &Args<'_>, unit: TimeUnit, reply: &mut Reply) -> Result<(), Error> {
    let (key, (options, rest)) = (args[0], split_options(&args[2..])?);
    let (conditions, names) = (Conditions::parse(options)?, counted(rest, 1, WRONG_COUNT)?);
    let at_ms = unit.deadline(args[1], now_ms(cx, key)?, cx.name)?;
    let mut fields = Fields::read(cx, key, names)?;
    reply.array(names.len());
    for name in names {
        reply.integer(match fields.deadlines.get(name) {
            None => NO_FIELD,
            Some(current_ms) if !conditions.allow_change(*current_ms, at_ms) => 0,
            Some(_) => fields.change(name, Some(at_ms)),
        });
    }
    fields.write(cx, key)
}

fn persist(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, names) = (args[0], counted(&args[2..], 1, WRONG_COUNT)?);
    let mut fields = Fields::read(cx, key, names)?;
    reply.array(names.len());
    for name in names {
        reply.integer(if fields.deadlines.contains_key(name) { fields.change(name, None) } else { NO_FIELD });
    }
    fields.write(cx, key)
}

/// Replies with a time for each field, which `time` computes from the field's deadline and the current time.
fn times(cx: &mut Context<'_>, args: &Args<'_>, time: fn(u64, u64) -> u64, reply: &mut Reply) -> Result<(), Error> {
    let names = counted(&args[2..], 1, Error::SYNTAX)?;
    let Fields { now_ms, deadlines, .. } = Fields::read(cx, args[0], names)?;
    let shown = |at_ms: &Option<u64>| at_ms.map_or(NO_TTL, |at_ms| time(at_ms, now_ms) as i64);
    reply.array(names.len());
    names.iter().for_each(|name| reply.integer(deadlines.get(name).map_or(NO_FIELD, shown)));
    Ok(())
}

fn scan_ttls(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, members_max) = (args[0], number::at_least(1, args[2], "syntax error")?);
    let page = Pick::From { place: ScanOptions::parse_cursor(args[1])?, members_max };
    let names: Vec<_> = members::selected(cx, key, Hash, &page)?.iter().map(|field| field.name.to_vec()).collect();
    let deadlines = cx.keyspace.deadlines(key, &names.iter().map(Vec::as_slice).collect::<Vec<_>>())?;
    let now_ms = now_ms(cx, key)?;
    reply.array(deadlines.len());
    for at_ms in deadlines {
        reply.integer(at_ms.map_or(NO_TTL, |at_ms| at_ms.saturating_sub(now_ms) as i64));
    }
    Ok(())
}
