//! The fast path: maps the most common commands onto single built-in actions, which all backends and the nodes of every
//! release support.
//!
//! Outside `MULTI` and scripts, this file takes the following commands before the `commands` crate sees them:
//!
//! | group | commands |
//! | --- | --- |
//! | strings | `GET`, `SETNX`, `SETEX`, `PSETEX`, and `SET` with no options other than `NX`, `XX` and a TTL |
//! | counters | `INCR`, `DECR`, `INCRBY`, `DECRBY` |
//! | keys | `DEL`, `UNLINK` and `EXISTS` with one key; `EXPIRE` and `PEXPIRE` without options |
//! | hashes and sets | `HSET`, `HMSET`, `HDEL`, `SADD`, `SREM` |
//!
//! **A change to one of these commands must be made in both places**: here, and in its function in the `commands`
//! crate. The two must behave identically, because that function still runs in transactions and scripts, for other
//! options, for invalid arguments, and when a node declines the action.

use bytes::Bytes;
use ringhold_commands::{Error, Expiry, Reply, SetCondition, SetOptions, TimeUnit, Value, number};
use ringhold_model::{
    members::Member,
    value::Kind,
    wire::{Action, Condition, Conflict, Edit, NewRecord, Pick, Ttl},
};
use ringhold_router_core::cache::{Outcome, wall_ms};
use smallvec::SmallVec;

use crate::errors::unexpected;

/// Writes the reply for the outcome of an action.
pub(crate) type WriteReply = fn(Outcome<'_>, &mut Reply) -> Result<(), Error>;

/// Returns the action on the key `args[0]` and the function that writes its reply, or `None` if the command is not on
/// the fast path.
pub(crate) fn direct<'r>(name: &str, args: &'r [Bytes]) -> Option<(Action<'r>, WriteReply)> {
    let expiry = |unit: TimeUnit, time: &[u8]| unit.expiry(time, wall_ms(), name).ok().and_then(Expiry::ttl);
    Some(match (name, args) {
        ("get", [_]) => (Action::Get, value_or_nil),
        ("set", [_, value]) => (set(value, Ttl::Never, None), ok_or_nil),
        ("set", [_, value, options @ ..]) => (set_with_options(value, options)?, ok_or_nil),
        ("setnx", [_, value]) => (set(value, Ttl::Never, Some(Condition::Absent)), one_or_zero),
        ("setex", [_, time, value]) => (set(value, expiry(TimeUnit::SECONDS, time)?, None), ok_or_nil),
        ("psetex", [_, time, value]) => (set(value, expiry(TimeUnit::MILLIS, time)?, None), ok_or_nil),
        ("del" | "unlink", [_]) => (Action::Delete { n: 0, when: Vec::new() }, one_or_zero),
        ("exists", [_]) => (Action::Pick(Pick::Nothing), one_or_zero),
        ("expire", [_, time]) => (touch(expiry(TimeUnit::SECONDS, time)?), one_or_zero),
        ("pexpire", [_, time]) => (touch(expiry(TimeUnit::MILLIS, time)?), one_or_zero),
        ("incr", [_]) => (increment(1), sum),
        ("decr", [_]) => (increment(-1), sum),
        ("incrby", [_, by]) => (increment(number::whole(by)?), sum),
        ("decrby", [_, by]) => (increment(number::whole(by)?.checked_neg()?), sum),
        ("hset", [_, pairs @ ..]) => (put_fields(pairs)?, added),
        ("hmset", [_, pairs @ ..]) => (put_fields(pairs)?, ok),
        ("sadd", [_, names @ ..]) => (put(Kind::Set, names.iter().map(|name| Member { name, value: &[] })), added),
        ("hdel", [_, names @ ..]) => (remove(Kind::Hash, names), removed),
        ("srem", [_, names @ ..]) => (remove(Kind::Set, names), removed),
        _ => return None,
    })
}

/// Returns the action that stores a plain value, replacing any existing item.
pub(super) fn set(value: &[u8], ttl: Ttl, when: Option<Condition>) -> Action<'_> {
    let (kind, value) = Kind::of(value);
    Action::Set { n: 0, record: NewRecord { ttl, when: when.into_iter().collect(), ..NewRecord::new(value, kind) } }
}

fn set_with_options<'r>(value: &'r [u8], options: &[Bytes]) -> Option<Action<'r>> {
    let options: SmallVec<&[u8], 4> = options.iter().map(AsRef::as_ref).collect();
    let options = SetOptions::parse(&options, wall_ms()).ok().filter(|options| !options.returns_previous)?;
    let when = match options.condition {
        None => None,
        Some(SetCondition::Absent) => Some(Condition::Absent),
        Some(SetCondition::Present) => Some(Condition::Present),
        Some(_) => return None,
    };
    Some(set(value, options.expiry.ttl()?, when))
}

const fn touch(ttl: Ttl) -> Action<'static> {
    Action::Touch { n: 0, ttl, when: Vec::new() }
}

fn increment(by: i64) -> Action<'static> {
    // `Kind::String` asks the node to also increment a JSON string of digits. A new counter is stored as a number.
    let record = NewRecord { ttl: Ttl::Never, ..NewRecord::new(b"0", Kind::String) };
    Action::Increment { n: 0, by, initial: 0, record }
}

fn put<'r>(kind: Kind, members: impl Iterator<Item = Member<'r>>) -> Action<'r> {
    Action::Edit { n: 0, edit: Edit { put: members.collect(), ..Edit::new(kind) } }
}

fn put_fields(pairs: &[Bytes]) -> Option<Action<'_>> {
    let (pairs, []) = pairs.as_chunks() else { return None };
    Some(put(Kind::Hash, pairs.iter().map(|[name, value]| Member { name, value })))
}

fn remove(kind: Kind, names: &[Bytes]) -> Action<'_> {
    Action::Edit { n: 0, edit: Edit { remove: names.iter().map(AsRef::as_ref).collect(), ..Edit::new(kind) } }
}

pub(super) fn value_or_nil(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Error> {
    match outcome {
        Outcome::Hit(item) if item.data_type.is_structure() => return Err(Error::WRONG_TYPE),
        Outcome::Hit(item) => reply.bulk(&Value { kind: item.data_type, stored: item.value }.bytes()),
        Outcome::Miss => reply.null(),
        other => return Err(unexpected(&other)),
    }
    Ok(())
}

/// Returns whether an action found its key and met its conditions.
pub(super) fn is_done(outcome: &Outcome<'_>) -> Result<bool, Error> {
    match outcome {
        Outcome::Hit(_) | Outcome::Stored { .. } | Outcome::Touched { .. } | Outcome::Deleted { found: true } => {
            Ok(true)
        }
        Outcome::Conflict(Conflict::Unmet { .. }) | Outcome::Miss | Outcome::Deleted { found: false } => Ok(false),
        other => Err(unexpected(other)),
    }
}

pub(super) fn ok_or_nil(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Error> {
    is_done(&outcome).map(|is_done| if is_done { reply.ok() } else { reply.null() })
}

fn one_or_zero(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Error> {
    is_done(&outcome).map(|is_done| reply.integer(is_done.into()))
}

fn sum(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Error> {
    let Outcome::Counted { value, .. } = outcome else { return Err(unexpected(&outcome)) };
    reply.integer(value);
    Ok(())
}

/// Returns the numbers of members that an edit has added and removed.
fn edited(outcome: &Outcome<'_>) -> Result<(u32, u32), Error> {
    match *outcome {
        Outcome::Edited { added, removed, .. } => Ok((added, removed)),
        Outcome::Miss => Ok((0, 0)),
        ref other => Err(unexpected(other)),
    }
}

fn added(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Error> {
    edited(&outcome).map(|(added, _)| reply.integer(added.into()))
}

fn removed(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Error> {
    edited(&outcome).map(|(_, removed)| reply.integer(removed.into()))
}

fn ok(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Error> {
    edited(&outcome).map(|_| reply.ok())
}
