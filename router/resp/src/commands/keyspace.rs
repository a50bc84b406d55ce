//! The commands on a whole database: `SCAN`, `KEYS`, `RANDOMKEY`, `DBSIZE`, `FLUSHDB` and `FLUSHALL`.
//!
//! A `SCAN` cursor is a position in the cluster-wide hash space, so routers keep no state and a scan continues
//! correctly when ranges move. The cursor holds only the top 52 bits of that position, because some clients store
//! cursors in doubles.

use bytes::Bytes;
use ringhold_commands::glob::{pattern, prefix_of};
use ringhold_commands::{Error, Reply, ScanOptions, ScanTarget, type_name};
use ringhold_model::{key::key_bytes, pattern::Pattern, wire::ScanContent};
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

/// Runs one of this module's [`COMMANDS`].
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    match name {
        "scan" => scan(cx, args, reply).await?,
        "keys" => {
            let keys = all(cx, &args[0]).await?;
            reply.array(keys.len());
            keys.iter().for_each(|key| reply.bulk(key));
        }
        "dbsize" => {
            let size = match cx.cache.records(cx.session.namespace(), None, cx.deadline).await? {
                Some(filter) => cx.cache.size(filter, cx.deadline).await?,
                None => 0,
            };
            reply.integer(size as i64);
        }
        "randomkey" => match random(cx).await? {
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
async fn all(cx: &Context<'_>, glob: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    let (mut keys, mut bytes, mut from_hash) = (Vec::new(), 0, Some(0));
    let pattern = pattern(glob)?;
    let deadline = || Deadline::after(cx.front.shared.options.request_timeout);
    let pattern = pattern.as_ref().map(Pattern::as_str);
    let filter = cx.cache.records(cx.session.namespace(), pattern, deadline()).await?;
    while let (Some(filter), Some(from)) = (filter, from_hash) {
        // Each page gets a full request timeout.
        let request = PageRequest { filter, from_hash: from, records_max: PAGE_KEYS, content: ScanContent::Info };
        let page = cx.cache.complete_page(request, deadline()).await?;
        usage::hold(page.entries.iter().map(|entry| size_of::<Vec<u8>>() + entry.key().len()).sum())?;
        cx.cache.confirm(&cx.session.caller)?;
        let found = page.entries.iter().filter_map(|entry| matching(entry, glob));
        keys.extend(found.inspect(|key| bytes += key.len()));
        if bytes > KEYS_REPLY_BYTES_MAX {
            return Err(Error::new("too many keys match to fit into one reply; use SCAN"));
        }
        from_hash = page.next_hash;
    }
    Ok(keys)
}

/// Returns an entry's key if it starts with the glob's literal prefix. The check is needed because the nodes' patterns
/// cannot tell non-text bytes apart.
fn matching(entry: &Entry, glob: &[u8]) -> Option<Vec<u8>> {
    let key = key_bytes(entry.key());
    key.starts_with(prefix_of(glob)).then(|| key.into_owned())
}

/// Returns a random key, or `None` if the database is empty.
async fn random(cx: &Context<'_>) -> Result<Option<Vec<u8>>, Error> {
    let Some(filter) = cx.cache.records(cx.session.namespace(), None, cx.deadline).await? else { return Ok(None) };
    for start in [rand::random(), 0] {
        let mut from_hash = Some(start);
        while let Some(from) = from_hash {
            let request = PageRequest { filter, from_hash: from, records_max: 1, content: ScanContent::Info };
            let page = cx.cache.complete_page(request, cx.deadline).await?;
            if let Some(entry) = page.entries.first() {
                return Ok(Some(key_bytes(entry.key()).into_owned()));
            }
            from_hash = page.next_hash;
        }
    }
    Ok(None)
}

async fn scan(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    let wanted = ScanOptions::parse(&args, ScanTarget::Keys)?;
    let pattern = wanted.pattern.as_ref().map(Pattern::as_str);
    let filter = cx.cache.records(cx.session.namespace(), pattern, cx.deadline).await?;
    let (entries, next) = match filter {
        // The cursor is beyond the hash space, so the scan is finished.
        _ if wanted.cursor >> (u64::BITS - CURSOR_SHIFT) > 0 => (Vec::new(), 0),
        Some(filter) => page(cx.cache, filter, (wanted.cursor, wanted.count), cx.deadline).await?,
        None => (Vec::new(), 0),
    };
    let is_kind =
        |entry: &&Entry| wanted.type_name.as_ref().is_none_or(|kind| *kind == type_name(entry.item.data_type));
    let keys: Vec<_> = entries.iter().filter(is_kind).filter_map(|entry| matching(entry, wanted.glob)).collect();
    reply.array(2);
    reply.bulk(next.to_string().as_bytes());
    reply.array(keys.len());
    keys.iter().for_each(|key| reply.bulk(key));
    Ok(())
}

/// Returns the records from a cursor on, and the next cursor, which is 0 at the end of the scan.
async fn page(
    cache: &Cache,
    filter: Filter<'_>,
    (cursor, count): (u64, usize),
    deadline: Deadline,
) -> Result<(Vec<Entry>, u64), Error> {
    let (mut entries, mut from_hash) = (Vec::new(), cursor << CURSOR_SHIFT);
    loop {
        let request = PageRequest { filter, from_hash, records_max: count, content: ScanContent::Info };
        let page = cache.complete_page(request, deadline).await?;
        entries.extend(page.entries);
        match page.next_hash {
            None => return Ok((entries, 0)),
            // Rounding the hash down to a cursor may repeat some keys on the next page, which SCAN allows.
            Some(next) if next >> CURSOR_SHIFT > cursor => return Ok((entries, next >> CURSOR_SHIFT)),
            Some(next) => from_hash = next,
        }
    }
}
