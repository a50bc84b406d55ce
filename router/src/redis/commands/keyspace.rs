//! All keys of a database: walks through the whole cluster, and what empties it.
//!
//! A cursor is a place in the hash space, in which all keys of all nodes lie, so routers remember nothing and a walk goes on whatever moves.
//! It has the highest 52 bits of that place, because clients keep cursors in doubles.

use bytes::Bytes;
use ringhold_model::{
    key::{key_bytes, key_text},
    pattern::Pattern,
    wire::ScanContent,
};
use ringhold_rpc::Deadline;

use super::table::{Command, NO_KEYS, command};
use crate::{
    cache::{Afterwards, Cache, Entry, Filter, Need, PageRequest, Reach, Scope},
    redis::{
        context::Context,
        glob::{pattern_of, prefix_of},
        number,
        refusal::Refusal,
        reply::Reply,
        values,
    },
};

pub(super) const LOOKS: Need = Need::Granted(Scope::Read, Reach::Namespace);
const EMPTIES: Need = Need::Granted(Scope::Write, Reach::Namespace);

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("dbsize", 1, LOOKS, NO_KEYS),
    command("flushall", -1, EMPTIES, NO_KEYS),
    command("flushdb", -1, EMPTIES, NO_KEYS),
    command("keys", 2, LOOKS, NO_KEYS),
    command("randomkey", 1, LOOKS, NO_KEYS),
    command("scan", -2, LOOKS, NO_KEYS),
];

/// Bits of a place in the hash space that a cursor has not.
const CURSOR_SHIFT: u32 = 12;
/// Keys that SCAN looks for when it is not told how many, and the most.
const COUNT: (usize, i64) = (10, 10_000);
/// Keys that KEYS asks for at once.
const PAGE_KEYS: usize = 10_000;
/// Most bytes of keys in one answer.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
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
                return Err(Refusal::SYNTAX);
            }
            match name {
                "flushdb" => empty(cx, cx.session.database()).await?,
                _ => {
                    for database in 0..cx.session.databases() {
                        empty(cx, database).await?;
                    }
                }
            }
            reply.ok();
        }
    }
    Ok(())
}

fn is_one_of(word: &[u8], words: &[&str]) -> bool {
    words.iter().any(|one| word.eq_ignore_ascii_case(one.as_bytes()))
}

/// Removes all keys of a database.
async fn empty(cx: &Context<'_>, database: usize) -> Result<(), Refusal> {
    let deadline = Deadline::after(cx.front.shared.options.request_timeout);
    let Some(namespace) = cx.session.namespace_of(database) else { return Ok(()) };
    let Some(filter) = cx.cache.records(namespace, None, deadline).await? else { return Ok(()) };
    cx.cache.confirm(&cx.session.caller)?;
    let caller = cx.session.caller.for_audit(format!("redis-{}", cx.session.id));
    let removed = cx.cache.clear(filter, Some(caller), Afterwards::Speak, deadline).await?;
    match removed.is_done {
        true => Ok(()),
        false => Err(Refusal::error("not every node has done it yet; repeating it is safe")),
    }
}

/// Has the nodes remove the keys that match a glob, which also ends the leases of absent keys. Returns the number of removed keys, and
/// whether none is left: patterns cannot express bytes that are not text, and a large removal may not finish in time.
pub(in crate::redis) async fn invalidate(cx: &Context<'_>, glob: &[u8]) -> Result<(i64, bool), Refusal> {
    if key_text(glob).as_bytes() != glob {
        return Ok((0, false));
    }
    let pattern = pattern(glob)?;
    let pattern = pattern.as_ref().map_or("*", Pattern::as_str);
    let Some(filter) = cx.cache.records(cx.session.namespace(), Some(pattern), cx.deadline).await? else {
        return Ok((0, true));
    };
    let removed = cx.cache.remove(filter, &[], cx.deadline).await;
    Ok(removed.map_or((0, false), |removed| (removed.count as i64, removed.is_done)))
}

/// All keys that match a glob.
pub(in crate::redis) async fn all(cx: &Context<'_>, glob: &[u8]) -> Result<Vec<Vec<u8>>, Refusal> {
    let (mut keys, mut bytes, mut from_hash) = (Vec::new(), 0, Some(0));
    let pattern = pattern(glob)?;
    let deadline = || Deadline::after(cx.front.shared.options.request_timeout);
    let pattern = pattern.as_ref().map(Pattern::as_str);
    let filter = cx.cache.records(cx.session.namespace(), pattern, deadline()).await?;
    while let (Some(filter), Some(from)) = (filter, from_hash) {
        // Each page has the time of a command.
        let request = PageRequest { filter, from_hash: from, records_max: PAGE_KEYS, content: ScanContent::Info };
        let page = cx.cache.complete_page(request, deadline()).await?;
        cx.cache.confirm(&cx.session.caller)?;
        let found = page.entries.iter().filter_map(|entry| matching(entry, glob));
        keys.extend(found.inspect(|key| bytes += key.len()));
        if bytes > ANSWER_BYTES_MAX {
            return Err(Refusal::error("too many keys match for one answer; use SCAN"));
        }
        from_hash = page.next_hash;
    }
    Ok(keys)
}

/// The pattern that a glob stands for. `None`: everything matches.
fn pattern(glob: &[u8]) -> Result<Option<Pattern>, Refusal> {
    /// No character is in this set.
    const NOTHING: &str = "[b-a]";
    if glob == b"*" {
        return Ok(None);
    }
    let pattern = if glob.is_empty() { NOTHING.to_owned() } else { pattern_of(glob) };
    Pattern::parse(&pattern).map(Some).map_err(|fault| Refusal::error(fault.to_string()))
}

/// The key of a record, if it begins as the glob does: patterns know no bytes that are no text.
fn matching(entry: &Entry, glob: &[u8]) -> Option<Vec<u8>> {
    let key = key_bytes(entry.key());
    key.starts_with(prefix_of(glob)).then(|| key.into_owned())
}

/// Any key that is there.
async fn random(cx: &Context<'_>) -> Result<Option<Vec<u8>>, Refusal> {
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

/// What SCAN and its like look for.
#[derive(Debug, PartialEq)]
pub(super) struct Wanted {
    /// The cursor.
    pub(super) from: u64,
    glob: Bytes,
    /// `None`: all match.
    pattern: Option<Pattern>,
    /// So many are looked at.
    pub(super) count: usize,
    kind: Option<String>,
}

impl Wanted {
    /// Reads a cursor and options; only a walk through all keys has the option `TYPE`.
    pub(super) fn read(args: &[Bytes], is_of_keys: bool) -> Result<Self, Refusal> {
        let from = std::str::from_utf8(&args[0]).ok().and_then(|text| text.parse().ok());
        let from = from.ok_or_else(|| Refusal::error("invalid cursor"))?;
        let mut wanted = Self { from, glob: Bytes::new(), pattern: None, count: COUNT.0, kind: None };
        for option in args[1..].chunks(2) {
            let [option, value] = option else { return Err(Refusal::SYNTAX) };
            match option.to_ascii_lowercase().as_slice() {
                b"match" => (wanted.glob, wanted.pattern) = (value.clone(), pattern(value)?),
                b"type" if is_of_keys => wanted.kind = Some(String::from_utf8_lossy(value).to_lowercase()),
                b"count" => {
                    let count = number::whole(value).ok_or(Refusal::NOT_INTEGER)?;
                    wanted.count = if count < 1 { Err(Refusal::SYNTAX) } else { Ok(count.min(COUNT.1) as usize) }?;
                }
                _ => return Err(Refusal::SYNTAX),
            }
        }
        Ok(wanted)
    }

    /// Whether a member of a structure is one of those.
    pub(super) fn matches(&self, name: &[u8]) -> bool {
        name.starts_with(prefix_of(&self.glob))
            && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(&key_text(name)))
    }
}

async fn scan(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let wanted = Wanted::read(args, true)?;
    let pattern = wanted.pattern.as_ref().map(Pattern::as_str);
    let filter = cx.cache.records(cx.session.namespace(), pattern, cx.deadline).await?;
    let (entries, next) = match filter {
        // No cursor lies so far.
        _ if wanted.from >> (u64::BITS - CURSOR_SHIFT) > 0 => (Vec::new(), 0),
        Some(filter) => page(cx.cache, filter, (wanted.from, wanted.count), cx.deadline).await?,
        None => (Vec::new(), 0),
    };
    let is_kind =
        |entry: &&Entry| wanted.kind.as_ref().is_none_or(|kind| *kind == values::type_of(entry.item.data_type));
    let keys: Vec<_> = entries.iter().filter(is_kind).filter_map(|entry| matching(entry, &wanted.glob)).collect();
    reply.array(2);
    reply.bulk(next.to_string().as_bytes());
    reply.array(keys.len());
    keys.iter().for_each(|key| reply.bulk(key));
    Ok(())
}

/// Records from a cursor on, and the next cursor; 0: there are no more.
async fn page(
    cache: &Cache,
    filter: Filter<'_>,
    (cursor, count): (u64, usize),
    deadline: Deadline,
) -> Result<(Vec<Entry>, u64), Refusal> {
    let (mut entries, mut from_hash) = (Vec::new(), cursor << CURSOR_SHIFT);
    loop {
        let request = PageRequest { filter, from_hash, records_max: count, content: ScanContent::Info };
        let page = cache.complete_page(request, deadline).await?;
        entries.extend(page.entries);
        match page.next_hash {
            None => return Ok((entries, 0)),
            // What lies behind it in the same place comes again with the next page, which SCAN allows.
            Some(next) if next >> CURSOR_SHIFT > cursor => return Ok((entries, next >> CURSOR_SHIFT)),
            Some(next) => from_hash = next,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_is_read_with_its_options() {
        let read = |words: &str, is_of_keys| {
            let args: Vec<Bytes> = words.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            Wanted::read(&args, is_of_keys)
        };
        let wanted = read("7 MATCH a* count 99999 type STRING", true).unwrap();
        assert_eq!((wanted.from, wanted.count, wanted.kind.as_deref()), (7, 10_000, Some("string")));
        assert!(wanted.matches(b"ab\xff") && !wanted.matches(b"b"));
        assert!(read("0", false).unwrap().matches(b""));
        for (bad, refusal) in [
            ("x", Refusal::error("invalid cursor")),
            ("0 count", Refusal::SYNTAX),
            ("0 count 0", Refusal::SYNTAX),
            ("0 count x", Refusal::NOT_INTEGER),
            ("0 type string", Refusal::SYNTAX),
        ] {
            assert_eq!(read(bad, false), Err(refusal), "{bad}");
        }
    }
}
