//! The commands that read, count, copy and remove ranges of a sorted set.

use ringhold_model::{value::Kind::SortedSet, wire::Pick};

use super::{
    reply_score,
    span::{self, By},
};
use crate::data::{members, prelude::*};

pub(in crate::data) const COMMANDS: &[CommandSpec] = &[
    command("zcount", 4, Read, Keys::FIRST, |cx, args, reply| count(cx, args, By::Score, reply)),
    command("zlexcount", 4, Read, Keys::FIRST, |cx, args, reply| count(cx, args, By::Name, reply)),
    command("zrange", -4, Read, Keys::FIRST, |cx, args, reply| read(cx, args, None, reply)),
    command("zrangebylex", -4, Read, Keys::FIRST, |cx, args, reply| read(cx, args, forward(By::Name), reply)),
    command("zrangebyscore", -4, Read, Keys::FIRST, |cx, args, reply| read(cx, args, forward(By::Score), reply)),
    command("zrangestore", -5, ReadWrite, Keys::PAIR, zrangestore),
    command("zremrangebylex", 4, Write, Keys::FIRST, |cx, args, reply| remove(cx, args, By::Name, reply)),
    command("zremrangebyrank", 4, Write, Keys::FIRST, |cx, args, reply| remove(cx, args, By::Rank, reply)),
    command("zremrangebyscore", 4, Write, Keys::FIRST, |cx, args, reply| remove(cx, args, By::Score, reply)),
    command("zrevrange", -4, Read, Keys::FIRST, |cx, args, reply| read(cx, args, reverse(By::Rank), reply)),
    command("zrevrangebylex", -4, Read, Keys::FIRST, |cx, args, reply| read(cx, args, reverse(By::Name), reply)),
    command("zrevrangebyscore", -4, Read, Keys::FIRST, |cx, args, reply| read(cx, args, reverse(By::Score), reply)),
];

/// The sort key and direction of a range query. `ZRANGE` takes them as options, and older commands such as
/// `ZREVRANGEBYSCORE` imply them by their name.
#[derive(Clone, Copy)]
struct Order {
    by: By,
    is_reverse: bool,
}

const fn forward(by: By) -> Option<Order> {
    Some(Order { by, is_reverse: false })
}

const fn reverse(by: By) -> Option<Order> {
    Some(Order { by, is_reverse: true })
}

/// A parsed range with its options.
struct Query<'a> {
    pick: Pick<'a>,
    with_scores: bool,
}

impl<'a> Query<'a> {
    /// Parses the arguments after the key.
    fn parse(args: &Args<'a>, fixed: Option<Order>, may_have_scores: bool) -> Result<Self, Error> {
        let Order { mut by, mut is_reverse } = fixed.unwrap_or(Order { by: By::Rank, is_reverse: false });
        let (mut skip, mut limit, mut with_scores) = (0, -1, false);
        let mut options = &args[2..];
        while let Some(option) = options.split_off_first() {
            match option.to_ascii_lowercase().as_slice() {
                b"withscores" if may_have_scores => with_scores = true,
                b"limit" => {
                    let numbers = options.split_off(..2).ok_or(Error::SYNTAX)?;
                    (skip, limit) = (number::integer(numbers[0])?, number::integer(numbers[1])?);
                }
                b"byscore" if fixed.is_none() && by == By::Rank => by = By::Score,
                b"bylex" if fixed.is_none() && by == By::Rank => by = By::Name,
                b"rev" if fixed.is_none() && !is_reverse => is_reverse = true,
                _ => return Err(Error::SYNTAX),
            }
        }
        if limit != -1 && by == By::Rank {
            return Err(Error::new(
                "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        if with_scores && by == By::Name {
            return Err(Error::new("syntax error, WITHSCORES not supported in combination with BYLEX"));
        }
        let (min, max) = if is_reverse && by != By::Rank { (args[1], args[0]) } else { (args[0], args[1]) };
        let span = span::parse(by, min, max)?;
        // A negative offset skips all members, and a negative count means no limit.
        let unbounded = |number: i64| u64::try_from(number).unwrap_or(u64::MAX);
        let skip = if by == By::Rank { 0 } else { unbounded(skip) };
        Ok(Self { pick: Pick::Ordered { span, is_reverse, skip, members_max: unbounded(limit) }, with_scores })
    }
}

fn read(cx: &mut Context<'_>, args: &Args<'_>, order: Option<Order>, reply: &mut Reply) -> Result<(), Error> {
    let query = Query::parse(&args[1..], order, true)?;
    let found = members::selected(cx, args[0], SortedSet, &query.pick)?;
    members::reply_members(&found, query.with_scores.then_some(reply_score), reply);
    Ok(())
}

fn zrangestore(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let query = Query::parse(&args[2..], None, false)?;
    let found = members::selected(cx, args[1], SortedSet, &query.pick)?;
    reply.integer(found.len() as i64);
    let packed = members::pack(found);
    members::replace(cx, args[0], SortedSet, &packed)
}

/// Selects up to `members_max` members between the bounds in `args[1]` and `args[2]`.
fn between<'a>(args: &Args<'a>, by: By, members_max: u64) -> Result<Pick<'a>, Error> {
    Ok(Pick::Ordered { span: span::parse(by, args[1], args[2])?, is_reverse: false, skip: 0, members_max })
}

fn count(cx: &mut Context<'_>, args: &Args<'_>, by: By, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(cx.keyspace.pick(args[0], SortedSet, &between(args, by, 0)?)?.matches as i64);
    Ok(())
}

fn remove(cx: &mut Context<'_>, args: &Args<'_>, by: By, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(members::take(cx, args[0], SortedSet, &between(args, by, u64::MAX)?)?.len() as i64);
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn ranges_go_by_rank_or_score() {
        play(
            "
            ZADD z 1 a 2 b 3 c 4 d 5 e => 5
            ZRANGE z 1 -3 WITHSCORES => ['b' '2' 'c' '3']
            ZRANGE z 0 1 REV => ['e' 'd']
            ZREVRANGE z -2 100 => ['b' 'a']
            ZRANGE z 4 (1 BYSCORE REV LIMIT 1 5 => ['c' 'b']
            ZRANGEBYSCORE z -inf 1e400 LIMIT 3 -1 => ['d' 'e']
            ZRANGEBYSCORE z -inf +inf LIMIT -1 1 => []
            ZREVRANGEBYSCORE z 2 1 => ['b' 'a']
            ZREVRANGEBYSCORE z 5 1 LIMIT -1 1 => []
            ZRANGE z 0 1 LIMIT 0 1 => -ERR syntax error, LIMIT is only supported
            ZREVRANGE z 0 1 REV => -ERR syntax error
            ZRANGEBYSCORE z 1 2 LIMIT 1 => -ERR syntax error
            ZCOUNT z (1 3 => 2
            ZCOUNT z '' 3 => 3
            ZCOUNT z (\t1 3 => 2
            ZCOUNT z (nan 3 => -ERR min or max is not a float
            ZRANGESTORE d z 2 3 BYSCORE => 2
            ZRANGE d 0 -1 WITHSCORES => ['b' '2' 'c' '3']
            ZRANGESTORE d z 0 1 WITHSCORES => -ERR syntax error
            ZRANGESTORE d none 0 1 => 0
            ZREMRANGEBYRANK z -2 -1 => 2
            ZREMRANGEBYSCORE z 7 9 => 0
            ZREMRANGEBYSCORE z 1 3 => 3
            EXISTS z d => 0
        ",
        );
    }

    #[test]
    fn ranges_go_by_name() {
        play(
            "
            ZADD z 0 a 0 b 0 c 0 d => 4
            ZRANGEBYLEX z (a [c => ['b' 'c']
            ZREVRANGEBYLEX z + - LIMIT 1 2 => ['c' 'b']
            ZREVRANGEBYLEX z - + => []
            ZRANGE z - (b BYLEX => ['a']
            ZRANGE z - + BYLEX WITHSCORES => -ERR syntax error, WITHSCORES not supported
            ZLEXCOUNT z - + => 4
            ZLEXCOUNT z + + => 0
            ZLEXCOUNT z a + => -ERR min or max not valid string range item
            ZREMRANGEBYLEX z [c + => 2
            SET text v => OK
            ZLEXCOUNT text + - => -WRONGTYPE
        ",
        );
    }
}
