//! The commands on a whole database: `SCAN`, `KEYS`, `RANDOMKEY`, `DBSIZE`, `FLUSHDB` and `FLUSHALL`.
//!
//! A `SCAN` cursor is a position in the cluster-wide hash space, so routers keep no state and a scan continues
//! correctly when ranges move. The cursor holds only the top 52 bits of that position, because some clients store
//! cursors in doubles.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringhold_commands::glob::{pattern, prefix_of};
use ringhold_commands::{Error, Reply, ScanOptions, ScanTarget, type_name};
use ringhold_model::{key::key_bytes, pattern::Pattern, value::Kind, wire::ScanContent};
use ringhold_router_core::{
    cache::{Cache, Entry, Filter, PageRequest, Permission, Reach, Scope},
    usage,
};
use ringhold_rpc::Deadline;

use super::table::{Command, NO_KEYS, command};
use crate::context::Context;

pub(super) const READ_NAMESPACE: Permission = Permission::Granted(Scope::Read, Reach::Namespace);
const WRITE_NAMESPACE: Permission = Permission::Granted(Scope::Write, Reach::Namespace);

/// The command table rows of this module.
pub(super) const COMMANDS: &[Command] = &[
    command("dbsize", 1, READ_NAMESPACE, NO_KEYS),
    command("flushall", -1, WRITE_NAMESPACE, NO_KEYS),
    command("flushdb", -1, WRITE_NAMESPACE, NO_KEYS),
    command("keys", 2, READ_NAMESPACE, NO_KEYS),
    command("randomkey", 1, READ_NAMESPACE, NO_KEYS),
    command("scan", -2, READ_NAMESPACE, NO_KEYS),
];

/// The number of low bits of a hash that a cursor omits.
const CURSOR_SHIFT: u32 = 12;
/// The number of keys that `KEYS` fetches per page.
const PAGE_KEYS: usize = 10_000;
/// The maximum total size of the keys in a `KEYS` reply, in bytes.
const KEYS_REPLY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The keys that a script has written but not committed, each with its type, or `None` if it has removed the key.
pub(super) type Uncommitted = BTreeMap<Box<str>, Option<Kind>>;

/// Returns whether one of this module's [`COMMANDS`] only reads.
pub(super) fn is_listing(name: &str) -> bool {
    !name.starts_with("flush")
}

/// Runs one of this module's [`COMMANDS`].
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    run_after(cx, &Uncommitted::new(), (name, args), reply).await
}

/// Like [`run`], for a script that sees its `own` writes.
pub(super) async fn run_after(
    cx: &Context<'_>,
    own: &Uncommitted,
    (name, args): (&str, &[Bytes]),
    reply: &mut Reply,
) -> Result<(), Error> {
    match name {
        "scan" => scan(cx, own, args, reply).await?,
        "keys" => {
            let keys = all(cx, own, &args[0]).await?;
            reply.array(keys.len());
            keys.iter().for_each(|key| reply.bulk(key));
        }
        // Only a listing shows which of the script's keys existed before.
        "dbsize" if !own.is_empty() => {
            let mut size = own.values().flatten().count();
            each_page(cx, None, |page| {
                size += page.iter().filter(|entry| !own.contains_key(entry.key())).count();
                Ok(())
            })
            .await?;
            reply.integer(size as i64);
        }
        "dbsize" => {
            let size = match cx.cache.records(cx.session.namespace(), None, cx.deadline).await? {
                Some(filter) => cx.cache.size(filter, cx.deadline).await?,
                None => 0,
            };
            reply.integer(size as i64);
        }
        "randomkey" => match random(cx, own).await? {
            Some(key) => reply.bulk(&key),
            None => reply.null(),
        },
        _ => {
            if !matches!(args, []) && !matches!(args, [how] if is_one_of(how, &["async", "sync"])) {
                return Err(Error::SYNTAX);
            }
            match name {
                "flushdb" => flush(cx, cx.session.database()).await?,
                _ => Box::pin(flush_all(cx)).await?,
            }
            reply.ok();
        }
    }
    Ok(())
}

fn is_one_of(word: &[u8], words: &[&str]) -> bool {
    words.iter().any(|one| word.eq_ignore_ascii_case(one.as_bytes()))
}

/// Removes all keys of the caller's databases.
async fn flush_all(cx: &Context<'_>) -> Result<(), Error> {
    let databases = 0..cx.session.databases();
    let namespaces: Vec<&str> = databases.clone().filter_map(|database| cx.session.namespace_of(database)).collect();
    let clears = async {
        for database in databases {
            flush(cx, database).await?;
        }
        Ok(())
    };
    cx.cache.clearing_together(&namespaces, cx.deadline, clears).await?
}

/// Removes all keys of a database, from all backends.
async fn flush(cx: &Context<'_>, database: usize) -> Result<(), Error> {
    let timeout = cx.front.shared.options.request_timeout;
    let Some(name) = cx.session.namespace_of(database) else { return Ok(()) };
    let Some(namespace) = cx.cache.find_namespace(name, Deadline::after(timeout)).await? else { return Ok(()) };
    cx.cache.confirm(&cx.session.caller)?;
    let caller = cx.session.caller.for_audit(format!("redis-{}", cx.session.id));
    let removed = cx.cache.clear_everywhere(namespace, Some(caller), timeout).await.map_err(|failed| failed.failure)?;
    match removed.is_done {
        true => Ok(()),
        false => Err(Error::new("not every node has confirmed this command yet; repeating it is safe")),
    }
}

/// Returns all keys that match a glob.
async fn all(cx: &Context<'_>, own: &Uncommitted, glob: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    let pattern = pattern(glob)?;
    let (mut keys, mut bytes) = (stored_by(own, pattern.as_ref(), glob).map(|(key, _)| key).collect::<Vec<_>>(), 0);
    let add = |page: &[Entry]| {
        usage::hold(page.iter().map(|entry| size_of::<Vec<u8>>() + entry.key().len()).sum())?;
        let found =
            page.iter().filter(|entry| !own.contains_key(entry.key())).filter_map(|entry| matching(entry.key(), glob));
        keys.extend(found.inspect(|key| bytes += key.len()));
        match bytes > KEYS_REPLY_BYTES_MAX {
            true => Err(Error::new("too many keys match to fit into one reply; use SCAN")),
            false => Ok(()),
        }
    };
    each_page(cx, pattern.as_ref(), add).await?;
    Ok(keys)
}

/// Passes all records that match a pattern to `visit`. Each page gets a full request timeout.
async fn each_page(
    cx: &Context<'_>,
    pattern: Option<&Pattern>,
    mut visit: impl FnMut(&[Entry]) -> Result<(), Error>,
) -> Result<(), Error> {
    let (deadline, mut from_hash) = (|| Deadline::after(cx.front.shared.options.request_timeout), Some(0));
    let filter = cx.cache.records(cx.session.namespace(), pattern.map(Pattern::as_str), deadline()).await?;
    while let (Some(filter), Some(from)) = (filter, from_hash) {
        let request = PageRequest { filter, from_hash: from, records_max: PAGE_KEYS, content: ScanContent::Info };
        let page = cx.cache.complete_page(request, deadline()).await?;
        cx.cache.confirm(&cx.session.caller)?;
        visit(&page.entries)?;
        from_hash = page.next_hash;
    }
    Ok(())
}

/// Returns the keys that a script has stored and that match a glob, with their types.
fn stored_by(own: &Uncommitted, pattern: Option<&Pattern>, glob: &[u8]) -> impl Iterator<Item = (Vec<u8>, Kind)> {
    let matches = own.iter().filter(move |(key, _)| pattern.is_none_or(|pattern| pattern.matches(key)));
    matches.filter_map(|(key, kind)| matching(key, glob).zip(*kind))
}

/// Returns a key's bytes if they start with the glob's literal prefix. The check is needed because the nodes' patterns
/// cannot tell non-text bytes apart.
fn matching(key: &str, glob: &[u8]) -> Option<Vec<u8>> {
    let key = key_bytes(key);
    key.starts_with(prefix_of(glob)).then(|| key.into_owned())
}

/// Returns a random key, or `None` if the database is empty.
async fn random(cx: &Context<'_>, own: &Uncommitted) -> Result<Option<Vec<u8>>, Error> {
    let filter = cx.cache.records(cx.session.namespace(), None, cx.deadline).await?;
    for start in [rand::random(), 0] {
        let mut from_hash = Some(start);
        while let (Some(filter), Some(from)) = (filter, from_hash) {
            let records_max = PAGE_KEYS.min(1 + own.len());
            let request = PageRequest { filter, from_hash: from, records_max, content: ScanContent::Info };
            let page = cx.cache.complete_page(request, cx.deadline).await?;
            if let Some(entry) = page.entries.iter().find(|entry| own.get(entry.key()) != Some(&None)) {
                return Ok(Some(key_bytes(entry.key()).into_owned()));
            }
            from_hash = page.next_hash;
        }
    }
    Ok(stored_by(own, None, b"*").next().map(|(key, _)| key))
}

async fn scan(cx: &Context<'_>, own: &Uncommitted, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    let wanted = ScanOptions::parse(&args, ScanTarget::Keys)?;
    let pattern = wanted.pattern.as_ref().map(Pattern::as_str);
    let filter = cx.cache.records(cx.session.namespace(), pattern, cx.deadline).await?;
    let (entries, next) = match filter {
        // The cursor is beyond the hash space, so the scan is finished.
        _ if wanted.cursor >> (u64::BITS - CURSOR_SHIFT) > 0 => (Vec::new(), 0),
        Some(filter) => page(cx.cache, (filter, own), (wanted.cursor, wanted.count), cx.deadline).await?,
        None => (Vec::new(), 0),
    };
    // The keys that a script has stored all belong to the first page.
    let stored =
        (wanted.cursor == 0).then(|| stored_by(own, wanted.pattern.as_ref(), wanted.glob)).into_iter().flatten();
    let listed = entries.iter().filter_map(|entry| Some((matching(entry.key(), wanted.glob)?, entry.item.data_type)));
    let is_kind = |kind: Kind| wanted.type_name.as_ref().is_none_or(|name| *name == type_name(kind));
    let keys: Vec<_> = stored.chain(listed).filter(|(_, kind)| is_kind(*kind)).map(|(key, _)| key).collect();
    reply.array(2);
    reply.bulk(next.to_string().as_bytes());
    reply.array(keys.len());
    keys.iter().for_each(|key| reply.bulk(key));
    Ok(())
}

/// Returns the records from a cursor on, except those that a script has written, and the next cursor, which is 0 at the end of the scan.
async fn page(
    cache: &Cache,
    (filter, own): (Filter<'_>, &Uncommitted),
    (cursor, count): (u64, usize),
    deadline: Deadline,
) -> Result<(Vec<Entry>, u64), Error> {
    let (mut entries, mut from_hash) = (Vec::new(), cursor << CURSOR_SHIFT);
    loop {
        let request = PageRequest { filter, from_hash, records_max: count, content: ScanContent::Info };
        let page = cache.complete_page(request, deadline).await?;
        let is_empty = page.entries.is_empty();
        entries.extend(page.entries.into_iter().filter(|entry| !own.contains_key(entry.key())));
        // A script may delete each page and then scan from the start again, so a page of its own keys does not count.
        let has_result = is_empty || !entries.is_empty();
        match page.next_hash {
            None => return Ok((entries, 0)),
            // Rounding the hash down to a cursor may repeat some keys on the next page, which SCAN allows.
            Some(next) if has_result && next >> CURSOR_SHIFT > cursor => return Ok((entries, next >> CURSOR_SHIFT)),
            Some(next) => from_hash = next,
        }
    }
}
