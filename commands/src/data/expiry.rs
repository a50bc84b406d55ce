//! The commands that set and read the expiry of a key.

use super::prelude::*;
use crate::{Expiry, Meta, TimeUnit};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("expire", -3, Write, Keys::FIRST, |cx, args, reply| expire(cx, args, TimeUnit::SECONDS, reply)),
    command("expireat", -3, Write, Keys::FIRST, |cx, args, reply| expire(cx, args, TimeUnit::UNIX_SECONDS, reply)),
    command("expiretime", 2, Read, Keys::FIRST, expiretime).without_access().at_primary(),
    command("persist", 2, Write, Keys::FIRST, persist),
    command("pexpire", -3, Write, Keys::FIRST, |cx, args, reply| expire(cx, args, TimeUnit::MILLIS, reply)),
    command("pexpireat", -3, Write, Keys::FIRST, |cx, args, reply| expire(cx, args, TimeUnit::UNIX_MILLIS, reply)),
    command("pexpiretime", 2, Read, Keys::FIRST, pexpiretime).without_access().at_primary(),
    command("pttl", 2, Read, Keys::FIRST, pttl).without_access(),
    command("ttl", 2, Read, Keys::FIRST, ttl).without_access(),
];

fn ttl(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_time(cx, args[0], |meta| meta.ttl_ms.map(rounded_seconds), reply)
}

fn pttl(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_time(cx, args[0], |meta| meta.ttl_ms, reply)
}

fn expiretime(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_time(cx, args[0], |meta| meta.expires_at_ms().map(rounded_seconds), reply)
}

fn pexpiretime(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply_time(cx, args[0], Meta::expires_at_ms, reply)
}

pub(super) const fn rounded_seconds(millis: u64) -> u64 {
    millis.saturating_add(500) / 1_000
}

/// Replies with a time, with -1 if the key does not expire, or with -2 if it is missing.
fn reply_time(
    cx: &mut Context<'_>,
    key: &[u8],
    time: fn(&Meta) -> Option<u64>,
    reply: &mut Reply,
) -> Result<(), Error> {
    reply.integer(cx.keyspace.meta(key)?.map_or(-2, |meta| time(&meta).map_or(-1, |time| time as i64)));
    Ok(())
}

fn persist(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(remove_ttl(cx, args[0])?.into());
    Ok(())
}

/// Makes a key permanent, and returns whether it had a TTL.
pub(super) fn remove_ttl(cx: &mut Context<'_>, key: &[u8]) -> Result<bool, Error> {
    let has_ttl = cx.keyspace.meta(key)?.is_some_and(|meta| meta.ttl_ms.is_some());
    if has_ttl {
        cx.keyspace.touch(key, Expiry::Never)?;
    }
    Ok(has_ttl)
}

fn expire(cx: &mut Context<'_>, args: &Args<'_>, unit: TimeUnit, reply: &mut Reply) -> Result<(), Error> {
    let (key, conditions) = (args[0], Conditions::parse(&args[2..])?);
    let expiry = unit.future_expiry(args[1], cx.environment.now_ms, cx.name)?;
    let meta = cx.keyspace.meta(key)?;
    let applies = meta.is_some_and(|meta| conditions.allow(&meta, expiry));
    match expiry {
        Some(expiry) if applies => cx.keyspace.touch(key, expiry)?,
        None if applies || meta.is_none() => cx.keyspace.remove(key)?,
        _ => {}
    }
    reply.integer(applies.into());
    Ok(())
}

/// The options of `EXPIRE` and `HEXPIRE`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Conditions {
    /// `NX`: apply only if the key has no expiry.
    nx: bool,
    /// `XX`: apply only if the key has an expiry.
    xx: bool,
    /// `GT`: apply only if the new expiry is later. A key without an expiry counts as having an infinite TTL.
    gt: bool,
    /// `LT`: apply only if the new expiry is earlier.
    lt: bool,
}

impl Conditions {
    pub(super) fn parse(options: &Args<'_>) -> Result<Self, Error> {
        let mut conditions = Self::default();
        for option in options {
            match option.to_ascii_lowercase().as_slice() {
                b"nx" => conditions.nx = true,
                b"xx" => conditions.xx = true,
                b"gt" => conditions.gt = true,
                b"lt" => conditions.lt = true,
                _ => {
                    let option = String::from_utf8_lossy(&option[..option.len().min(128)]);
                    return Err(Error::new(format!("Unsupported option {option}")));
                }
            }
        }
        if conditions.nx && (conditions.xx || conditions.gt || conditions.lt) {
            return Err(Error::new("NX and XX, GT or LT options at the same time are not compatible"));
        }
        if conditions.gt && conditions.lt {
            return Err(Error::new("GT and LT options at the same time are not compatible"));
        }
        Ok(conditions)
    }

    /// Returns whether the options allow the key to get this expiry. `None` stands for a time in the past.
    fn allow(self, meta: &Meta, expiry: Option<Expiry>) -> bool {
        let new_ms = match expiry {
            Some(Expiry::At(at_ms)) => at_ms,
            Some(Expiry::After(ttl_ms)) => meta.now_ms.saturating_add(ttl_ms),
            _ => 0,
        };
        self.allow_change(meta.expires_at_ms(), new_ms)
    }

    /// Returns whether the options allow replacing the deadline `current_ms`, if there is one, with `new_ms`.
    pub(super) const fn allow_change(self, current_ms: Option<u64>, new_ms: u64) -> bool {
        let Some(current_ms) = current_ms else { return !self.xx && !self.gt };
        !self.nx && (!self.gt || new_ms > current_ms) && (!self.lt || new_ms < current_ms)
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn conditions_compare_the_moment_of_expiry() {
        let mut session = play(
            "
            EXPIRE k 10 => 0
            TTL k => -2
            SET k v => OK
            PEXPIRETIME k => -1
            PERSIST k => 0
            EXPIRE k 10 XX => 0
            EXPIRE k 10 GT => 0
            EXPIRE k 10 XX LT => 0
            EXPIRE k 100 LT => 1
            EXPIRE k 10 NX => 0
            PEXPIRE k 50000 GT => 0
            PEXPIRE k 50000 XX LT => 1
            EXPIRE k -1 GT => 0
            EXPIREAT k 2000000100 => 1
            EXPIRE k 1 NX GT => -ERR NX and XX, GT or LT options
            EXPIRE k 1 GT LT => -ERR GT and LT options
            EXPIRE k 1 AB => -ERR Unsupported option AB
            EXPIRE k 9223372036854775807 => -ERR invalid expire time in 'expire' command
        ",
        );
        session.keyspace.now_ms += 1_400;
        session.play(
            "
            EXPIREAT k 2000000100 GT => 0
            EXPIREAT k 2000000100 LT => 0
            PEXPIREAT k 2000000100001 GT => 1
            EXPIRETIME k => 2000000100
            PEXPIRETIME k => 2000000100001
            PTTL k => 98601
            TTL k => 99
            PERSIST k => 1
            EXPIREAT k 1 => 1
            EXISTS k => 0
        ",
        );
    }
}
