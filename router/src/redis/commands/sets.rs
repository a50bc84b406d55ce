//! Sets, and what several of them have in common.

use std::collections::HashSet;

use bytes::Bytes;
use ringhold_model::{
    members::Member,
    value::Kind,
    wire::{Action, Edit, Pick},
};

use super::{
    hashes::{added, names, removed},
    members::{is_there, length, random, scan},
    single::{Answer, Single},
    strings::tell as tell_one,
    table::{ALL, Command, FIRST, NO_KEYS, PAIR, READ, READ_WRITE, WRITE, command},
};
use crate::redis::{
    context::{Context, cache_key},
    members::{Edits, Own, random_members},
    number,
    refusal::Refusal,
    reply::Reply,
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("sadd", -3, WRITE, FIRST),
    command("scard", 2, READ, FIRST),
    command("sdiff", -2, READ, ALL),
    command("sdiffstore", -3, READ_WRITE, ALL),
    command("sinter", -2, READ, ALL),
    command("sintercard", -3, READ, NO_KEYS),
    command("sinterstore", -3, READ_WRITE, ALL),
    command("sismember", 3, READ, FIRST),
    command("smembers", 2, READ, FIRST),
    command("smismember", -3, READ, FIRST),
    command("smove", 4, READ_WRITE, PAIR),
    command("spop", -2, READ_WRITE, FIRST),
    command("srandmember", -2, READ, FIRST),
    command("srem", -3, WRITE, FIRST),
    command("sscan", -3, READ, FIRST),
    command("sunion", -2, READ, ALL),
    command("sunionstore", -3, READ_WRITE, ALL),
];

/// Those that are one operation.
pub(super) fn single<'r>(name: &str, args: &'r [Bytes]) -> Result<Option<Single<'r>>, Refusal> {
    let (key, rest) = (&args[0], &args[1..]);
    let (action, answer) = match name {
        "sadd" => {
            let put = rest.iter().map(|name| Member { name, value: &[] }).collect();
            (Action::Edit { n: 0, edit: Edit { put, ..Edit::new(Kind::Set) } }, added as Answer)
        }
        "srem" => {
            let edit = Edit { remove: names(rest), ..Edit::new(Kind::Set) };
            (Action::Edit { n: 0, edit }, removed as Answer)
        }
        "scard" => (Action::Pick(Pick::Count), (|outcome, reply| length(&outcome, Kind::Set, reply)) as Answer),
        "sismember" => {
            (Action::Pick(Pick::Named(names(rest))), (|outcome, reply| is_there(&outcome, Kind::Set, reply)) as Answer)
        }
        _ => return Ok(None),
    };
    Ok(Some(Single { key: cache_key(key)?, action, answer }))
}

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let (key, rest) = (&args[0], &args[1..]);
    match (name, rest) {
        ("smembers", _) => {
            let all = cx.all_members(key, Kind::Set).await?;
            tell(all.iter().map(|member| &member.name), reply);
        }
        ("smismember", names) => {
            let found = cx.named(key, Kind::Set, names).await?;
            reply.array(found.all.len());
            found.all.iter().for_each(|member| reply.integer(member.is_some().into()));
        }
        ("spop", []) => tell_one(pop(cx, key, 1).await?.first(), reply),
        ("spop", [count]) => {
            let count = number::whole(count).filter(|count| *count >= 0);
            let count = count.ok_or_else(|| Refusal::error("value is out of range, must be positive"))?;
            tell(pop(cx, key, count).await?.iter(), reply);
        }
        ("srandmember", options) => random(cx, (key, Kind::Set), options, None, reply).await?,
        ("sscan", options) => scan(cx, (key, Kind::Set), options, None, reply).await?,
        ("smove", [to, name]) => reply.integer(put_elsewhere(cx, (key, to), name).await?.into()),
        ("sinter" | "sunion" | "sdiff", _) => tell(combined(cx, &name[1..], args).await?.iter(), reply),
        ("sinterstore" | "sunionstore" | "sdiffstore", sources) => {
            let how = name[1..].trim_end_matches("store");
            let names = combined(cx, how, sources).await?.into_iter();
            let members: Vec<Own> = names.map(|name| Own { name, value: Bytes::new() }).collect();
            cx.replace_members(key, Kind::Set, &members).await?;
            reply.integer(members.len() as i64);
        }
        ("sintercard", _) => {
            let (keys, options) = numbered(args)?;
            let limit = limit(options)?;
            let count = combined(cx, "inter", keys).await?.len();
            reply.integer(if limit > 0 { count.min(limit) } else { count } as i64);
        }
        ("spop", _) => return Err(Refusal::SYNTAX),
        _ => return Err(Refusal::arity(name)),
    }
    Ok(())
}

fn tell<'n>(names: impl ExactSizeIterator<Item = &'n Bytes>, reply: &mut Reply) {
    reply.set(names.len());
    names.for_each(|name| reply.bulk(name));
}

/// Takes random members out.
async fn pop(cx: &Context<'_>, key: &[u8], count: i64) -> Result<Vec<Bytes>, Refusal> {
    while !cx.deadline.has_passed() {
        let text = Bytes::from(count.to_string());
        let chosen = random_members(cx, key, Kind::Set, Some(&text)).await?;
        let names: Vec<&[u8]> = chosen.iter().map(|member| &*member.name).collect();
        if names.is_empty() {
            return cx.end_lease(key).await.map(|()| Vec::new());
        }
        // Those that somebody else took meanwhile are not ours.
        let taken = cx.edit_by((key, Kind::Set), Pick::Named(names), |found| {
            let own: Vec<Bytes> = found.present().map(|member| member.name.clone()).collect();
            Ok((Edits { remove: own.clone(), ..Edits::default() }, own))
        });
        let taken = taken.await?;
        if !taken.is_empty() {
            return Ok(taken);
        }
    }
    Err(Refusal::coded("LOADING", "others change this key all the time; nothing was changed, try again"))
}

/// Moves a member to another set. For a moment it is in both: nothing is lost if somebody stops in between.
async fn put_elsewhere(cx: &Context<'_>, (from, to): (&Bytes, &Bytes), name: &Bytes) -> Result<bool, Refusal> {
    let source = cx.named(from, Kind::Set, std::slice::from_ref(name)).await?;
    let is_there = source.first().is_some();
    // It must be a set, too, or nothing.
    cx.members(to, Kind::Set, Pick::Count).await?;
    if source.length == 0 {
        cx.end_lease(from).await?;
    }
    if !is_there || from == to {
        return Ok(is_there);
    }
    let put = vec![Own { name: name.clone(), value: Bytes::new() }];
    cx.edit((to, Kind::Set), &Edits { put, ..Edits::default() }, None).await?;
    cx.edit((from, Kind::Set), &Edits { remove: vec![name.clone()], ..Edits::default() }, None).await?;
    Ok(true)
}

/// What is in all sets (`inter`), in any (`union`), or in the first alone (`diff`).
async fn combined(cx: &Context<'_>, how: &str, keys: &[Bytes]) -> Result<HashSet<Bytes>, Refusal> {
    let mut all = HashSet::new();
    for (at, key) in keys.iter().enumerate() {
        let names = cx.all_members(key, Kind::Set).await?.into_iter().map(|member| member.name);
        match how {
            _ if at == 0 => all.extend(names),
            "union" => all.extend(names),
            "diff" => names.for_each(|name| _ = all.remove(&name)),
            _ => {
                let other: HashSet<Bytes> = names.collect();
                all.retain(|name| other.contains(name));
            }
        }
    }
    Ok(all)
}

/// Reads a number of keys, the keys, and what follows them.
pub(super) fn numbered(args: &[Bytes]) -> Result<(&[Bytes], &[Bytes]), Refusal> {
    let count = number::whole(&args[0]).and_then(|count| usize::try_from(count).ok()).filter(|count| *count > 0);
    let count = count.ok_or_else(|| Refusal::error("numkeys should be greater than 0"))?;
    let too_many = || Refusal::error("Number of keys can't be greater than number of args");
    args[1..].split_at_checked(count).ok_or_else(too_many)
}

/// Reads `[LIMIT n]`; 0: there is none.
pub(super) fn limit(options: &[Bytes]) -> Result<usize, Refusal> {
    match options {
        [] => Ok(0),
        [option, limit] if option.eq_ignore_ascii_case(b"limit") => {
            let limit = number::whole(limit).and_then(|limit| usize::try_from(limit).ok());
            limit.ok_or_else(|| Refusal::error("LIMIT can't be negative"))
        }
        _ => Err(Refusal::SYNTAX),
    }
}
