//! Implements `ZADD` and `ZINCRBY`.

use std::collections::HashMap;

use ringhold_model::{members::Member, structure::Edited, value::Kind::SortedSet, wire::Edit};

use super::{encode, reply_score, score_of};
use crate::data::{members, prelude::*};

pub(in crate::data) const COMMANDS: &[CommandSpec] = &[
    command("zadd", -4, ReadWrite, Keys::FIRST, |cx, args, reply| add(cx, args, false, reply)),
    command("zincrby", 4, ReadWrite, Keys::FIRST, |cx, args, reply| add(cx, args, true, reply)),
];

/// The name of a member and its encoded score.
type Update<'a> = (&'a [u8], [u8; 8]);

#[derive(Clone, Copy, Debug, Default)]
struct Options {
    /// `NX`: only add new members.
    nx: bool,
    /// `XX`: only update existing members.
    xx: bool,
    /// `GT`: update an existing member only if its score increases.
    gt: bool,
    /// `LT`: update an existing member only if its score decreases.
    lt: bool,
    /// `CH`: count changed members in the reply, in addition to new ones.
    ch: bool,
    /// `INCR`: add to the score, and reply with the sum.
    incr: bool,
}

impl Options {
    /// Consumes the options at the start of `args`, leaving the pairs of scores and members.
    fn parse(args: &mut &Args<'_>, incr: bool) -> Result<Self, Error> {
        let mut options = Self { incr, ..Self::default() };
        while let Some((option, rest)) = args.split_first() {
            match option {
                _ if is(option, "nx") => options.nx = true,
                _ if is(option, "xx") => options.xx = true,
                _ if is(option, "gt") => options.gt = true,
                _ if is(option, "lt") => options.lt = true,
                _ if is(option, "ch") => options.ch = true,
                _ if is(option, "incr") => options.incr = true,
                _ => break,
            }
            *args = rest;
        }
        if args.is_empty() || args.len() % 2 == 1 {
            return Err(Error::SYNTAX);
        }
        if options.nx && options.xx {
            return Err(Error::new("XX and NX options at the same time are not compatible"));
        }
        if (options.gt && options.lt) || (options.nx && (options.gt || options.lt)) {
            return Err(Error::new("GT, LT, and/or NX options at the same time are not compatible"));
        }
        if options.incr && args.len() > 2 {
            return Err(Error::new("INCR option supports a single increment-element pair"));
        }
        Ok(options)
    }

    const fn needs_current_scores(self) -> bool {
        self.nx || self.xx || self.gt || self.lt || self.incr
    }

    /// Returns a member's new score, which may be NaN, or `None` if the options forbid the update.
    fn score(self, current: Option<f64>, given: f64) -> Option<f64> {
        let Some(current) = current else { return (!self.xx).then_some(given) };
        let score = if self.incr { current + given } else { given };
        let is_ruled_out = self.nx || (self.gt && score <= current) || (self.lt && score >= current);
        (!is_ruled_out).then_some(score)
    }
}

fn add(cx: &mut Context<'_>, args: &Args<'_>, incr: bool, reply: &mut Reply) -> Result<(), Error> {
    let (key, mut pairs) = (args[0], &args[1..]);
    let options = Options::parse(&mut pairs, incr)?;
    let parse = |pair: &Args<'_>| encode(number::float(pair[0]).ok_or(Error::NOT_FLOAT)?);
    let mut updates = pairs.chunks(2).map(|pair| Ok((pair[1], parse(pair)?))).collect::<Result<Vec<_>, Error>>()?;
    if options.needs_current_scores() {
        updates = allowed(cx, key, options, &updates)?;
    }
    let put: Vec<_> = updates.iter().map(|(name, value)| Member { name, value }).collect();
    let edited = match put.is_empty() {
        true => Edited::default(),
        false => cx.keyspace.edit(key, &Edit { put, ..Edit::new(SortedSet) })?,
    };
    match updates.first() {
        Some((_, score)) if options.incr => reply_score(reply, score),
        None if options.incr => reply.null(),
        _ => reply.integer(i64::from(edited.added) + if options.ch { edited.changed.into() } else { 0 }),
    }
    Ok(())
}

/// Returns the updates that the options allow, with their final scores. If a member is repeated, each update is checked
/// against the score that the previous one produced.
fn allowed<'a>(
    cx: &mut Context<'_>,
    key: &[u8],
    options: Options,
    given: &[Update<'a>],
) -> Result<Vec<Update<'a>>, Error> {
    let names: Vec<_> = given.iter().map(|(name, _)| *name).collect();
    let stored = members::values(cx, key, SortedSet, &names)?;
    let (mut updates, mut updated) = (Vec::new(), HashMap::new());
    for ((name, given), stored) in given.iter().zip(stored) {
        let current = updated.get(name).copied().or_else(|| stored.as_deref().map(score_of));
        if let Some(score) = options.score(current, score_of(given)) {
            updated.insert(name, score);
            updates.push((*name, encode(score)?));
        }
    }
    Ok(updates)
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn options_decide_which_members_change() {
        play(
            "
            ZADD z XX 1 a => 0
            ZADD z XX INCR 1 a => nil
            EXISTS z => 0
            ZADD z 1 a 2 b 3 a => 2
            ZADD z CH 3 a 4 b 5 c => 2
            ZADD z NX 9 a 1 d 2 d => 1
            ZADD z GT CH 1 a 6 b 5 b => 1
            ZADD z XX LT CH 1 a 9 c 1 e => 1
            ZRANGE z 0 -1 WITHSCORES => ['a' '1' 'd' '1' 'c' '5' 'b' '6']
            ZADD z INCR 0 a => '1'
            ZADD z GT INCR 0 a => nil
            ZINCRBY z 1.5 a => '2.5'
            ZINCRBY z inf a => 'inf'
            ZINCRBY z -inf a => -ERR resulting score is not a number (NaN)
            ZADD z NX INCR -inf a => nil
            ZADD z 1 f 1e400 g => -ERR value is not a valid float
            ZADD z NX XX 1 a => -ERR XX and NX options
            ZADD z NX GT 1 a => -ERR GT, LT, and/or NX options
            ZADD z INCR 1 a 2 b => -ERR INCR option supports a single increment-element pair
            ZADD z 1 a 2 => -ERR syntax error
        ",
        );
    }
}
