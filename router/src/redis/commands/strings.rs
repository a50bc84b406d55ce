//! Whole values: GET, SET and what they were before SET had options.

use bytes::Bytes;
use ringhold_model::{
    value::Kind,
    wire::{Action, Condition, NewRecord, Ttl},
};

use super::{
    single::{Answer, Single},
    table::{Command, FIRST, READ, READ_WRITE, WRITE, command},
};
use crate::{
    cache::{Item, Outcome, wall_ms},
    redis::{
        change::{Change, is_done},
        context::{Context, cache_key},
        lifetime::Unit,
        refusal::Refusal,
        reply::Reply,
        values,
    },
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("get", 2, READ, FIRST),
    command("getdel", 2, READ_WRITE, FIRST),
    command("getex", -2, READ_WRITE, FIRST),
    command("getset", 3, READ_WRITE, FIRST),
    command("psetex", 4, WRITE, FIRST),
    command("set", -3, WRITE, FIRST).returns_content_if(has_get_option),
    command("setex", 4, WRITE, FIRST),
    command("setnx", 3, WRITE, FIRST),
];

/// Whether `SET` has the option `GET` after its key and value.
fn has_get_option(args: &[Bytes]) -> bool {
    args.iter().skip(2).any(|option| option.eq_ignore_ascii_case(b"get"))
}

/// Those that are one operation.
pub(super) fn single<'r>(name: &str, args: &'r [Bytes]) -> Result<Option<Single<'r>>, Refusal> {
    let (value, ttl, when, answer) = match (name, args) {
        ("get", [key]) | ("getex", [key]) => {
            return Ok(Some(Single { key: cache_key(key)?, action: Action::Get, answer: value_or_nil }));
        }
        ("set", [_, value, options @ ..]) => match Options::read(options)? {
            Options { when, ttl, keeps_ttl: false, is_answering: false } => {
                (value, ttl.unwrap_or(Ttl::Never), when, ok_or_nil as Answer)
            }
            _ => return Ok(None),
        },
        ("setnx", [_, value]) => (value, Ttl::Never, Some(Condition::Absent), one_or_zero as Answer),
        ("setex", [_, time, value]) => (value, Unit::SECONDS.ttl(time, name)?, None, ok_or_nil as Answer),
        ("psetex", [_, time, value]) => (value, Unit::MILLIS.ttl(time, name)?, None, ok_or_nil as Answer),
        _ => return Ok(None),
    };
    let (kind, value) = Kind::of(value);
    let record = NewRecord { ttl, when: when.into_iter().collect(), ..NewRecord::new(value, kind) };
    Ok(Some(Single { key: cache_key(&args[0])?, action: Action::Set { n: 0, record }, answer }))
}

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    match (name, args) {
        ("set", [key, value, options @ ..]) => set(cx, (key, value), Options::read(options)?, reply).await,
        ("getset", [key, value]) => {
            set(cx, (key, value), Options { is_answering: true, ..Options::default() }, reply).await
        }
        ("getdel", [key]) => {
            let value = cx.change(key, |item| Ok((Change::Removal, text(item)?))).await?;
            tell(value, reply);
            Ok(())
        }
        ("getex", [key, options @ ..]) => getex(cx, key, options, reply).await,
        _ => Err(Refusal::arity(name)),
    }
}

pub(super) fn value_or_nil(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Refusal> {
    match outcome {
        Outcome::Hit(item) => reply.bulk(&values::bytes(&item)?),
        Outcome::Miss => reply.null(),
        other => return Err(Refusal::unexpected(&other)),
    }
    Ok(())
}

pub(super) fn ok_or_nil(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Refusal> {
    if is_done(&outcome)? {
        reply.ok()
    } else {
        reply.null()
    }
    Ok(())
}

/// 1: it was done; 0: there was nothing, or a condition did not hold.
pub(super) fn one_or_zero(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Refusal> {
    reply.integer(is_done(&outcome)?.into());
    Ok(())
}

/// Options of SET.
#[derive(Debug, Default, PartialEq)]
struct Options {
    when: Option<Condition>,
    /// `None`: for ever.
    ttl: Option<Ttl>,
    keeps_ttl: bool,
    /// The former value is the answer.
    is_answering: bool,
}

impl Options {
    fn read(mut args: &[Bytes]) -> Result<Self, Refusal> {
        let mut options = Self::default();
        while let Some((option, rest)) = args.split_first() {
            args = rest;
            let is = |word: &str| option.eq_ignore_ascii_case(word.as_bytes());
            let has_time = options.keeps_ttl || options.ttl.is_some();
            if is("nx") && options.when != Some(Condition::Present) {
                options.when = Some(Condition::Absent);
            } else if is("xx") && options.when != Some(Condition::Absent) {
                options.when = Some(Condition::Present);
            } else if is("get") {
                options.is_answering = true;
            } else if is("keepttl") && options.ttl.is_none() {
                options.keeps_ttl = true;
            } else if let (Some(unit), Some((time, rest)), false) = (Unit::of(option), args.split_first(), has_time) {
                options.ttl = Some(unit.ttl(time, "set")?);
                args = rest;
            } else {
                return Err(Refusal::SYNTAX);
            }
        }
        Ok(options)
    }
}

/// SET where the former item matters.
async fn set(
    cx: &Context<'_>,
    (key, value): (&[u8], &[u8]),
    options: Options,
    reply: &mut Reply,
) -> Result<(), Refusal> {
    let decide = |item: Option<&Item>| {
        let former = if options.is_answering { text(item)? } else { None };
        let is_wanted = match options.when {
            Some(Condition::Absent) => item.is_none(),
            Some(_) => item.is_some(),
            None => true,
        };
        let ttl = (!options.keeps_ttl).then_some(options.ttl.unwrap_or(Ttl::Never));
        let change = if is_wanted { Change::Whole(value.into(), ttl) } else { Change::Nothing };
        Ok((change, (former, is_wanted)))
    };
    let (former, is_stored) = cx.change(key, decide).await?;
    match (options.is_answering, is_stored) {
        (true, _) => tell(former, reply),
        (false, true) => reply.ok(),
        (false, false) => reply.null(),
    }
    Ok(())
}

async fn getex(cx: &Context<'_>, key: &[u8], options: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let ttl = match options {
        [option] if option.eq_ignore_ascii_case(b"persist") => Ttl::Never,
        [option, time] => Unit::of(option).ok_or(Refusal::SYNTAX)?.ttl(time, "getex")?,
        _ => return Err(Refusal::SYNTAX),
    };
    let decide = |item: Option<&Item>| {
        let change = match ttl {
            Ttl::Until(end_ms) if end_ms <= wall_ms() => Change::Removal,
            Ttl::Never if item.is_none_or(|item| item.ttl_ms.is_none()) => Change::Nothing,
            ttl => Change::Ttl(ttl),
        };
        Ok((change, text(item)?))
    };
    let value = cx.change(key, decide).await?;
    tell(value, reply);
    Ok(())
}

/// The value of an item as bytes of their own.
pub(in crate::redis) fn text(item: Option<&Item>) -> Result<Option<Vec<u8>>, Refusal> {
    item.map(|item| Ok(values::bytes(&item.borrow())?.into_owned())).transpose()
}

/// A value, or nothing.
pub(in crate::redis) fn tell(value: Option<impl AsRef<[u8]>>, reply: &mut Reply) {
    match value {
        Some(value) => reply.bulk(value.as_ref()),
        None => reply.null(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_set_come_in_any_order_and_exclude_each_other() {
        let read = |words: &str| {
            let args: Vec<Bytes> =
                words.split_whitespace().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            Options::read(&args)
        };
        let (when, ttl) = (Some(Condition::Absent), Some(Ttl::Millis(5_000)));
        let all = Options { when, ttl, is_answering: true, ..Options::default() };
        assert_eq!(read("EX 5 nx GET").as_ref(), Ok(&all));
        assert_eq!(read("get NX px 5000"), Ok(all));
        assert!(read("xx keepttl").is_ok_and(|options| options.keeps_ttl));
        for bad in ["nx xx", "xx nx", "ex", "ex 5 px 5", "keepttl ex 5", "ex 5 keepttl", "foo", "get 5"] {
            assert_eq!(read(bad), Err(Refusal::SYNTAX), "{bad}");
        }
        assert_eq!(read("ex 0"), Err(Refusal::expire_time("set")));
    }
}
