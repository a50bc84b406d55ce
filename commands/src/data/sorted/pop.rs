//! The commands that pop the members with the lowest or highest scores from sorted sets.

use ringhold_model::value::Kind::SortedSet;

use super::reply_score;
use crate::{
    Blocking,
    data::{
        ends::{End, MultiPop, pop_one},
        members::{self, OwnedMember},
        prelude::*,
    },
};

pub(in crate::data) const COMMANDS: &[CommandSpec] = &[
    command("bzmpop", -5, ReadWrite, Blocking::COUNTED_KEYS.keys, bzmpop).waiting(Blocking::COUNTED_KEYS),
    command("bzpopmax", -3, ReadWrite, Blocking::LEADING_KEYS.keys, |cx, args, reply| {
        bzpop(cx, args, End::Last, reply)
    })
    .waiting(Blocking::LEADING_KEYS),
    command("bzpopmin", -3, ReadWrite, Blocking::LEADING_KEYS.keys, |cx, args, reply| {
        bzpop(cx, args, End::First, reply)
    })
    .waiting(Blocking::LEADING_KEYS),
    command("zmpop", -4, ReadWrite, Keys::NONE.and_counted_at(1), zmpop),
    command("zpopmax", -2, ReadWrite, Keys::FIRST, |cx, args, reply| pop(cx, args, End::Last, reply)),
    command("zpopmin", -2, ReadWrite, Keys::FIRST, |cx, args, reply| pop(cx, args, End::First, reply)),
];

const END_NAMES: [&str; 2] = ["min", "max"];

fn pop(cx: &mut Context<'_>, args: &Args<'_>, end: End, reply: &mut Reply) -> Result<(), Error> {
    let count = members::pop_count(&args[1..])?;
    let taken = members::take(cx, args[0], SortedSet, &end.pick(count.unwrap_or(1)))?;
    match (taken.first(), count) {
        (Some(member), None) => reply_pair(member, reply),
        _ => members::reply_members(
            &taken.iter().map(OwnedMember::borrowed).collect::<Vec<_>>(),
            Some(reply_score),
            reply,
        ),
    }
    Ok(())
}

fn zmpop(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    MultiPop::parse(args, END_NAMES)?.run(cx, SortedSet, reply_pair, reply)
}

fn bzmpop(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let pop = MultiPop::parse(&args[1..], END_NAMES)?;
    Blocking::COUNTED_KEYS.timeout(args, cx.environment.now_ms)?;
    pop.attempt(cx, SortedSet, reply_pair, reply).map(drop)
}

fn bzpop(cx: &mut Context<'_>, args: &Args<'_>, end: End, reply: &mut Reply) -> Result<(), Error> {
    match pop_one(cx, args, SortedSet, end)? {
        Some((key, member)) => {
            reply.array(3);
            reply.bulk(key);
            reply.bulk(&member.name);
            reply_score(reply, &member.value);
        }
        None => reply.null_array(),
    }
    Ok(())
}

fn reply_pair(member: &OwnedMember, reply: &mut Reply) {
    reply.array(2);
    reply.bulk(&member.name);
    reply_score(reply, &member.value);
}

#[cfg(test)]
mod tests {
    use crate::{Protocol, transcript::play};

    #[test]
    fn members_are_popped_from_either_end() {
        let mut session = play(
            "
            ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g => 7
            ZPOPMIN z => ['a' '1']
            ZPOPMAX z 2 => ['g' '7' 'f' '6']
            ZPOPMIN z 0 => []
            ZPOPMIN none => []
            ZPOPMIN z -1 => -ERR value is out of range, must be positive
            SET text v => OK
            ZMPOP 3 none z text MAX => ['z' [['e' '5']]]
            ZMPOP 3 none text z MAX => -WRONGTYPE
            ZMPOP 1 none MIN => *nil
            ZMPOP 0 z MIN => -ERR numkeys should be greater than 0
            ZMPOP 3 z MIN => -ERR syntax error
            ZMPOP 1 z MIN COUNT 0 => -ERR count should be greater than 0
        ",
        );
        session.protocol = Protocol::Resp3;
        session.play(
            "
            ZPOPMIN z => ['b' ,2]
            ZPOPMIN z 1 => [['c' ,3]]
            ZMPOP 1 z MIN COUNT 9 => ['z' [['d' ,4]]]
        ",
        );
    }

    #[test]
    fn blocking_pops_make_one_attempt() {
        play(
            "
            ZADD z 1 a 2 b 3 c => 3
            BZPOPMIN z -1 => -ERR timeout is negative
            BZMPOP x 1 z MIN => -ERR timeout is not a float or out of range
            BZPOPMIN none z 0 => ['z' 'a' '1']
            BZPOPMAX z 0.5 => ['z' 'c' '3']
            BZMPOP 1 2 none z MIN COUNT 2 => ['z' [['b' '2']]]
            BZPOPMAX z 0 => *nil
            BZMPOP 0 1 z MAX => *nil
        ",
        );
    }

    #[test]
    fn a_large_pop_is_complete() {
        let pairs: Vec<_> = (0..12_000).map(|number| format!("{number} m{number}")).collect();
        let mut session = play(&format!("ZADD z {} => 12000", pairs.join(" ")));
        assert_eq!(session.run("ZPOPMIN z 11000").matches('m').count(), 11_000);
        session.play("ZRANGE z 0 0 => ['m11000']\nZCARD z => 1000");
    }
}
