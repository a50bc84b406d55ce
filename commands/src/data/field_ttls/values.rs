//! `HGETEX` and `HSETEX`, which read or store the values of hash fields and change their TTLs in one step.

use ringhold_model::{members::Member, value::Kind::Hash, wire::Edit};

use super::{Fields, WRONG_COUNT, counted, current_deadlines, now_ms, split_options};
use crate::{
    TimeUnit,
    data::{members, prelude::*},
};

pub(in crate::data) const COMMANDS: &[CommandSpec] =
    &[command("hgetex", -5, ReadWrite, Keys::FIRST, hgetex), command("hsetex", -6, Write, Keys::FIRST, hsetex)];

/// The option that says what happens to the TTLs of the fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TtlOption {
    Set(TimeUnit),
    Persist,
    Keep,
}

#[derive(Debug, Default)]
struct Options<'a> {
    ttl: Option<TtlOption>,
    /// The argument of [`TtlOption::Set`].
    time: &'a [u8],
    /// Whether the key must exist (`XX`) or must be missing (`NX`).
    needs_key: Option<bool>,
    /// Whether all fields must exist (`FXX`) or must be missing (`FNX`).
    needs_fields: Option<bool>,
}

impl<'a> Options<'a> {
    /// Parses the options of `HSETEX` if `is_set` is true, and otherwise those of `HGETEX`.
    fn parse(args: &Args<'a>, is_set: bool) -> Result<Self, Error> {
        let (mut options, mut args) = (Self::default(), args.iter());
        while let Some(arg) = args.next() {
            match arg.to_ascii_lowercase().as_slice() {
                b"persist" if !is_set => choose(&mut options.ttl, TtlOption::Persist)?,
                b"keepttl" if is_set => choose(&mut options.ttl, TtlOption::Keep)?,
                word @ (b"nx" | b"xx") if is_set => choose(&mut options.needs_key, word == b"xx")?,
                word @ (b"fnx" | b"fxx") if is_set => choose(&mut options.needs_fields, word == b"fxx")?,
                word => {
                    choose(&mut options.ttl, TtlOption::Set(TimeUnit::of(word).ok_or(Error::SYNTAX)?))?;
                    options.time = args.next().ok_or(Error::SYNTAX)?;
                }
            }
        }
        Ok(options)
    }

    /// Returns the new deadline of the fields, if the options give one.
    fn deadline(&self, now_ms: u64, command: &str) -> Result<Option<u64>, Error> {
        let Some(TtlOption::Set(unit)) = self.ttl else { return Ok(None) };
        unit.deadline(self.time, now_ms, command).map(Some)
    }
}

/// Records one of several options that exclude each other. Repeating the same option is allowed.
fn choose<T: Copy + PartialEq>(chosen: &mut Option<T>, option: T) -> Result<(), Error> {
    if *chosen.get_or_insert(option) == option { Ok(()) } else { Err(Error::SYNTAX) }
}

fn hgetex(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, (options, rest)) = (args[0], split_options(&args[1..])?);
    let (options, names) = (Options::parse(options, false)?, counted(rest, 1, WRONG_COUNT)?);
    let mut fields = Fields::read(cx, key, names)?;
    let (at_ms, distinct) = (options.deadline(fields.now_ms, cx.name)?, members::distinct(names));
    let values = members::values(cx, key, Hash, &distinct)?;
    reply.array(names.len());
    for name in names {
        let at = distinct.binary_search(name).ok().filter(|_| fields.deadlines.contains_key(name));
        reply.bulk_or_null(at.and_then(|at| values[at].as_deref()));
        if at.is_some() && options.ttl.is_some() {
            fields.change(name, at_ms);
        }
    }
    fields.write(cx, key)
}

fn hsetex(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, (options, rest)) = (args[0], split_options(&args[1..])?);
    let (options, (pairs, _)) = (Options::parse(options, true)?, counted(rest, 2, WRONG_COUNT)?.as_chunks());
    let names: Vec<&[u8]> = pairs.iter().map(|[name, _]| *name).collect();
    let has_key = members::length(cx, key, Hash)? > 0;
    let mut applies = options.needs_key.is_none_or(|needs_key| needs_key == has_key);
    let now_ms = now_ms(cx, key)?;
    let at_ms = if applies { options.deadline(now_ms, cx.name)? } else { None };
    if let Some(needs_fields) = options.needs_fields {
        let values = members::values(cx, key, Hash, &members::distinct(&names))?;
        applies &= values.iter().all(|value| value.is_some() == needs_fields);
    }
    reply.integer(applies.into());
    if !applies {
        return Ok(());
    }
    if at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
        return cx.keyspace.edit_with_deadlines(key, &Edit { remove: names, ..Edit::new(Hash) }, &[]).map(drop);
    }
    let deadlines = match options.ttl {
        Some(TtlOption::Keep) => current_deadlines(cx, key, &names)?,
        Some(_) => names.iter().map(|name| (*name, at_ms)).collect(),
        None => Vec::new(),
    };
    let put = pairs.iter().map(|[name, value]| Member { name, value }).collect();
    cx.keyspace.edit_with_deadlines(key, &Edit { put, ..Edit::new(Hash) }, &deadlines).map(drop)
}
