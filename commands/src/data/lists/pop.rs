//! The commands that pop elements from the ends of lists or move them to other lists.

use ringhold_model::{value::Kind::Sequence, wire::Edit};

use super::NewPositions;
use crate::{
    Blocking, Prefetch,
    data::{
        ends::{End, MultiPop, pop_one},
        members::{self, OwnedMember},
        prelude::*,
    },
};

pub(in crate::data) const COMMANDS: &[CommandSpec] = &[
    command("blmove", 6, ReadWrite, Keys::PAIR, blmove).moving_data().waiting(Blocking::SOURCE),
    command("blmpop", -5, ReadWrite, Blocking::COUNTED_KEYS.keys, blmpop).waiting(Blocking::COUNTED_KEYS),
    command("blpop", -3, ReadWrite, Blocking::LEADING_KEYS.keys, |cx, args, reply| bpop(cx, args, End::First, reply))
        .waiting(Blocking::LEADING_KEYS),
    command("brpop", -3, ReadWrite, Blocking::LEADING_KEYS.keys, |cx, args, reply| bpop(cx, args, End::Last, reply))
        .waiting(Blocking::LEADING_KEYS),
    command("brpoplpush", 4, ReadWrite, Keys::PAIR, brpoplpush).moving_data().waiting(Blocking::SOURCE),
    command("lmove", 5, ReadWrite, Keys::PAIR, |cx, args, reply| Move::parse(args)?.run(cx, reply)).moving_data(),
    command("lmpop", -4, ReadWrite, Keys::NONE.and_counted_at(1), lmpop),
    command("lpop", -2, ReadWrite, Keys::FIRST, |cx, args, reply| pop(cx, args, End::First, reply)),
    command("rpop", -2, ReadWrite, Keys::FIRST, |cx, args, reply| pop(cx, args, End::Last, reply)),
    command("rpoplpush", 3, ReadWrite, Keys::PAIR, |cx, args, reply| Move::tail_to_head(args).run(cx, reply))
        .moving_data(),
];

const END_NAMES: [&str; 2] = ["left", "right"];

fn reply_element(element: &OwnedMember, reply: &mut Reply) {
    reply.bulk(&element.value);
}

fn pop(cx: &mut Context<'_>, args: &Args<'_>, end: End, reply: &mut Reply) -> Result<(), Error> {
    if args.len() > 2 {
        return Err(Error::arity(cx.name));
    }
    let (key, count) = (args[0], members::pop_count(&args[1..])?);
    let taken = members::take(cx, key, Sequence, &end.pick(count.unwrap_or(1)))?;
    if count.is_none() {
        reply.bulk_or_null(taken.first().map(|element| element.value.as_slice()));
    } else if taken.is_empty() && members::length(cx, key, Sequence)? == 0 {
        reply.null_array();
    } else {
        reply.array(taken.len());
        taken.iter().for_each(|element| reply_element(element, reply));
    }
    Ok(())
}

fn bpop(cx: &mut Context<'_>, args: &Args<'_>, end: End, reply: &mut Reply) -> Result<(), Error> {
    match pop_one(cx, args, Sequence, end)? {
        Some((key, element)) => {
            reply.array(2);
            reply.bulk(key);
            reply_element(&element, reply);
        }
        None => reply.null_array(),
    }
    Ok(())
}

fn lmpop(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    MultiPop::parse(args, END_NAMES)?.run(cx, Sequence, reply_element, reply)
}

fn blmpop(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let pop = MultiPop::parse(&args[1..], END_NAMES)?;
    Blocking::COUNTED_KEYS.timeout(args, cx.environment.now_ms)?;
    pop.attempt(cx, Sequence, reply_element, reply).map(drop)
}

fn blmove(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let movement = Move::parse(args)?;
    Blocking::SOURCE.timeout(args, cx.environment.now_ms)?;
    movement.attempt(cx, reply).map(drop)
}

fn brpoplpush(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    Blocking::SOURCE.timeout(args, cx.environment.now_ms)?;
    Move::tail_to_head(args).attempt(cx, reply).map(drop)
}

/// The move of one element from an end of one list to an end of another, or of the same list.
struct Move<'a> {
    source: &'a [u8],
    destination: &'a [u8],
    from: End,
    to: End,
}

impl<'a> Move<'a> {
    fn tail_to_head(args: &Args<'a>) -> Self {
        Self { source: args[0], destination: args[1], from: End::Last, to: End::First }
    }

    fn parse(args: &Args<'a>) -> Result<Self, Error> {
        let (from, to) = (End::parse(args[2], END_NAMES)?, End::parse(args[3], END_NAMES)?);
        Ok(Self { source: args[0], destination: args[1], from, to })
    }

    /// Like [`Move::attempt`], but also deletes a missing source, which cancels any claim on it.
    fn run(&self, cx: &mut Context<'_>, reply: &mut Reply) -> Result<(), Error> {
        if self.attempt(cx, reply)? { Ok(()) } else { cx.keyspace.remove(self.source) }
    }

    /// Moves an element and replies with it. Returns false if the source list is missing.
    fn attempt(&self, cx: &mut Context<'_>, reply: &mut Reply) -> Result<bool, Error> {
        cx.keyspace.prefetch(&[self.source, self.destination], Prefetch::Meta)?;
        let outermost = members::selected(cx, self.source, Sequence, &self.from.pick(1))?.pop();
        let Some(element) = outermost.map(OwnedMember::from) else {
            reply.null();
            return Ok(false);
        };
        let positions = NewPositions::at(cx, self.destination, self.to, 1)?;
        let mut edit =
            Edit { remove: vec![&element.name], put: positions.members(&[&element.value]), ..Edit::new(Sequence) };
        if self.source != self.destination {
            members::put(cx, self.destination, Sequence, std::mem::take(&mut edit.put))?;
        }
        cx.keyspace.edit(self.source, &edit)?;
        reply_element(&element, reply);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn elements_are_popped_from_either_end() {
        play(
            "
            RPUSH l a b c d e f g h i => 9
            LPOP l => 'a'
            RPOP l 2 => ['i' 'h']
            LPOP l 0 => []
            LPOP l -1 => -ERR value is out of range, must be positive
            LPOP l 1 1 => -ERR wrong number of arguments for 'lpop' command
            LMPOP 2 none l RIGHT => ['l' ['g']]
            LMPOP 1 l MIN => -ERR syntax error
            BLPOP l x => -ERR timeout is not a float or out of range
            BLPOP none l 0 => ['l' 'b']
            BRPOP l 1 => ['l' 'f']
            BLMPOP 0 1 l LEFT COUNT 2 => ['l' ['c' 'd']]
            LPOP l 9 => ['e']
            LPOP l 9 => *nil
            RPOP l => nil
            LMPOP 2 l l LEFT => *nil
            SET text v => OK
            BLPOP l text 1 => -WRONGTYPE
        ",
        );
    }

    #[test]
    fn elements_are_moved_and_the_destination_is_written_first() {
        let mut session = play(
            "
            RPUSH l a b c => 3
            SET text v => OK
            LMOVE l text LEFT LEFT => -WRONGTYPE
            LMOVE none text LEFT LEFT => nil
            LMOVE l m UP LEFT => -ERR syntax error
            RPOPLPUSH l l => 'c'
            LMOVE l l RIGHT RIGHT => 'b'
            BLMOVE l m LEFT RIGHT -1 => -ERR timeout is negative
            BLMOVE l m LEFT RIGHT 0 => 'c'
            BRPOPLPUSH l m 0 => 'b'
            EXPIRE l 10 => 1
            LMOVE l l LEFT RIGHT => 'a'
            TTL l => 10
            LMOVE l m LEFT RIGHT => 'a'
        ",
        );
        assert_eq!(session.writes, [b"m", b"l"]);
        session.play("LRANGE m 0 -1 => ['b' 'c' 'a']\nEXISTS l => 0");
    }
}
