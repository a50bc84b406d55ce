//! Reads the types, values and TTLs of keys from one database.
//!
//! Sizes are looked up first. So no reply is much larger than [`REPLY_BYTES`], and no command keeps the source busy for long.

use std::time::Instant;

use redis::{Cmd, Pipeline, Value, cmd};
use ringhold_model::{
    key::{KEY_BYTES_LIMIT, key_text},
    value::Kind,
};

use super::{
    item::{Content, Item, Problem},
    source::{Connection, Reply},
    throttle::Throttle,
};
use crate::failure::Failure;

/// The size that the replies of one round trip should not exceed.
pub(super) const REPLY_BYTES: u64 = 1 << 20;
/// The most members that one command asks for.
const PAGE_MEMBERS: u64 = 1_000;
/// The assumed size of a member, if the source refuses `MEMORY USAGE`.
const MEMBER_BYTES_GUESS: u64 = 4_096;

/// A key with its item, or with the reason why it has none.
pub(super) type Found = (Vec<u8>, Result<Item, Problem>);

/// A key whose value can be read.
#[derive(Debug)]
pub(super) struct Key {
    name: Vec<u8>,
    kind: Kind,
    /// The estimated size of its value.
    pub(super) bytes: u64,
    /// The members of one page, if it is too large for one command.
    pub(super) page: Option<u64>,
}

/// A connection with a selected database.
pub(super) struct Values {
    pub(super) server: Connection,
    pub(super) value_bytes_max: u64,
    pub(super) may_have_field_ttls: bool,
}

impl Values {
    /// Looks up the types and sizes of keys. Those that cannot be copied are added to `found`.
    pub(super) async fn inspect(&mut self, names: Vec<Vec<u8>>, found: &mut Vec<Found>) -> Result<Vec<Key>, Failure> {
        let mut commands = Pipeline::new();
        for name in &names {
            commands.cmd("TYPE").arg(name);
        }
        let types = self.server.pipeline(&commands).await?;
        let (mut typed, mut commands) = (Vec::new(), Pipeline::new());
        for (name, reply) in names.into_iter().zip(types) {
            match kind_of(&name, reply) {
                Ok((kind, length_command)) => {
                    commands.cmd(length_command).arg(&name);
                    if kind.is_structure() {
                        commands.cmd("MEMORY").arg("USAGE").arg(&name);
                    }
                    typed.push((name, kind));
                }
                Err(problem) => found.push((name, Err(problem))),
            }
        }
        let mut sizes = self.server.pipeline(&commands).await?.into_iter();
        let mut keys = Vec::new();
        for (name, kind) in typed {
            let length = integer(sizes.next()).map(i64::unsigned_abs);
            let memory = kind.is_structure().then(|| integer(sizes.next()).map(i64::unsigned_abs));
            match (length, memory) {
                (Err(problem), _) => found.push((name, Err(problem))),
                (Ok(bytes), None) if bytes > self.value_bytes_max => {
                    found.push((name, Err(Problem::ValueTooLarge(self.value_bytes_max))));
                }
                (Ok(bytes), None) => keys.push(Key { name, kind, bytes, page: None }),
                (Ok(members), Some(memory)) => {
                    let bytes = memory.unwrap_or(members.saturating_mul(MEMBER_BYTES_GUESS));
                    let page = (REPLY_BYTES / (bytes / members.max(1)).max(1)).clamp(1, PAGE_MEMBERS);
                    keys.push(Key { name, kind, bytes, page: (members > page).then_some(page) });
                }
            }
        }
        Ok(keys)
    }

    /// Reads small keys, each with one command.
    pub(super) async fn read_whole(&mut self, keys: Vec<Key>) -> Result<Vec<Found>, Failure> {
        let mut commands = Pipeline::new();
        for Key { name, kind, .. } in &keys {
            match kind {
                Kind::Hash => commands.cmd("HGETALL").arg(name),
                Kind::Set => commands.cmd("SMEMBERS").arg(name),
                Kind::SortedSet => commands.cmd("ZRANGE").arg(name).arg(0).arg(-1).arg("WITHSCORES"),
                Kind::Sequence => commands.cmd("LRANGE").arg(name).arg(0).arg(-1),
                _ => commands.cmd("GET").arg(name),
            };
            commands.cmd("PTTL").arg(name);
        }
        let mut replies = self.server.pipeline(&commands).await?.into_iter();
        let (read_at, mut found, mut checked) = (Instant::now(), Vec::new(), Vec::new());
        commands.clear();
        for Key { name, kind, .. } in keys {
            let (strings, ttl_ms) = (strings(replies.next()), integer(replies.next()));
            let item = strings.and_then(|strings| {
                let mut content = Content::new(kind, self.value_bytes_max);
                content.extend(&strings)?;
                let item = content.into_item(&name, ttl_ms?, read_at)?;
                if let Some(command) = self.field_ttls(&name, kind, &strings) {
                    commands.add_command(command);
                    checked.push(found.len());
                }
                Ok(item)
            });
            found.push((name, item));
        }
        for (at, reply) in checked.into_iter().zip(self.server.pipeline(&commands).await?) {
            if let Err(problem) = self.check_field_ttls(reply) {
                found[at].1 = Err(problem);
            }
        }
        Ok(found)
    }

    /// Reads a large structure page by page. For the throttle, a page counts as one key.
    pub(super) async fn read_pages(&mut self, key: Key, throttle: &mut Throttle) -> Result<Found, Failure> {
        let (mut content, mut cursor) = (Content::new(key.kind, self.value_bytes_max), 0);
        loop {
            match self.read_page(&key, cursor, &mut content).await? {
                Ok(0) => break,
                Ok(next) => cursor = next,
                Err(problem) => return Ok((key.name, Err(problem))),
            }
            throttle.admit(1).await;
        }
        if key.kind != Kind::Sequence {
            content.deduplicate();
        }
        let ttl_ms = integer(Some(self.server.try_call(cmd("PTTL").arg(&key.name)).await?));
        let item = ttl_ms.and_then(|ttl_ms| content.into_item(&key.name, ttl_ms, Instant::now()));
        Ok((key.name, item))
    }

    /// Adds one page to `content`, and returns the next cursor, which is 0 at the end. A list's cursor is an index.
    async fn read_page(
        &mut self,
        key: &Key,
        cursor: u64,
        content: &mut Content,
    ) -> Result<Result<u64, Problem>, Failure> {
        let (name, count) = (&key.name, key.page.unwrap_or(PAGE_MEMBERS));
        let page = if key.kind == Kind::Sequence {
            let reply = self.server.try_call(cmd("LRANGE").arg(name).arg(cursor).arg(cursor + count - 1)).await?;
            strings(Some(reply)).map(|page| (if (page.len() as u64) < count { 0 } else { cursor + count }, page))
        } else {
            let scan = match key.kind {
                Kind::Hash => "HSCAN",
                Kind::Set => "SSCAN",
                _ => "ZSCAN",
            };
            match self.server.try_call(cmd(scan).arg(name).arg(cursor).arg("COUNT").arg(count)).await? {
                Ok(reply) => Ok(scan_page(reply).ok_or_else(|| self.server.unexpected())?),
                Err(refusal) => Err(refusal.into()),
            }
        };
        if let Some(command) = page.as_ref().ok().and_then(|(_, page)| self.field_ttls(name, key.kind, page)) {
            let reply = self.server.try_call(&command).await?;
            if let Err(problem) = self.check_field_ttls(reply) {
                return Ok(Err(problem));
            }
        }
        Ok(page.and_then(|(next, page)| content.extend(&page).map(|()| next)))
    }

    /// Returns the command that asks for the TTLs of these fields, if they can have any.
    fn field_ttls(&self, name: &[u8], kind: Kind, pairs: &[Vec<u8>]) -> Option<Cmd> {
        (self.may_have_field_ttls && kind == Kind::Hash && !pairs.is_empty()).then(|| {
            let fields: Vec<&[u8]> = pairs.iter().step_by(2).map(Vec::as_slice).collect();
            cmd("HPTTL").arg(name).arg("FIELDS").arg(fields.len()).arg(fields).take()
        })
    }

    fn check_field_ttls(&mut self, reply: Reply) -> Result<(), Problem> {
        match reply {
            Ok(Value::Array(ttls)) if ttls.iter().any(|ttl| matches!(ttl, Value::Int(0..))) => Err(Problem::FieldTtls),
            Ok(_) => Ok(()),
            Err(refusal) if refusal.text.starts_with("unknown command") => {
                self.may_have_field_ttls = false;
                Ok(())
            }
            Err(refusal) => Err(refusal.into()),
        }
    }
}

/// Returns the kind for a reply to `TYPE`, and the command that tells the length of such a key.
fn kind_of(name: &[u8], reply: Reply) -> Result<(Kind, &'static str), Problem> {
    let Value::SimpleString(type_name) = reply? else { return Err(Problem::UnexpectedReply) };
    match type_name.as_str() {
        "none" => Err(Problem::Gone),
        _ if key_text(name).len() > KEY_BYTES_LIMIT => Err(Problem::KeyTooLong),
        "string" => Ok((Kind::Bytes, "STRLEN")),
        "hash" => Ok((Kind::Hash, "HLEN")),
        "set" => Ok((Kind::Set, "SCARD")),
        "zset" => Ok((Kind::SortedSet, "ZCARD")),
        "list" => Ok((Kind::Sequence, "LLEN")),
        _ => Err(Problem::Type(type_name)),
    }
}

/// Splits the reply to any scan into its cursor and its strings.
pub(super) fn scan_page(reply: Value) -> Option<(u64, Vec<Vec<u8>>)> {
    let Value::Array(parts) = reply else { return None };
    let [Value::BulkString(cursor), page] = <[Value; 2]>::try_from(parts).ok()? else { return None };
    Some((str::from_utf8(&cursor).ok()?.parse().ok()?, strings(Some(Ok(page))).ok()?))
}

fn integer(reply: Option<Reply>) -> Result<i64, Problem> {
    match reply.transpose()? {
        Some(Value::Int(number)) => Ok(number),
        Some(Value::Nil) => Err(Problem::Gone),
        _ => Err(Problem::UnexpectedReply),
    }
}

/// Returns the string or the strings of a reply.
fn strings(reply: Option<Reply>) -> Result<Vec<Vec<u8>>, Problem> {
    let string = |value| if let Value::BulkString(bytes) = value { Ok(bytes) } else { Err(Problem::UnexpectedReply) };
    match reply.transpose()? {
        Some(Value::Array(values)) => values.into_iter().map(string).collect(),
        Some(Value::Nil) => Err(Problem::Gone),
        value => string(value.unwrap_or_default()).map(|bytes| vec![bytes]),
    }
}
