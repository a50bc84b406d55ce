//! The reads, writes and replies that hashes, sets, sorted sets and lists share.

use std::{borrow::Cow, collections::HashMap};

use ringhold_model::{
    members::{Member as MemberRef, append},
    value::Kind,
    wire::{Edit, Pick},
};

use super::prelude::*;
use crate::{Expiry, Member, Protocol, Put, ScanOptions, ScanTarget, double_text};

/// The maximum number of members for which a reply is sorted by name. Redis returns small structures in a stable order,
/// and applications rely on that.
pub(super) const SORTED_MEMBERS_MAX: usize = 512;
/// The maximum number of random members in one reply if repeats are allowed.
const REPEATS_MAX: u64 = 10_000_000;
/// Selects every member.
pub(super) const EVERY: Pick<'static> = Pick::From { place: 0, members_max: u64::MAX };

/// A function that appends a member's value to a reply.
pub(super) type ReplyValue = fn(&mut Reply, &[u8]);

/// A copy of a member, which stays valid during later calls to the keyspace.
pub(super) struct OwnedMember {
    pub(super) name: Vec<u8>,
    pub(super) value: Vec<u8>,
}

impl From<Member<'_>> for OwnedMember {
    fn from(member: Member<'_>) -> Self {
        Self { name: member.name.to_vec(), value: member.value.into_owned() }
    }
}

impl OwnedMember {
    pub(super) fn borrowed(&self) -> Member<'_> {
        Member { name: &self.name, value: Cow::Borrowed(&self.value) }
    }
}

pub(super) fn length(cx: &mut Context<'_>, key: &[u8], kind: Kind) -> Result<u64, Error> {
    Ok(cx.keyspace.pick(key, kind, &Pick::Count)?.length)
}

/// Returns the members that `pick` selects, skipping names that do not exist.
pub(super) fn selected<'a>(
    cx: &'a mut Context<'_>,
    key: &[u8],
    kind: Kind,
    pick: &Pick<'a>,
) -> Result<Vec<Member<'a>>, Error> {
    Ok(cx.keyspace.pick(key, kind, pick)?.members.into_iter().flatten().collect())
}

pub(super) fn all<'a>(cx: &'a mut Context<'_>, key: &[u8], kind: Kind) -> Result<Vec<Member<'a>>, Error> {
    let mut members = selected(cx, key, kind, &EVERY)?;
    if members.len() <= SORTED_MEMBERS_MAX {
        members.sort_unstable_by_key(|member| member.name);
    }
    Ok(members)
}

/// Returns the names in byte order, without duplicates.
pub(super) fn distinct<'a>(names: &Args<'a>) -> Vec<&'a [u8]> {
    let mut names = names.to_vec();
    names.sort_unstable();
    names.dedup();
    names
}

/// Returns the value of each named member in the order of `names`, with `None` for a missing member.
pub(super) fn values<'a>(
    cx: &'a mut Context<'_>,
    key: &[u8],
    kind: Kind,
    names: &Args<'a>,
) -> Result<Vec<Option<Cow<'a, [u8]>>>, Error> {
    let mut members = cx.keyspace.pick(key, kind, &Pick::Named(names.to_vec()))?.members;
    members.resize(names.len(), None);
    Ok(members.into_iter().map(|member| member.map(|member| member.value)).collect())
}

/// Returns the value of one member, if it exists.
pub(super) fn value<'a>(
    cx: &'a mut Context<'_>,
    key: &[u8],
    kind: Kind,
    name: &'a [u8],
) -> Result<Option<Cow<'a, [u8]>>, Error> {
    Ok(values(cx, key, kind, &[name])?.pop().flatten())
}

/// Adds or changes members, and returns the number of new ones.
pub(super) fn put(cx: &mut Context<'_>, key: &[u8], kind: Kind, put: Vec<MemberRef<'_>>) -> Result<u32, Error> {
    Ok(cx.keyspace.edit(key, &Edit { put, ..Edit::new(kind) })?.added)
}

/// Removes and returns the members that `pick` selects, which must be distinct. A missing key is deleted too, which
/// cancels any claim on it.
pub(super) fn take(cx: &mut Context<'_>, key: &[u8], kind: Kind, pick: &Pick<'_>) -> Result<Vec<OwnedMember>, Error> {
    let found = cx.keyspace.pick(key, kind, pick)?;
    let length = found.length;
    let taken: Vec<OwnedMember> = found.members.into_iter().flatten().map(Into::into).collect();
    if taken.len() as u64 == length {
        cx.keyspace.remove(key)?;
    } else if !taken.is_empty() {
        let remove = taken.iter().map(|member| member.name.as_slice()).collect();
        cx.keyspace.edit(key, &Edit { remove, ..Edit::new(kind) })?;
    }
    Ok(taken)
}

/// Encodes members as the stored value of a structure.
pub(super) fn pack<'a>(members: impl IntoIterator<Item = Member<'a>>) -> Vec<u8> {
    let mut packed = Vec::new();
    members.into_iter().for_each(|member| append(&mut packed, MemberRef { name: member.name, value: &member.value }));
    packed
}

/// Replaces a key with a structure of these [packed](pack) members, or removes it if there are none.
pub(super) fn replace(cx: &mut Context<'_>, key: &[u8], kind: Kind, packed: &[u8]) -> Result<(), Error> {
    match packed {
        [] => cx.keyspace.remove(key),
        stored => cx.keyspace.put(key, Put { kind, stored, expiry: Expiry::Never, is_update: false }),
    }
}

/// Implements `HLEN`, `SCARD`, `ZCARD` and `LLEN`.
pub(super) fn count(cx: &mut Context<'_>, args: &Args<'_>, kind: Kind, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(length(cx, args[0], kind)? as i64);
    Ok(())
}

/// Implements `HEXISTS` and `SISMEMBER`.
pub(super) fn contains(cx: &mut Context<'_>, args: &Args<'_>, kind: Kind, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(value(cx, args[0], kind, args[1])?.is_some().into());
    Ok(())
}

/// Implements `HDEL`, `SREM` and `ZREM`.
pub(super) fn remove(cx: &mut Context<'_>, args: &Args<'_>, kind: Kind, reply: &mut Reply) -> Result<(), Error> {
    let edit = Edit { remove: args[1..].to_vec(), ..Edit::new(kind) };
    reply.integer(cx.keyspace.edit(args[0], &edit)?.removed.into());
    Ok(())
}

/// Implements `HSCAN`, `SSCAN` and `ZSCAN`.
pub(super) fn scan(cx: &mut Context<'_>, args: &Args<'_>, kind: Kind, reply: &mut Reply) -> Result<(), Error> {
    let (key, target) = (args[0], if kind == Kind::Hash { ScanTarget::Fields } else { ScanTarget::Members });
    ScanOptions::parse_cursor(args[1])?;
    let options = match ScanOptions::parse(&args[1..], target) {
        // Redis does not validate the options if the key is missing.
        Err(_) if length(cx, key, kind)? == 0 => ScanOptions::parse(&args[1..2], target)?,
        options => options?,
    };
    let page = cx.keyspace.pick(key, kind, &Pick::From { place: options.cursor, members_max: options.count as u64 })?;
    let members: Vec<_> = page.members.iter().flatten().filter(|member| options.matches(member.name)).collect();
    let has_values = kind != Kind::Set && !options.omits_values;
    reply.array(2);
    reply.bulk(itoa::Buffer::new().format(page.next.unwrap_or(0)).as_bytes());
    reply.array(members.len() * (1 + usize::from(has_values)));
    for member in members {
        reply.bulk(member.name);
        if kind == Kind::SortedSet {
            reply.bulk(double_text(super::sorted::score_of(&member.value)).as_bytes());
        } else if has_values {
            reply.bulk(&member.value);
        }
    }
    Ok(())
}

/// Implements `HRANDFIELD`, `SRANDMEMBER` and `ZRANDMEMBER`.
pub(super) fn random(cx: &mut Context<'_>, args: &Args<'_>, kind: Kind, reply: &mut Reply) -> Result<(), Error> {
    let key = args[0];
    let Some(count) = args.get(1) else {
        let pick = any_one(cx);
        reply.bulk_or_null(selected(cx, key, kind, &pick)?.first().map(|member| member.name));
        return Ok(());
    };
    let count = number::integer(count).and_then(|count| match count {
        i64::MIN => Err(Error::new(format!("value is out of range, value must between -{0} and {0}", i64::MAX))),
        count => Ok(count),
    });
    let value: Option<ReplyValue> = match (kind, &args[2..]) {
        (_, []) => None,
        (Kind::Hash, [option]) if is(option, "withvalues") => Some(Reply::bulk),
        (Kind::SortedSet, [option]) if is(option, "withscores") => Some(super::sorted::reply_score),
        (Kind::Set, _) => return Err(Error::SYNTAX),
        _ => return count.and(Err(Error::SYNTAX)),
    };
    let count = count?;
    let (wanted, allows_repeats) = (count.unsigned_abs(), count < 0);
    if (allows_repeats && wanted > REPEATS_MAX) || (value.is_some() && count > i64::MAX / 2) {
        return Err(Error::new("value is out of range"));
    }
    let length = length(cx, key, kind)?;
    if wanted < length {
        let positions = match allows_repeats {
            true => (0..wanted).map(|_| cx.random_below(length)).collect(),
            false => distinct_positions(cx, wanted, length),
        };
        reply_members(&selected(cx, key, kind, &Pick::At(positions))?, value, reply);
    } else if allows_repeats && length > 0 {
        // With repeats, the reply may be far larger than the structure. So copy the members once, and append random
        // ones until the count or the reply's size limit is reached.
        let members: Vec<OwnedMember> = all(cx, key, kind)?.into_iter().map(Into::into).collect();
        begin_members(wanted as usize, value, reply);
        for _ in 0..wanted {
            let Some(member) = members.get(cx.random_below(members.len() as u64) as usize) else { break };
            reply_member(&member.borrowed(), value, reply);
            if reply.is_full() {
                break;
            }
        }
    } else {
        reply_members(&all(cx, key, kind)?, value, reply);
    }
    Ok(())
}

/// Selects one random member.
pub(super) fn any_one(cx: &mut Context<'_>) -> Pick<'static> {
    Pick::At(vec![cx.random_below(u64::MAX)])
}

/// Draws `count` distinct random positions below `length`. It runs the first `count` steps of a Fisher-Yates shuffle,
/// and stores only the swapped positions.
pub(super) fn distinct_positions(cx: &mut Context<'_>, count: u64, length: u64) -> Vec<u64> {
    let mut swapped = HashMap::new();
    let draw = |at: u64| {
        let other = at + cx.random_below(length - at);
        let displaced = swapped.remove(&at).unwrap_or(at);
        if other == at { displaced } else { swapped.insert(other, displaced).unwrap_or(other) }
    };
    (0..count).map(draw).collect()
}

/// Replies with an array of names, and of values too if `value` is given. RESP3 nests each name with its value.
pub(super) fn reply_members(members: &[Member<'_>], value: Option<ReplyValue>, reply: &mut Reply) {
    begin_members(members.len(), value, reply);
    members.iter().for_each(|member| reply_member(member, value, reply));
}

fn begin_members(count: usize, value: Option<ReplyValue>, reply: &mut Reply) {
    reply.array(if value.is_some() && reply.protocol == Protocol::Resp2 { 2 * count } else { count });
}

fn reply_member(member: &Member<'_>, value: Option<ReplyValue>, reply: &mut Reply) {
    if value.is_some() && reply.protocol == Protocol::Resp3 {
        reply.array(2);
    }
    reply.bulk(member.name);
    if let Some(reply_value) = value {
        reply_value(reply, &member.value);
    }
}

/// Parses the optional count of `SPOP`, `ZPOPMIN` or `LPOP`.
pub(super) fn pop_count(options: &Args<'_>) -> Result<Option<u64>, Error> {
    match options {
        [] => Ok(None),
        [count] => number::at_least(0, count, "value is out of range, must be positive").map(Some),
        _ => Err(Error::SYNTAX),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{find, transcript::play};

    fn names(reply: &str) -> Vec<&str> {
        reply.split('\'').skip(1).step_by(2).collect()
    }

    #[test]
    fn random_members_repeat_only_for_a_negative_count() {
        let mut session = play("SADD s a b c d e f g h i j => 10");
        let mut seen = BTreeSet::new();
        for (count, expected) in [(0, 0), (3, 3), (9, 9), (20, 10), (-3, 3), (-200, 200)].repeat(10) {
            let reply = session.run(&format!("SRANDMEMBER s {count}"));
            let distinct: BTreeSet<_> = names(&reply).into_iter().map(str::to_owned).collect();
            assert_eq!(names(&reply).len(), expected);
            assert!(count < 0 || distinct.len() == expected, "{reply}");
            seen.extend(distinct.into_iter().filter(|_| count == 3));
        }
        assert!(seen.len() >= 8, "only {seen:?} were drawn");
    }

    #[test]
    fn drawing_stops_when_the_reply_is_full() {
        let mut keyspace = play("HSET h f v => 1").keyspace;
        let (environment, mut reply) = (keyspace.environment(), Reply::new(Protocol::Resp3, 1_000));
        let args: &Args<'_> = &[b"h", b"-10000000", b"withvalues"];
        find(b"hrandfield").unwrap().run(&mut keyspace, environment, args, &mut reply).unwrap();
        assert!(reply.is_full() && reply.out.len() < 1_100);
    }

    #[test]
    fn a_scan_visits_every_member_once() {
        let mut expected: Vec<_> = (0..95).map(|number| number.to_string()).collect();
        let mut session = play(&format!("SADD s {} => 95", expected.join(" ")));
        let (mut seen, mut cursor, mut pages) = (Vec::new(), "0".to_owned(), 0);
        while pages == 0 || cursor != "0" {
            let reply = session.run(&format!("SSCAN s {cursor}"));
            let mut names = names(&reply).into_iter().map(str::to_owned);
            (cursor, pages) = (names.next().unwrap(), pages + 1);
            seen.extend(names);
        }
        seen.sort();
        expected.sort();
        assert_eq!((seen, pages), (expected, 10));
    }
}
