//! The list commands that search for an element: `LPOS`, `LREM` and `LINSERT`.

use ringhold_model::{
    members::Member,
    structure::Position,
    value::Kind::Sequence,
    wire::{Edit, Pick, Span},
};

use super::{NO_POSITION, range, remove_named};
use crate::data::{
    ends::End,
    members::{self, OwnedMember},
    prelude::*,
};

pub(in crate::data) const COMMANDS: &[CommandSpec] = &[
    command("linsert", 5, Write, Keys::FIRST, linsert),
    command("lpos", -3, Read, Keys::FIRST, lpos),
    command("lrem", 4, Write, Keys::FIRST, lrem),
];

/// The number of elements that a search reads first. Each further read is eight times as large, so an early match is cheap.
const FIRST_PAGE: u64 = 128;
/// The most elements, and roughly the most bytes, that one read takes. Small pages stay in the CPU cache, and within what
/// a node lets one read select.
const PAGE_MAX: (u64, u64) = (8_192, 512 << 10);

struct Search<'a> {
    element: &'a [u8],
    from: End,
    matches_max: u64,
    /// The maximum number of elements to compare.
    compared_max: u64,
}

/// An element that a search has found.
struct Match {
    /// The element's index from the head of the list.
    index: u64,
    name: Vec<u8>,
}

impl Search<'_> {
    /// Returns the matches in the order of the search, and the length of the list.
    fn run(&self, cx: &mut Context<'_>, key: &[u8]) -> Result<(Vec<Match>, u64), Error> {
        let (mut matches, mut skip, is_reverse) = (Vec::new(), 0, self.from == End::Last);
        let mut page = FIRST_PAGE;
        loop {
            let members_max = page.min(self.compared_max - skip);
            let pick = Pick::Ordered { span: Span::Positions(0, -1), is_reverse, skip, members_max };
            let found = cx.keyspace.pick(key, Sequence, &pick)?;
            let equal = found.members.iter().flatten().zip(skip..).filter(|(member, _)| member.value == self.element);
            for (member, at) in equal {
                let index = if is_reverse { found.length - 1 - at } else { at };
                matches.push(Match { index, name: member.name.to_vec() });
                if matches.len() as u64 == self.matches_max {
                    return Ok((matches, found.length));
                }
            }
            let bytes: usize =
                found.members.iter().flatten().map(|member| member.name.len() + member.value.len()).sum();
            let fitting = members_max * PAGE_MAX.1 / bytes.max(1) as u64;
            (skip, page) = (skip + members_max, (page * 8).min(PAGE_MAX.0).min(fitting).max(1));
            if skip >= found.length.min(self.compared_max) {
                return Ok((matches, found.length));
            }
        }
    }
}

/// Converts a Redis limit, in which 0 means "no limit".
const fn limit(number: u64) -> u64 {
    if number == 0 { u64::MAX } else { number }
}

/// Parses a signed count. Returns the end to search from (the tail if the count is negative) and the count's absolute
/// value.
fn directed(text: &[u8]) -> Result<(End, u64), Error> {
    match number::integer(text)? {
        i64::MIN => {
            Err(Error::new(format!("value is out of range, value must between {} and {}", -i64::MAX, i64::MAX)))
        }
        number => Ok((if number < 0 { End::Last } else { End::First }, number.unsigned_abs())),
    }
}

fn lpos(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (mut from, mut rank, mut count, mut compared_max) = (End::First, 1, None, u64::MAX);
    for option in args[2..].chunks(2) {
        match option {
            [name, value] if is(name, "rank") => (from, rank) = directed(value)?,
            [name, value] if is(name, "count") => {
                count = Some(limit(number::at_least(0, value, "COUNT can't be negative")?))
            }
            [name, value] if is(name, "maxlen") => {
                compared_max = limit(number::at_least(0, value, "MAXLEN can't be negative")?)
            }
            _ => return Err(Error::SYNTAX),
        }
        if rank == 0 {
            return Err(Error::new(
                "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start \
                 from the end of the list",
            ));
        }
    }
    let matches_max = count.unwrap_or(1).saturating_add(rank - 1);
    let (matches, _) = Search { element: args[1], from, matches_max, compared_max }.run(cx, args[0])?;
    let matches = matches.get(rank as usize - 1..).unwrap_or_default();
    match count {
        Some(_) => reply.array(matches.len()),
        None if matches.is_empty() => reply.null(),
        None => {}
    }
    matches.iter().for_each(|found| reply.integer(found.index as i64));
    Ok(())
}

fn lrem(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, (from, count)) = (args[0], directed(args[1])?);
    let search = Search { element: args[2], from, matches_max: limit(count), compared_max: u64::MAX };
    let (matches, length) = search.run(cx, key)?;
    reply.integer(matches.len() as i64);
    if matches.len() as u64 == length {
        return cx.keyspace.remove(key);
    }
    remove_named(cx, key, &matches.into_iter().map(|found| found.name).collect::<Vec<_>>())
}

fn linsert(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, side) = (args[0], End::parse(args[1], ["before", "after"])?);
    let search = Search { element: args[2], from: End::First, matches_max: 1, compared_max: u64::MAX };
    let (matches, length) = search.run(cx, key)?;
    match matches.first() {
        Some(pivot) => {
            insert(cx, key, pivot.index as usize + usize::from(side == End::Last), args[3])?;
            reply.integer(length as i64 + 1);
        }
        None => reply.integer(if length == 0 { 0 } else { -1 }),
    }
    Ok(())
}

/// Inserts an element at `index`. If there is no free position between the two neighbouring elements, it renumbers a
/// growing number of the surrounding elements until there is space.
fn insert(cx: &mut Context<'_>, key: &[u8], index: usize, element: &[u8]) -> Result<(), Error> {
    let position = |element: Option<&OwnedMember>| element.and_then(|element| Position::from_name(&element.name));
    let mut reach = 0;
    loop {
        // Renumber up to `reach` elements on each side, between two outer elements that keep their positions.
        let first = index.saturating_sub(reach + 1);
        let window = members::selected(cx, key, Sequence, &range(first as i64, (index + reach) as i64))?;
        let window: Vec<OwnedMember> = window.into_iter().map(Into::into).collect();
        let (mut left, mut right) = window.split_at_checked(index - first).ok_or(NO_POSITION)?;
        let before = if left.len() > reach { position(left.split_off_first()) } else { None };
        let after = if right.len() > reach { position(right.split_off_last()) } else { None };
        if let Some(positions) = Position::spread(before, after, left.len() + 1 + right.len()) {
            let names: Vec<_> = positions.into_iter().map(Position::name).collect();
            let mut values: Vec<_> = left.iter().chain(right).map(|moved| moved.value.as_slice()).collect();
            values.insert(left.len(), element);
            let edit = Edit {
                remove: left.iter().chain(right).map(|moved| moved.name.as_slice()).collect(),
                put: names.iter().zip(values).map(|(name, value)| Member { name, value }).collect(),
                ..Edit::new(Sequence)
            };
            return cx.keyspace.edit(key, &edit).map(drop);
        }
        // The loop terminates, because renumbering the whole list always succeeds.
        reach = (reach * 4).max(16);
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn elements_are_found_removed_and_inserted() {
        play(
            "
            LINSERT l BEFORE a x => 0
            LPOS l a COUNT 1 => []
            RPUSH l a b c b b => 5
            LPOS l b => 1
            LPOS l b RANK 4 => nil
            LPOS l b RANK -2 COUNT 0 => [3 1]
            LPOS l b COUNT 5 MAXLEN 4 => [1 3]
            LPOS l b RANK 0 => -ERR RANK can't be zero
            LPOS l b COUNT -1 => -ERR COUNT can't be negative
            LPOS l b MAXLEN => -ERR syntax error
            LREM l -2 b => 2
            LREM l 1 x => 0
            LINSERT l BEFORE a 1 => 4
            LINSERT l AFTER c 3 => 5
            LINSERT l AFTER a 1 => 6
            LINSERT l AFTER x 1 => -1
            LINSERT l NEAR a 1 => -ERR syntax error
            LRANGE l 0 -1 => ['1' 'a' '1' 'b' 'c' '3']
            LREM l 0 1 => 2
            LLEN l => 4
        ",
        );
    }

    #[test]
    fn repeated_insertions_at_one_place_keep_the_order_and_the_ttl() {
        for (side, padding) in [("BEFORE", 0), ("AFTER", 0), ("BEFORE", 150), ("AFTER", 150)] {
            let mut expected = vec!["x".to_owned(); 2 * padding + 3];
            expected[padding + 1] = "pivot".to_owned();
            let mut session = play(&format!("RPUSH l {} => {}\nEXPIRE l 10 => 1", expected.join(" "), expected.len()));
            for number in 0..200 {
                let at = expected.iter().position(|element| element == "pivot").unwrap();
                expected.insert(at + usize::from(side == "AFTER"), number.to_string());
                session.play(&format!("LINSERT l {side} pivot {number} => {}", expected.len()));
            }
            session.play(&format!("LRANGE l 0 -1 => ['{}']\nTTL l => 10", expected.join("' '")));
        }
    }
}
