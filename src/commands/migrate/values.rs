//! Reads the types, values and TTLs of keys from one database.
//!
//! Sizes are looked up first. So no reply is very large, and no command keeps the source busy for long.

use std::time::Instant;

use redis::{Cmd, Pipeline, Value, cmd};
use ringhold_model::{
    key::{KEY_BYTES_LIMIT, key_text},
    value::Kind,
};

use super::{
    databases::Database,
    item::{Content, FieldExpiries, Item, Problem, field_expiry},
    lists,
    pages::{PAGE_MEMBERS, Pager, Size},
    source::{Connection, Reply},
    throttle::Throttle,
};
use crate::failure::Failure;

/// The assumed size of a member in bytes, if the source refuses `MEMORY USAGE`.
const MEMBER_BYTES_GUESS: u64 = 4_096;

/// A key with its converted item, or with the reason why it cannot be copied.
pub(super) type KeyResult = (Vec<u8>, Result<Item, Problem>);

/// A key whose type and size have been looked up.
#[derive(Debug)]
pub(super) struct Key {
    name: Vec<u8>,
    kind: Kind,
    /// The estimated size of the value, in bytes.
    pub(super) bytes: u64,
    /// The size of the structure, if it is too large to read with one command.
    pub(super) large: Option<Size>,
}

/// Reads values over a connection with a selected database.
pub(super) struct Values {
    pub(super) server: Connection,
    pub(super) value_bytes_max: u64,
    /// Whether `INFO` reports that no hash has TTLs on its fields. It is relied on only if the user may not run
    /// `HPTTL`.
    counts_no_field_ttls: bool,
    checks_field_ttls: bool,
}

impl Values {
    /// Selects the database, and finds out whether the server has TTLs on hash fields.
    pub(super) async fn open(
        mut server: Connection,
        database: &Database,
        value_bytes_max: u64,
    ) -> Result<Self, Failure> {
        if database.number > 0 {
            server.call(cmd("SELECT").arg(database.number)).await?;
        }
        // Probe with a fixed key. An unknown-command error repeats its arguments, and the client library cannot parse
        // one with a binary key.
        let probe = server.try_call(cmd("HPTTL").arg("ringhold-probe").arg("FIELDS").arg(1).arg("field")).await?;
        let is_unknown = probe.is_err_and(|refusal| {
            let text = refusal.to_string().to_lowercase();
            ["unknown", "unsupported", "not supported"].iter().any(|part| text.contains(part))
        });
        let checks_field_ttls = !is_unknown || database.hashes_with_field_ttls > Some(0);
        let counts_no_field_ttls = database.hashes_with_field_ttls == Some(0);
        Ok(Self { server, value_bytes_max, counts_no_field_ttls, checks_field_ttls })
    }

    /// Looks up the types and sizes of keys. Those that cannot be copied are added to `found`.
    pub(super) async fn inspect(
        &mut self,
        names: Vec<Vec<u8>>,
        found: &mut Vec<KeyResult>,
    ) -> Result<Vec<Key>, Failure> {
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
                        commands.add_command(memory_usage(&name, kind));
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
                (Ok(bytes), None) => keys.push(Key { name, kind, bytes, large: None }),
                (Ok(members), Some(memory)) => {
                    let size = Size { members, bytes: memory.ok() };
                    let bytes = size.bytes.unwrap_or(members.saturating_mul(MEMBER_BYTES_GUESS));
                    keys.push(Key { name, kind, bytes, large: (!size.is_small()).then_some(size) });
                }
            }
        }
        Ok(keys)
    }

    /// Reads small keys, each with one command.
    pub(super) async fn read_whole(&mut self, keys: Vec<Key>) -> Result<Vec<KeyResult>, Failure> {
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
                    checked.push((found.len(), strings));
                }
                Ok(item)
            });
            found.push((name, item));
        }
        let asked_at = Instant::now();
        for ((at, pairs), reply) in checked.into_iter().zip(self.server.pipeline(&commands).await?) {
            match (self.field_expiries(reply, &pairs, asked_at), &mut found[at].1) {
                (Ok(expiries), Ok(item)) => item.field_expiries = expiries,
                (Ok(_), Err(_)) => {}
                (Err(problem), item) => *item = Err(problem),
            }
        }
        Ok(found)
    }

    /// Reads a large structure page by page. For the throttle, a page counts as one key.
    pub(super) async fn read_pages(
        &mut self,
        key: Key,
        size: Size,
        throttle: &mut Throttle,
    ) -> Result<KeyResult, Failure> {
        let content = match key.kind {
            Kind::Sequence => lists::read(self, &key.name, throttle).await?,
            _ => self.scan_members(&key, size, throttle).await?,
        };
        let ttl_ms = integer(Some(self.server.try_call(cmd("PTTL").arg(&key.name)).await?));
        let item = content.and_then(|content| content.into_item(&key.name, ttl_ms?, Instant::now()));
        Ok((key.name, item))
    }

    /// Looks up the current size of a list.
    pub(super) async fn measure_list(&mut self, name: &[u8]) -> Result<Result<Size, Problem>, Failure> {
        let mut commands = Pipeline::new();
        commands.cmd("LLEN").arg(name).add_command(memory_usage(name, Kind::Sequence));
        let mut replies = self.server.pipeline(&commands).await?.into_iter();
        let [members, bytes] = [replies.next(), replies.next()].map(|reply| integer(reply).map(i64::unsigned_abs));
        Ok(members.map(|members| Size { members, bytes: bytes.ok() }))
    }

    /// Reads a hash, set or sorted set with a scan, which returns every member that exists for the whole duration of
    /// the scan.
    async fn scan_members(
        &mut self,
        Key { name, kind, .. }: &Key,
        size: Size,
        throttle: &mut Throttle,
    ) -> Result<Result<Content, Problem>, Failure> {
        let (scan, width) = match kind {
            Kind::Hash => ("HSCAN", 2),
            Kind::Set => ("SSCAN", 1),
            _ => ("ZSCAN", 2),
        };
        let (mut content, mut pager) = (Content::new(*kind, self.value_bytes_max), Pager::new(*kind, size));
        let mut cursor = 0;
        loop {
            let reply = self.server.try_call(cmd(scan).arg(name).arg(cursor).arg("COUNT").arg(pager.count)).await?;
            let (next, page) = match reply {
                Ok(reply) => scan_page(reply).ok_or_else(|| self.server.unexpected())?,
                Err(refusal) => return Ok(Err(refusal.into())),
            };
            let mut added = content.extend(&page);
            if let Some(command) = self.field_ttls(name, *kind, &page) {
                let (asked_at, reply) = (Instant::now(), self.server.try_call(&command).await?);
                added =
                    self.field_expiries(reply, &page, asked_at).map(|found| content.expire_fields(found)).and(added);
            }
            if let Err(problem) = added {
                return Ok(Err(problem));
            }
            if next == 0 {
                content.deduplicate();
                return Ok(Ok(content));
            }
            pager.advance(page.len() as u64 / width, page.iter().map(|part| part.len() as u64).sum());
            cursor = next;
            throttle.admit(1).await;
        }
    }

    /// Returns the command that asks for the TTLs of these fields, if they can have any.
    fn field_ttls(&self, name: &[u8], kind: Kind, pairs: &[Vec<u8>]) -> Option<Cmd> {
        (self.checks_field_ttls && kind == Kind::Hash && !pairs.is_empty()).then(|| {
            let fields: Vec<&[u8]> = pairs.iter().step_by(2).map(Vec::as_slice).collect();
            cmd("HPTTL").arg(name).arg("FIELDS").arg(fields.len()).arg(fields).take()
        })
    }

    /// Pairs the fields among `pairs` with their TTLs in the reply to [`Self::field_ttls`].
    fn field_expiries(&mut self, reply: Reply, pairs: &[Vec<u8>], asked_at: Instant) -> Result<FieldExpiries, Problem> {
        match reply {
            Ok(Value::Array(ttls)) if ttls.len() == pairs.len() / 2 => {
                let expiry = |(name, ttl): (&Vec<u8>, Value)| match ttl {
                    Value::Int(ttl_ms) => field_expiry(ttl_ms, asked_at).map(|at| Ok((name.clone(), at))),
                    _ => Some(Err(Problem::UnexpectedReply)),
                };
                pairs.iter().step_by(2).zip(ttls).filter_map(expiry).collect()
            }
            // Some servers reply like this if the key no longer exists.
            Ok(Value::Nil) => Err(Problem::Gone),
            Ok(Value::Array(ttls)) if ttls.is_empty() => Err(Problem::Gone),
            Ok(_) => Err(Problem::UnexpectedReply),
            Err(refusal) if refusal.code == "NOPERM" && self.counts_no_field_ttls => {
                self.checks_field_ttls = false;
                Ok(Vec::new())
            }
            Err(refusal) => Err(refusal.into()),
        }
    }
}

/// Returns the `MEMORY USAGE` command for a structure. By default Redis samples only five members, which may be much
/// smaller than the rest. Sampling [`PAGE_MEMBERS`] members makes the result exact for every structure that fits into
/// one page. Lists are always measured in full, which is cheap because Redis visits only their blocks, not their
/// elements.
fn memory_usage(name: &[u8], kind: Kind) -> Cmd {
    let samples = if kind == Kind::Sequence { 0 } else { PAGE_MEMBERS };
    cmd("MEMORY").arg("USAGE").arg(name).arg("SAMPLES").arg(samples).take()
}

/// Returns the kind for a reply to `TYPE`, and the command that returns the length of such a key.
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
pub(super) fn strings(reply: Option<Reply>) -> Result<Vec<Vec<u8>>, Problem> {
    let string = |value| if let Value::BulkString(bytes) = value { Ok(bytes) } else { Err(Problem::UnexpectedReply) };
    match reply.transpose()? {
        Some(Value::Array(values)) => values.into_iter().map(string).collect(),
        Some(Value::Nil) => Err(Problem::Gone),
        value => string(value.unwrap_or_default()).map(|bytes| vec![bytes]),
    }
}
