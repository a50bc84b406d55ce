//! The list commands. A list's elements are the values of a structure's members, whose names are [positions](Position).
//!
//! This file has the pushes and the commands that take an index. `pop` has the pops and moves, and `search` the
//! commands that search by value.

pub(super) mod pop;
pub(super) mod search;

use ringhold_model::{
    members::Member,
    structure::Position,
    value::Kind::Sequence,
    wire::{Edit, Pick, Span},
};

use super::{ends::End, members, prelude::*};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("lindex", 3, Read, Keys::FIRST, lindex),
    command("llen", 2, Read, Keys::FIRST, |cx, args, reply| members::count(cx, args, Sequence, reply)),
    command("lpush", -3, Write, Keys::FIRST, |cx, args, reply| push(cx, args, End::First, reply)),
    command("lpushx", -3, Write, Keys::FIRST, |cx, args, reply| push_existing(cx, args, End::First, reply)),
    command("lrange", 4, Read, Keys::FIRST, lrange),
    command("lset", 4, Write, Keys::FIRST, lset),
    command("ltrim", 4, Write, Keys::FIRST, ltrim),
    command("rpush", -3, Write, Keys::FIRST, |cx, args, reply| push(cx, args, End::Last, reply)),
    command("rpushx", -3, Write, Keys::FIRST, |cx, args, reply| push_existing(cx, args, End::Last, reply)),
];

/// `LREMAT key index` removes the element at an index. Redis has no such command, so only the REST API uses it.
pub(crate) const REMOVE_AT: CommandSpec = command("lremat", 3, Write, Keys::FIRST, lremat);

/// The error for a list whose positions are exhausted, which takes 2^63 pushes at one end without the list ever
/// becoming empty.
const NO_POSITION: Error = Error::of("ERR the list has run out of positions; delete it and create it again");

/// Selects the elements from one index to another, inclusive. Negative indexes count from the end.
const fn range(first: i64, last: i64) -> Pick<'static> {
    Pick::Ordered { span: Span::Positions(first, last), is_reverse: false, skip: 0, members_max: u64::MAX }
}

fn names(cx: &mut Context<'_>, key: &[u8], pick: &Pick<'_>) -> Result<Vec<Vec<u8>>, Error> {
    Ok(members::selected(cx, key, Sequence, pick)?.iter().map(|element| element.name.to_vec()).collect())
}

fn remove_named(cx: &mut Context<'_>, key: &[u8], names: &[Vec<u8>]) -> Result<(), Error> {
    if !names.is_empty() {
        cx.keyspace.edit(key, &Edit { remove: names.iter().map(Vec::as_slice).collect(), ..Edit::new(Sequence) })?;
    }
    Ok(())
}

/// The positions for new elements at one end of a list.
struct NewPositions {
    /// The member names of the new elements, in the order in which they are pushed.
    names: Vec<Vec<u8>>,
    /// The length of the list before the push.
    length: u64,
}

impl NewPositions {
    fn at(cx: &mut Context<'_>, key: &[u8], end: End, count: usize) -> Result<Self, Error> {
        let found = cx.keyspace.pick(key, Sequence, &end.pick(1))?;
        let step = if end == End::First { Position::previous } else { Position::next };
        let first = match found.members.iter().flatten().next() {
            Some(outermost) => Position::from_name(outermost.name).and_then(step),
            None => Some(Position::START),
        };
        let names: Vec<_> = std::iter::successors(first, |at| step(*at)).take(count).map(Position::name).collect();
        if names.len() == count { Ok(Self { names, length: found.length }) } else { Err(NO_POSITION) }
    }

    fn members<'a>(&'a self, elements: &Args<'a>) -> Vec<Member<'a>> {
        self.names.iter().zip(elements).map(|(name, value)| Member { name, value }).collect()
    }
}

fn push(cx: &mut Context<'_>, args: &Args<'_>, end: End, reply: &mut Reply) -> Result<(), Error> {
    let (key, elements) = (args[0], &args[1..]);
    let positions = NewPositions::at(cx, key, end, elements.len())?;
    members::put(cx, key, Sequence, positions.members(elements))?;
    reply.integer(positions.length as i64 + elements.len() as i64);
    Ok(())
}

fn push_existing(cx: &mut Context<'_>, args: &Args<'_>, end: End, reply: &mut Reply) -> Result<(), Error> {
    if members::length(cx, args[0], Sequence)? > 0 {
        return push(cx, args, end, reply);
    }
    reply.integer(0);
    Ok(())
}

fn lrange(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let pick = range(number::integer(args[1])?, number::integer(args[2])?);
    let elements = members::selected(cx, args[0], Sequence, &pick)?;
    reply.array(elements.len());
    elements.iter().for_each(|element| reply.bulk(&element.value));
    Ok(())
}

/// Looks up the element at the index in `args[1]`. Like Redis, it reports an invalid index only if the list exists.
fn at_index<'a>(cx: &'a mut Context<'_>, args: &Args<'_>) -> Result<crate::Members<'a>, Error> {
    let index = number::whole(args[1]);
    let found = cx.keyspace.pick(args[0], Sequence, &index.map_or(Pick::Count, |index| range(index, index)))?;
    if index.is_none() && found.length > 0 { Err(Error::NOT_INTEGER) } else { Ok(found) }
}

fn lindex(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.bulk_or_null(at_index(cx, args)?.members.pop().flatten().map(|element| element.value).as_deref());
    Ok(())
}

/// Returns the member name of the element at the index in `args[1]`, and the length of the list.
fn name_at_index(cx: &mut Context<'_>, args: &Args<'_>) -> Result<(Vec<u8>, u64), Error> {
    let mut found = at_index(cx, args)?;
    let error = Error::of(if found.length == 0 { "ERR no such key" } else { "ERR index out of range" });
    Ok((found.members.pop().flatten().ok_or(error)?.name.to_vec(), found.length))
}

fn lset(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (name, _) = name_at_index(cx, args)?;
    members::put(cx, args[0], Sequence, vec![Member { name: &name, value: args[2] }])?;
    reply.ok();
    Ok(())
}

fn lremat(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (name, length) = name_at_index(cx, args)?;
    reply.integer(1);
    if length == 1 { cx.keyspace.remove(args[0]) } else { remove_named(cx, args[0], &[name]) }
}

fn ltrim(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, span) = (args[0], Span::Positions(number::integer(args[1])?, number::integer(args[2])?));
    let kept = cx.keyspace.pick(key, Sequence, &Pick::Ordered { span, is_reverse: false, skip: 0, members_max: 0 })?;
    reply.ok();
    if kept.matches == 0 {
        return cx.keyspace.remove(key);
    }
    let mut removed = Vec::new();
    for (end, count) in [(End::First, kept.before), (End::Last, kept.length - kept.before - kept.matches)] {
        if count > 0 {
            removed.extend(names(cx, key, &end.pick(count))?);
        }
    }
    remove_named(cx, key, &removed)
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn only_routers_remove_by_index() {
        assert!(crate::find(b"lremat").is_none());
        play(
            "
            lremat l 0 => -ERR no such key
            RPUSH l a b a => 3
            lremat l 3 => -ERR index out of range
            lremat l -1 => 1
            lremat l 0 => 1
            LRANGE l 0 -1 => ['b']
            lremat l 0 => 1
            EXISTS l => 0
            ",
        );
    }

    #[test]
    fn elements_are_pushed_and_found_by_index() {
        play(
            "
            LPUSHX l a => 0
            LINDEX l x => nil
            LSET l 0 a => -ERR no such key
            RPUSH l c d => 2
            EXPIRE l 10 => 1
            LPUSH l b a => 4
            RPUSHX l d '' => 6
            LPUSHX l z => 7
            LLEN l => 7
            TYPE l => list
            LRANGE l 0 -1 => ['z' 'a' 'b' 'c' 'd' 'd' '']
            LRANGE l -100 1 => ['z' 'a']
            LRANGE l 0 -100 => []
            LINDEX l -4 => 'c'
            LINDEX l -8 => nil
            LINDEX l x => -ERR value is not an integer
            LSET l -2 e => OK
            LSET l 7 e => -ERR index out of range
            LTRIM l 0 100 => OK
            LTRIM l 1 -2 => OK
            COPY l m => 1
            LRANGE m 0 -1 => ['a' 'b' 'c' 'd' 'e']
            TTL m => 10
            HGET l a => -WRONGTYPE
            LTRIM l 3 2 => OK
            EXISTS l => 0
            SET text v => OK
            RPUSHX text a => -WRONGTYPE
        ",
        );
    }
}
