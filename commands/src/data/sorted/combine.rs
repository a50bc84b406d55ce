//! Unions, intersections and differences of sorted sets.

use ringhold_model::value::Kind::SortedSet;

use super::{encode, reply_score};
use crate::{
    Member,
    data::{
        algebra::{
            Aggregate, Combination,
            Operation::{self, Difference, Intersection, Union},
            count_limit,
        },
        members,
        prelude::*,
    },
};

const SOURCES: Keys = Keys::NONE.and_counted_at(1);
const DESTINATION_AND_SOURCES: Keys = Keys::FIRST.and_counted_at(2);

pub(in crate::data) const COMMANDS: &[CommandSpec] = &[
    command("zdiff", -3, Read, SOURCES, |cx, args, reply| read(cx, args, Difference, reply)),
    command("zdiffstore", -4, ReadWrite, DESTINATION_AND_SOURCES, |cx, args, reply| store(cx, args, Difference, reply)),
    command("zinter", -3, Read, SOURCES, |cx, args, reply| read(cx, args, Intersection, reply)),
    command("zintercard", -3, Read, SOURCES, zintercard),
    command("zinterstore", -4, ReadWrite, DESTINATION_AND_SOURCES, |cx, args, reply| {
        store(cx, args, Intersection, reply)
    }),
    command("zunion", -3, Read, SOURCES, |cx, args, reply| read(cx, args, Union, reply)),
    command("zunionstore", -4, ReadWrite, DESTINATION_AND_SOURCES, |cx, args, reply| store(cx, args, Union, reply)),
];

/// Looks up the keys after `numkeys`, and leaves the options in `args`.
fn sources<'a>(cx: &mut Context<'_>, args: &mut &Args<'a>, operation: Operation) -> Result<Combination<'a>, Error> {
    let count = usize::try_from(number::integer(args[0])?).ok().filter(|count| *count > 0);
    let count = count.ok_or_else(|| Error::new(format!("at least 1 input key is needed for '{}' command", cx.name)))?;
    let keys = args.split_off(..=count).ok_or(Error::SYNTAX)?;
    Combination::new(cx, operation, &keys[1..], SortedSet)
}

/// The result of a union, intersection or difference of sorted sets.
struct Combined {
    /// The encoded score and the name of each member, sorted by score and then by name.
    members: Vec<([u8; 8], Vec<u8>)>,
    with_scores: bool,
}

impl Combined {
    fn new(cx: &mut Context<'_>, mut args: &Args<'_>, operation: Operation, is_stored: bool) -> Result<Self, Error> {
        let mut combination = sources(cx, &mut args, operation)?;
        let mut with_scores = false;
        while let Some(option) = args.split_off_first() {
            match option.to_ascii_lowercase().as_slice() {
                b"weights" if operation != Difference => {
                    let weights = args.split_off(..combination.sources.len()).ok_or(Error::SYNTAX)?;
                    for (source, weight) in combination.sources.iter_mut().zip(weights) {
                        source.weight = number::float(weight).ok_or(Error::of("ERR weight value is not a float"))?;
                    }
                }
                b"aggregate" if operation != Difference => {
                    combination.aggregate = match args.split_off_first() {
                        Some(name) if is(name, "sum") => Aggregate::Sum,
                        Some(name) if is(name, "min") => Aggregate::Min,
                        Some(name) if is(name, "max") => Aggregate::Max,
                        _ => return Err(Error::SYNTAX),
                    };
                }
                b"withscores" if !is_stored => with_scores = true,
                _ => return Err(Error::SYNTAX),
            }
        }
        let members = combination.run(cx)?.into_iter().map(|member| Ok((encode(member.score)?, member.name)));
        let mut members = members.collect::<Result<Vec<_>, Error>>()?;
        members.sort_unstable();
        Ok(Self { members, with_scores })
    }

    fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.members.iter().map(|(score, name)| Member { name, value: score.into() })
    }
}

fn read(cx: &mut Context<'_>, args: &Args<'_>, operation: Operation, reply: &mut Reply) -> Result<(), Error> {
    let result = Combined::new(cx, args, operation, false)?;
    members::reply_members(&result.members().collect::<Vec<_>>(), result.with_scores.then_some(reply_score), reply);
    Ok(())
}

fn store(cx: &mut Context<'_>, args: &Args<'_>, operation: Operation, reply: &mut Reply) -> Result<(), Error> {
    let result = Combined::new(cx, &args[1..], operation, true)?;
    reply.integer(result.members.len() as i64);
    members::replace(cx, args[0], SortedSet, &members::pack(result.members()))
}

fn zintercard(cx: &mut Context<'_>, mut args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let combination = sources(cx, &mut args, Intersection)?;
    let limit = count_limit(args)?;
    reply.integer(combination.run(cx)?.len().min(limit) as i64);
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn sorted_sets_are_combined_with_each_other_and_with_sets() {
        play(
            "
            ZADD a 1 x 2 y 3 z => 3
            ZADD b 10 y inf z => 2
            SADD s x w => 2
            ZUNION 3 a s none WITHSCORES => ['w' '1' 'x' '2' 'y' '2' 'z' '3']
            ZUNION 2 a b WEIGHTS 2 0 WITHSCORES => ['x' '2' 'y' '4' 'z' '6']
            ZINTER 2 a b AGGREGATE MAX WITHSCORES => ['y' '10' 'z' 'inf']
            ZINTER 2 b b WEIGHTS 1 -1 WITHSCORES => ['y' '0' 'z' '0']
            ZDIFF 2 a s WITHSCORES => ['y' '2' 'z' '3']
            ZINTERCARD 2 a b => 2
            ZINTERCARD 2 a b LIMIT 1 => 1
            ZUNIONSTORE d 2 a b AGGREGATE MIN => 3
            ZINTERSTORE d 2 d s WEIGHTS 1 5 => 1
            ZSCORE d x => '6'
            ZDIFFSTORE d 2 d a => 0
            EXISTS d => 0
            ZUNION 0 a => -ERR at least 1 input key is needed for 'zunion' command
            ZUNION 9223372036854775807 a => -ERR syntax error
            ZUNION 1 a WEIGHTS x => -ERR weight value is not a float
            ZDIFF 1 a WEIGHTS 1 => -ERR syntax error
            ZUNIONSTORE d 1 a WITHSCORES => -ERR syntax error
            HSET h f v => 1
            ZINTER 2 none h => -WRONGTYPE
        ",
        );
    }
}
