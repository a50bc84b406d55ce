//! Parts of a sorted set: read, counted, copied and removed.

use bytes::Bytes;
use ringhold_model::{
    value::Kind,
    wire::{Pick, Span},
};

use super::{
    span::{By, span},
    tell,
};
use crate::redis::{
    commands::sets::numbered,
    context::Context,
    members::{Edits, Own},
    number,
    refusal::Refusal,
    reply::{Protocol, Reply},
};

/// Most members of one page.
const PAGE_MEMBERS: u64 = 10_000;

/// Does one of these commands.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let key = &args[0];
    match name {
        "zcount" | "zlexcount" => {
            let by = if name == "zcount" { By::Score } else { By::Name };
            let count = match span(by, &args[1], &args[2])? {
                Some(span) => cx.members(key, Kind::SortedSet, ordered(span, false, (0, 0))).await?.matches,
                None => 0,
            };
            reply.integer(count as i64);
        }
        "zremrangebyscore" | "zremrangebylex" | "zremrangebyrank" => {
            let by = match name {
                "zremrangebyscore" => By::Score,
                "zremrangebylex" => By::Name,
                _ => By::Position,
            };
            let mut count = 0;
            if let Some(span) = span(by, &args[1], &args[2])? {
                count = remove(cx, key, span).await?;
            }
            reply.integer(count);
        }
        "zpopmin" | "zpopmax" => pop(cx, name == "zpopmax", args, reply).await?,
        "zmpop" => pop_any(cx, args, reply).await?,
        "zrangestore" => {
            let wanted = Wanted::read("zrange", &args[1..])?;
            if wanted.has_scores {
                return Err(Refusal::SYNTAX);
            }
            let members = read(cx, &args[1], &wanted).await?;
            cx.replace_members(key, Kind::SortedSet, &members).await?;
            reply.integer(members.len() as i64);
        }
        _ => {
            let wanted = Wanted::read(name, args)?;
            tell(&read(cx, key, &wanted).await?, wanted.has_scores, reply);
        }
    }
    Ok(())
}

const fn ordered(span: Span<'_>, is_reverse: bool, (skip, members_max): (u64, u64)) -> Pick<'_> {
    Pick::Ordered { span, is_reverse, skip, members_max }
}

/// A part that is to be read.
#[derive(Debug)]
struct Wanted<'a> {
    /// `None`: nothing can be there.
    span: Option<Span<'a>>,
    is_reverse: bool,
    skip: u64,
    members_max: u64,
    has_scores: bool,
}

impl<'a> Wanted<'a> {
    /// Reads ends and options behind a key; older commands say some of it by their names.
    fn read(name: &str, args: &'a [Bytes]) -> Result<Self, Refusal> {
        let is_free = name == "zrange";
        let (mut by, mut is_reverse) = match name {
            _ if name.ends_with("byscore") => (By::Score, false),
            _ if name.ends_with("bylex") => (By::Name, false),
            _ => (By::Position, false),
        };
        is_reverse |= name.starts_with("zrev");
        let (mut limit, mut has_scores, mut options) = (None, false, args[3..].iter());
        while let Some(option) = options.next() {
            match option.to_ascii_lowercase().as_slice() {
                b"withscores" if by != By::Name || is_free => has_scores = true,
                b"limit" => {
                    let mut next = || options.next().ok_or(Refusal::SYNTAX);
                    let (skip, max) = (next()?, next()?);
                    limit = number::whole(skip).zip(number::whole(max));
                    limit.ok_or(Refusal::NOT_INTEGER)?;
                }
                b"byscore" if is_free => by = By::Score,
                b"bylex" if is_free => by = By::Name,
                b"rev" if is_free => is_reverse = true,
                _ => return Err(Refusal::SYNTAX),
            }
        }
        if limit.is_some() && by == By::Position {
            let text = "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
            return Err(Refusal::error(text));
        }
        if has_scores && by == By::Name {
            return Err(Refusal::error("syntax error, WITHSCORES not supported in combination with BYLEX"));
        }
        let (low, high) = if is_reverse && by != By::Position { (&args[2], &args[1]) } else { (&args[1], &args[2]) };
        let (skip, max) = limit.unwrap_or((0, -1));
        let span = span(by, low, high)?.filter(|_| skip >= 0);
        let members_max = u64::try_from(max).unwrap_or(u64::MAX);
        Ok(Self { span, is_reverse, skip: skip.unsigned_abs(), members_max, has_scores })
    }
}

/// All members of a part; an answer of a node has a bound, so there may be several.
async fn read(cx: &Context<'_>, key: &[u8], wanted: &Wanted<'_>) -> Result<Vec<Own>, Refusal> {
    let mut all: Vec<Own> = Vec::new();
    let Some(span) = &wanted.span else {
        // It must be a sorted set all the same.
        cx.members(key, Kind::SortedSet, Pick::Count).await?;
        return Ok(all);
    };
    loop {
        let skip = wanted.skip + all.len() as u64;
        let most = (wanted.members_max - all.len() as u64).min(PAGE_MEMBERS);
        let found = cx.members(key, Kind::SortedSet, ordered(span.clone(), wanted.is_reverse, (skip, most))).await?;
        let (before, matches) = (all.len(), found.matches);
        all.extend(found.all.into_iter().flatten());
        let is_all = all.len() as u64 >= wanted.members_max || wanted.skip + all.len() as u64 >= matches;
        if is_all || all.len() == before {
            return Ok(all);
        }
    }
}

/// Removes a part, page by page.
async fn remove(cx: &mut Context<'_>, key: &[u8], mut span: Span<'_>) -> Result<i64, Refusal> {
    let mut count = 0;
    loop {
        let pick = ordered(span.clone(), false, (0, PAGE_MEMBERS));
        let (removed, matches, length) = cx
            .edit_by((key, Kind::SortedSet), pick, |found| {
                let remove: Vec<Bytes> = found.present().map(|member| member.name.clone()).collect();
                let removed = remove.len() as i64;
                Ok((Edits { remove, ..Edits::default() }, (removed, found.matches as i64, found.length)))
            })
            .await?;
        if length == 0 {
            cx.end_lease(key).await?;
        }
        count += removed;
        if removed == 0 || removed >= matches {
            return Ok(count);
        }
        // The others have moved up.
        if let Span::Positions(first, last) = &mut span {
            *first += if *first < 0 { removed } else { 0 };
            *last -= if *last < 0 { 0 } else { removed };
        }
        cx.begin_step();
    }
}

async fn pop(cx: &Context<'_>, is_last: bool, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let count = match &args[1..] {
        [] => 1,
        [count] => {
            let count = number::whole(count).and_then(|count| u64::try_from(count).ok());
            count.ok_or_else(|| Refusal::error("value is out of range, must be positive"))?
        }
        _ => return Err(Refusal::SYNTAX),
    };
    let taken = take(cx, &args[0], is_last, count).await?;
    match taken.first() {
        // One by itself is no pair in an array of pairs.
        Some(member) if args.len() == 1 && reply.protocol == Protocol::Third => tell_pair(member, reply),
        _ => tell(&taken, true, reply),
    }
    Ok(())
}

/// ZMPOP: from the first of the sets that has members.
async fn pop_any(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let (keys, options) = numbered(args)?;
    let (end, options) = options.split_first().ok_or(Refusal::SYNTAX)?;
    let is_last = match &end.to_ascii_lowercase()[..] {
        b"min" => false,
        b"max" => true,
        _ => return Err(Refusal::SYNTAX),
    };
    let count = match options {
        [] => 1,
        [option, count] if option.eq_ignore_ascii_case(b"count") => {
            let count = number::whole(count).and_then(|count| u64::try_from(count).ok()).filter(|count| *count > 0);
            count.ok_or_else(|| Refusal::error("count should be greater than 0"))?
        }
        _ => return Err(Refusal::SYNTAX),
    };
    for key in keys {
        let taken = take(cx, key, is_last, count).await?;
        if !taken.is_empty() {
            reply.array(2);
            reply.bulk(key);
            reply.array(taken.len());
            taken.iter().for_each(|member| tell_pair(member, reply));
            return Ok(());
        }
    }
    reply.null_array();
    Ok(())
}

fn tell_pair(member: &Own, reply: &mut Reply) {
    reply.array(2);
    reply.bulk(&member.name);
    reply.double(super::score_of(&member.value));
}

/// Takes the first members out, or the last ones.
async fn take(cx: &Context<'_>, key: &[u8], is_last: bool, count: u64) -> Result<Vec<Own>, Refusal> {
    let pick = ordered(Span::Positions(0, -1), is_last, (0, count.min(PAGE_MEMBERS)));
    let taken = cx.edit_by((key, Kind::SortedSet), pick, |found| {
        let own: Vec<Own> = found.present().cloned().collect();
        Ok((Edits { remove: own.iter().map(|member| member.name.clone()).collect(), ..Edits::default() }, own))
    });
    let taken = taken.await?;
    if taken.is_empty() {
        cx.end_lease(key).await?;
    }
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_read_with_their_options() {
        let read = |name: &str, words: &str| {
            let args: Vec<Bytes> = words.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            Wanted::read(name, &args).map(|wanted| format!("{wanted:?}"))
        };
        for (old, new) in [
            (("zrevrange", "k 0 -1 withscores"), "k 0 -1 rev withscores"),
            (("zrangebyscore", "k 1 (5 limit 1 2"), "k 1 (5 byscore limit 1 2"),
            (("zrevrangebyscore", "k 5 1"), "k 5 1 rev byscore"),
            (("zrangebylex", "k [a +"), "k [a + bylex"),
        ] {
            assert_eq!(read(old.0, old.1), read("zrange", new));
        }
        for (name, bad) in [
            ("zrange", "k 0 1 limit 0 1"),
            ("zrange", "k [a [b bylex withscores"),
            ("zrangebylex", "k [a [b withscores"),
            ("zrevrange", "k 0 1 rev"),
            ("zrangebyscore", "k 1 2 limit 1"),
            ("zrangebyscore", "k 1 2 limit a 1"),
        ] {
            assert!(read(name, bad).is_err(), "{name} {bad}");
        }
    }
}
