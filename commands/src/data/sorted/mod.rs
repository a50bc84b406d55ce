//! Sorted sets, whose members are ordered by score, and by name among equal scores. This file has the commands on single members.

pub(super) mod add;
pub(super) mod combine;
pub(super) mod pop;
pub(super) mod range;
mod span;

use ringhold_model::{
    members::Score,
    value::Kind::SortedSet,
    wire::{Pick, Span},
};

use super::{members, prelude::*};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("zcard", 2, Read, Keys::FIRST, |cx, args, reply| members::count(cx, args, SortedSet, reply)),
    command("zmscore", -3, Read, Keys::FIRST, zmscore),
    command("zrandmember", -2, Read, Keys::FIRST, |cx, args, reply| members::random(cx, args, SortedSet, reply)),
    command("zrank", -3, Read, Keys::FIRST, |cx, args, reply| rank(cx, args, false, reply)),
    command("zrem", -3, Write, Keys::FIRST, |cx, args, reply| members::remove(cx, args, SortedSet, reply)),
    command("zrevrank", -3, Read, Keys::FIRST, |cx, args, reply| rank(cx, args, true, reply)),
    command("zscan", -3, Read, Keys::FIRST, |cx, args, reply| members::scan(cx, args, SortedSet, reply)),
    command("zscore", 3, Read, Keys::FIRST, reply_scores),
];

/// Decodes a member's value as its score.
pub(super) fn score_of(value: &[u8]) -> f64 {
    Score::from_bytes(value).map_or(0.0, Score::get)
}

/// Encodes a score as the value of a member.
fn encode(score: f64) -> Result<[u8; 8], Error> {
    Score::new(score).map(Score::to_bytes).ok_or(Error::of("ERR resulting score is not a number (NaN)"))
}

pub(super) fn reply_score(reply: &mut Reply, value: &[u8]) {
    reply.double(score_of(value));
}

fn zmscore(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.array(args.len() - 1);
    reply_scores(cx, args, reply)
}

/// Appends the score, or null, for each member named after the key.
fn reply_scores(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    for value in members::values(cx, args[0], SortedSet, &args[1..])? {
        match value {
            Some(value) => reply_score(reply, &value),
            None => reply.null(),
        }
    }
    Ok(())
}

fn rank(cx: &mut Context<'_>, args: &Args<'_>, is_reverse: bool, reply: &mut Reply) -> Result<(), Error> {
    let with_score = match &args[2..] {
        [] => false,
        [option] if is(option, "withscore") => true,
        [_] => return Err(Error::SYNTAX),
        _ => return Err(Error::arity(cx.name)),
    };
    let pick = Pick::Ordered { span: Span::Member(args[1]), is_reverse, skip: 0, members_max: 1 };
    let found = cx.keyspace.pick(args[0], SortedSet, &pick)?;
    match (found.members.iter().flatten().next(), with_score) {
        (Some(member), true) => {
            reply.array(2);
            reply.integer(found.before as i64);
            reply_score(reply, &member.value);
        }
        (Some(_), false) => reply.integer(found.before as i64),
        (None, true) => reply.null_array(),
        (None, false) => reply.null(),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn members_have_scores_and_ranks() {
        play(
            "
            ZADD z 1.5 a 1800000000 b -inf c => 3
            ZCARD z => 3
            ZSCORE z b => '1800000000'
            ZSCORE none b => nil
            ZMSCORE z a x c => ['1.5' nil '-inf']
            ZRANK z b => 2
            ZREVRANK z b => 0
            ZRANK z x => nil
            ZSCAN z 0 MATCH a => ['0' ['a' '1.5']]
            ZREM z b c x => 2
            ZRANDMEMBER z 2 WITHSCORES => ['a' '1.5']
            ZRANK z a WITHSCORE => [0 '1.5']
            ZRANK z x WITHSCORE => *nil
            ZRANK z a WITHSCORES => -ERR syntax error
        ",
        );
    }
}
