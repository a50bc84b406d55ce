//! Helpers that pop from either end of a list or sorted set, with one or several keys.

use ringhold_model::{
    value::Kind,
    wire::{Pick, Span},
};

use super::{
    members::{self, OwnedMember},
    prelude::*,
};
use crate::{Blocking, Prefetch};

/// A function that appends a popped member to a reply.
pub(super) type ReplyMember = fn(&OwnedMember, &mut Reply);

/// One end of a list or sorted set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    First,
    Last,
}

impl End {
    /// Parses an end from its keyword. `names` has the keywords for [`End::First`] and [`End::Last`], in that order.
    pub(super) fn parse(text: &[u8], names: [&str; 2]) -> Result<Self, Error> {
        match names {
            [first, _] if is(text, first) => Ok(Self::First),
            [_, last] if is(text, last) => Ok(Self::Last),
            _ => Err(Error::SYNTAX),
        }
    }

    /// Selects up to `count` members, starting at this end.
    pub(super) fn pick(self, count: u64) -> Pick<'static> {
        Pick::Ordered { span: Span::Positions(0, -1), is_reverse: self == Self::Last, skip: 0, members_max: count }
    }
}

/// Returns the index of the first key that exists. Fails if that key is not of this kind.
fn first_existing(cx: &mut Context<'_>, keys: &Args<'_>, kind: Kind) -> Result<Option<usize>, Error> {
    cx.keyspace.prefetch(keys, Prefetch::Meta)?;
    for (at, key) in keys.iter().enumerate() {
        if let Some(meta) = cx.keyspace.meta(key)? {
            return if meta.kind == kind { Ok(Some(at)) } else { Err(Error::WRONG_TYPE) };
        }
    }
    Ok(None)
}

/// A pop from the first of several keys that exists.
pub(super) struct MultiPop<'a> {
    keys: &'a Args<'a>,
    end: End,
    count: u64,
}

impl<'a> MultiPop<'a> {
    /// Parses `numkeys key [key ...] end [COUNT count]`.
    pub(super) fn parse(args: &'a Args<'a>, end_names: [&str; 2]) -> Result<Self, Error> {
        let count = number::at_least(1, args[0], "numkeys should be greater than 0")?;
        let Some((keys, [end, options @ ..])) = args[1..].split_at_checked(count as usize) else {
            return Err(Error::SYNTAX);
        };
        let mut pop = Self { keys, end: End::parse(end, end_names)?, count: 1 };
        for (at, option) in options.chunks(2).enumerate() {
            pop.count = match option {
                [name, count] if at == 0 && is(name, "count") => {
                    number::at_least(1, count, "count should be greater than 0")?
                }
                _ => return Err(Error::SYNTAX),
            };
        }
        Ok(pop)
    }

    /// Pops from the first existing key, and replies with that key and the popped members. Returns the missing keys
    /// that it skipped.
    pub(super) fn attempt(
        &self,
        cx: &mut Context<'_>,
        kind: Kind,
        reply_member: ReplyMember,
        reply: &mut Reply,
    ) -> Result<&'a Args<'a>, Error> {
        let Some(at) = first_existing(cx, self.keys, kind)? else {
            reply.null_array();
            return Ok(self.keys);
        };
        let taken = members::take(cx, self.keys[at], kind, &self.end.pick(self.count))?;
        reply.array(2);
        reply.bulk(self.keys[at]);
        reply.array(taken.len());
        taken.iter().for_each(|member| reply_member(member, reply));
        Ok(&self.keys[..at])
    }

    /// Like [`MultiPop::attempt`], but also deletes the missing keys, which cancels any claims on them.
    pub(super) fn run(
        &self,
        cx: &mut Context<'_>,
        kind: Kind,
        reply_member: ReplyMember,
        reply: &mut Reply,
    ) -> Result<(), Error> {
        let missing = self.attempt(cx, kind, reply_member, reply)?;
        members::distinct(missing).iter().try_for_each(|key| cx.keyspace.remove(key))
    }
}

/// Makes one attempt of `BLPOP`, `BRPOP`, `BZPOPMIN` or `BZPOPMAX`. Returns the key and the popped member, if any.
pub(super) fn pop_one<'a>(
    cx: &mut Context<'_>,
    args: &Args<'a>,
    kind: Kind,
    end: End,
) -> Result<Option<(&'a [u8], OwnedMember)>, Error> {
    Blocking::LEADING_KEYS.timeout(args, cx.environment.now_ms)?;
    let keys = &args[..args.len() - 1];
    let Some(at) = first_existing(cx, keys, kind)? else { return Ok(None) };
    Ok(members::take(cx, keys[at], kind, &end.pick(1))?.pop().map(|member| (keys[at], member)))
}
