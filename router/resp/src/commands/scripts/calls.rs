//! Checks, charges and runs the commands that a script in the router calls.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ringhold_commands::{Error, Protocol, Reply, number};
use ringhold_router_core::cache::Transaction;
use ringhold_rpc::Deadline;

use super::{Eval, driver::Stalls, runner::Stop};
use crate::{
    commands::{
        self, data,
        keyspace::{self, Uncommitted},
        pubsub, server,
        table::{Family, Handler, Known, find},
        tracking::note_request,
    },
    context::{Context, cache_key},
};

/// The maximum duration of a script that walks the keyspace with commands such as `SCAN` or `KEYS`, even if it keeps
/// making progress.
const WALK_TIME_MAX: Duration = Duration::from_secs(60);
/// The maximum number of messages that one transaction may publish, and their total size. They are buffered in memory
/// until the commit.
const MESSAGES_MAX: usize = 10_000;
const MESSAGE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The maximum number of keys that the scripts of one transaction may use.
const KEYS_MAX: usize = 1_000_000;

/// The state that the `redis.call`s of one transaction's scripts share.
pub(super) struct Calls {
    /// Whether this attempt has sent any command to the transaction.
    pub(super) has_used_keys: bool,
    pub(super) stalls: Stalls,
    /// The operations that were charged to the quota in advance, and that no command has used yet.
    prepaid: usize,
    /// The database that the current script has selected.
    database: usize,
    /// The result of `TIME` in microseconds, fixed by the first call.
    now_us: Option<u64>,
    seed: u64,
    /// The number of scripts that this attempt has started. `count` is the number of their `redis.call`s.
    scripts: u64,
    count: u64,
    /// The number of calls that have been charged. A retry is charged only for calls beyond this number.
    charged: u64,
    /// The channels and payloads to publish after the commit.
    messages: Vec<[Bytes; 2]>,
    message_bytes: usize,
    walk_deadline: Deadline,
    /// The database of the transaction's last listing, and the keys that it had written there by then.
    listing: Option<(usize, Uncommitted)>,
}

impl Calls {
    pub(super) fn new() -> Self {
        Self {
            has_used_keys: false,
            stalls: Stalls::Never,
            prepaid: 0,
            database: 0,
            now_us: None,
            seed: rand::random(),
            scripts: 0,
            count: 0,
            charged: 0,
            messages: Vec::new(),
            message_bytes: 0,
            walk_deadline: Deadline::after(WALK_TIME_MAX),
            listing: None,
        }
    }

    /// Resets the state for the next attempt. If some keys are already written, the result of `TIME` is kept, so that
    /// the script makes the same choices.
    pub(super) fn restart(&mut self, has_written: bool) {
        let now_us = self.now_us.filter(|_| has_written);
        let Self { seed, charged, stalls, prepaid, .. } = *self;
        *self = Self { now_us, seed, charged, stalls, prepaid, has_used_keys: has_written, ..Self::new() };
    }

    /// Charges the first operation of a script before it starts, so that a script which calls nothing counts too.
    pub(super) async fn prepay(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        self.prepaid = 1;
        Ok(cx.cache.charge_script_call(&cx.session.caller, cx.session.namespace(), false, 1).await?)
    }

    /// Returns the number of commands that this attempt has run.
    pub(super) const fn count(&self) -> u64 {
        self.count
    }

    /// Starts a script, and returns its seed.
    pub(super) fn begin_script(&mut self, database: usize) -> u64 {
        (self.database, self.scripts) = (database, self.scripts + 1);
        xxhash_rust::xxh3::xxh3_64_with_seed(&self.scripts.to_le_bytes(), self.seed)
    }

    /// Runs a command and appends its reply, which may be an error reply. Returns whether a script that walks the
    /// keyspace has made progress with this command, by scanning or deleting keys.
    pub(super) async fn run(
        &mut self,
        cx: &mut Context<'_>,
        transaction: Option<&mut Transaction<'_>>,
        eval: &Eval<'_>,
        words: &[Bytes],
        reply: &mut Reply,
    ) -> Result<bool, Stop> {
        let (known, args) = match self.check(cx, eval, words) {
            Ok(known) => (known, &words[1..]),
            Err(error) => {
                reply.error(&error);
                return Ok(false);
            }
        };
        let is_on_database = matches!(known.handler, Handler::Router(Family::Keyspace, _));
        if transaction.is_some()
            && is_on_database
            && !(keyspace::is_listing(known.name) && cx.cache.commits_atomically())
        {
            return Err(Stop::Walks);
        }
        self.charge(cx, known, args, transaction.is_some()).await?;
        if transaction.as_ref().is_some_and(|transaction| transaction.key_count() > KEYS_MAX) {
            return Err(Stop::Refused(Error::new(format!("the script has exceeded its limit of {KEYS_MAX} keys"))));
        }
        if cx.session.tracking.is_some() && !transaction.as_ref().is_some_and(|transaction| transaction.is_dry_run()) {
            note_request(cx, self.database, known, args).await;
        }
        let is_walk = transaction.is_none() || is_on_database || self.listing.is_some();
        match (known.name, known.spec(), transaction) {
            (_, Some(spec), Some(transaction)) => {
                self.has_used_keys = true;
                let command = data::command(cx.session, self.database, spec, args);
                transaction.run_step(command, reply).await.map_err(Stop::Aborted)?;
            }
            (name, _, Some(transaction)) if is_on_database => self.list(cx, transaction, (name, args), reply).await?,
            ("memory", _, Some(transaction)) if server::is_memory_usage(args) => {
                self.memory_usage(cx, transaction, &args[1], reply).await?;
            }
            ("time", _, transaction) => reply.time(self.time(cx, transaction, eval).await?),
            ("select", ..) => self.select(cx, &args[0], reply),
            ("publish", ..) => self.defer_message(cx, args, reply).await?,
            _ => self.run_alone(cx, known, args, reply).await,
        }
        let has_progressed = is_walk && is_progress(known.name, &reply.out) && !self.walk_deadline.has_passed();
        if has_progressed {
            cx.begin_step();
        }
        Ok(has_progressed)
    }

    /// Sends the deferred messages. The script's writes are applied by now, so a failure cannot fail the script.
    pub(super) async fn publish(&mut self, cx: &mut Context<'_>) {
        for message in std::mem::take(&mut self.messages) {
            cx.begin_step();
            if let Err(error) = pubsub::run(cx, "publish", &message, &mut Reply::default()).await {
                tracing::warn!(error = error.text(), "the Pub/Sub messages of a Lua script could not be published");
                break;
            }
        }
    }

    fn check(&self, cx: &Context<'_>, eval: &Eval<'_>, words: &[Bytes]) -> Result<&'static Known, Error> {
        let known = find(&words[0]).ok_or(Error::of("ERR Unknown Redis command called from script"))?;
        if !known.takes(words.len()) {
            return Err(Error::of("ERR Wrong number of args calling Redis command from script"));
        }
        if !is_allowed(known) {
            return Err(Error::of("ERR This Redis command is not allowed from script"));
        }
        if eval.is_read_only && known.is_write() {
            return Err(Error::of("ERR Write commands are not allowed from read-only scripts."));
        }
        if let Some(word) = words.iter().find(|word| word.len() > cx.limits().value_bytes) {
            return Err(commands::argument_too_long(cx, word.len()));
        }
        let namespace = cx.session.namespace_of(self.database).unwrap_or_default();
        match known.handler {
            Handler::Data(spec) => data::check(cx.session, namespace, spec, &words[1..])?,
            Handler::Router(_, command) => cx.session.caller.check(command.permission, Some(namespace))?,
        }
        if known.name == "publish" {
            pubsub::check_channel(cx, &words[1])?;
        }
        Ok(known)
    }

    /// Charges a call to the rate limit and the operations quota. The request that started the script has paid for the
    /// first call.
    async fn charge(&mut self, cx: &Context<'_>, known: &Known, args: &[Bytes], is_isolated: bool) -> Result<(), Stop> {
        self.count += 1;
        if self.count <= self.charged {
            return Ok(());
        }
        // Outside a transaction, a command charges its own operations.
        let keys = if is_isolated { known.keys().of(args).count() } else { 0 };
        let covered = keys.min(self.prepaid);
        self.prepaid -= covered;
        let namespace = cx.session.namespace_of(self.database).unwrap_or_default();
        let Err(failure) =
            cx.cache.charge_script_call(&cx.session.caller, namespace, self.count > 1, keys - covered).await
        else {
            self.charged = self.count;
            return Ok(());
        };
        Err(Stop::Refused(failure.into()))
    }

    /// Returns the time for `TIME`. The clock is read only after the declared keys are held, so that successive scripts
    /// on the same key never see the time go backwards.
    async fn time(
        &mut self,
        cx: &Context<'_>,
        transaction: Option<&mut Transaction<'_>>,
        eval: &Eval<'_>,
    ) -> Result<u64, Stop> {
        if let Some(transaction) = transaction.filter(|_| self.now_us.is_none() && !eval.keys.is_empty()) {
            self.has_used_keys = true;
            let namespace = cx.session.namespace_of(self.database).unwrap_or_default();
            eval.declare_keys(namespace, transaction).map_err(|failure| Stop::Refused(failure.into()))?;
            transaction.hold_declared().await.map_err(Stop::Aborted)?;
        }
        let now_us = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
        Ok(*self.now_us.get_or_insert_with(now_us))
    }

    /// Runs `SCAN`, `KEYS`, `DBSIZE` or `RANDOMKEY` on the committed keys and the transaction's own. The later pages of a scan see the
    /// writes that preceded its first one.
    async fn list(
        &mut self,
        cx: &mut Context<'_>,
        transaction: &mut Transaction<'_>,
        (name, args): (&str, &[Bytes]),
        reply: &mut Reply,
    ) -> Result<(), Stop> {
        let is_later_page = name == "scan" && args[0] != "0";
        let own = match self.listing.take().filter(|(database, _)| *database == self.database && is_later_page) {
            Some((_, own)) => own,
            None => {
                let namespace = cx.session.namespace_of(self.database).unwrap_or_default();
                let changed = transaction.changed_keys(namespace).await.map_err(Stop::Aborted)?;
                // Only a first page adds the keys that the script has stored, so a later one must not hide others of them.
                changed.into_iter().filter(|(_, kind)| !is_later_page || kind.is_none()).collect()
            }
        };
        let outer = cx.session.replace_settings(self.database, reply.protocol);
        let listing = Box::pin(keyspace::run_after(cx, &own, (name, args), reply));
        let result = transaction.while_listing(listing).await;
        cx.session.replace_settings(outer.0, outer.1);
        reply_error(result.map_err(Stop::Aborted)?, reply);
        self.listing = Some((self.database, own));
        if !self.walk_deadline.has_passed() {
            transaction.note_listing(reply.out.len());
        }
        Ok(())
    }

    /// Runs `MEMORY USAGE` inside the transaction. Outside, it would wait for the script's own hold.
    async fn memory_usage(
        &mut self,
        cx: &Context<'_>,
        transaction: &mut Transaction<'_>,
        key: &[u8],
        reply: &mut Reply,
    ) -> Result<(), Stop> {
        let namespace = cx.session.namespace_of(self.database).unwrap_or_default();
        match cache_key(key).and_then(|text| Ok(cx.session.caller.check_key(&text).map(|()| text)?)) {
            Ok(text) => {
                self.has_used_keys = true;
                let bytes = transaction.stored_bytes(namespace, &text).await.map_err(Stop::Aborted)?;
                server::reply_memory_usage(key, bytes, reply);
            }
            Err(error) => reply.error(&error),
        }
        Ok(())
    }

    /// Selects a database for the rest of the script.
    fn select(&mut self, cx: &Context<'_>, database: &[u8], reply: &mut Reply) {
        match number::whole(database).map(|database| usize::try_from(database).unwrap_or(usize::MAX)) {
            Some(database) if database < cx.session.databases() => {
                self.database = database;
                reply.ok();
            }
            Some(_) => reply.error(&Error::of("ERR DB index is out of range")),
            None => reply.error(&Error::NOT_INTEGER),
        }
    }

    /// Buffers a message until after the commit, and replies with the number of the channel's subscribers.
    async fn defer_message(&mut self, cx: &mut Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Stop> {
        self.message_bytes += args[0].len() + args[1].len();
        if self.messages.len() >= MESSAGES_MAX || self.message_bytes > MESSAGE_BYTES_MAX {
            let limit = format!("{MESSAGES_MAX} messages or {MESSAGE_BYTES_MAX} bytes");
            return Err(Stop::Refused(Error::new(format!("the script has exceeded its limit of publishing {limit}"))));
        }
        self.messages.push([args[0].clone(), args[1].clone()]);
        let mut counts = Reply::new(Protocol::Resp2, usize::MAX);
        let counted = pubsub::run(cx, "pubsub", &[Bytes::from_static(b"numsub"), args[0].clone()], &mut counts).await;
        // The count is the last element of the reply.
        let count = counts.out.trim_ascii_end().rsplit(|byte| *byte == b':').next().and_then(number::whole);
        reply.integer(counted.ok().and(count).unwrap_or(0));
        Ok(())
    }

    /// Runs a command as if the client had sent it, with the script's database and protocol.
    async fn run_alone(&self, cx: &mut Context<'_>, known: &Known, args: &[Bytes], reply: &mut Reply) {
        let outer = cx.session.replace_settings(self.database, reply.protocol);
        let result = run_boxed(cx, known, args, reply).await;
        cx.session.replace_settings(outer.0, outer.1);
        reply_error(result, reply);
    }
}

/// Replaces the reply of a command that has failed, or whose reply is too large, by its error.
fn reply_error(result: Result<(), Error>, reply: &mut Reply) {
    let result = result.and_then(|()| if reply.is_full() { Err(crate::errors::REPLY_TOO_LARGE) } else { Ok(()) });
    if let Err(error) = result {
        reply.truncate(0);
        // Strip the error code `LOADING`. Clients retry after that code, which would repeat the script's earlier
        // commands although they were applied.
        reply.error(&error.text().strip_prefix("LOADING ").map_or_else(|| error.clone(), Error::new));
    }
}

/// Calls [`commands::run`] through a boxed future. That function also runs scripts, so the call is recursive, and the
/// compiler can prove that a recursive future is `Send` only if its type is erased.
fn run_boxed<'a>(
    cx: &'a mut Context<'_>,
    known: &'a Known,
    args: &'a [Bytes],
    reply: &'a mut Reply,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(commands::run(cx, known, args, reply))
}

/// Returns whether scripts may call a command. Commands that block, or that act on the connection or the server, are
/// not allowed.
fn is_allowed(known: &Known) -> bool {
    match known.handler {
        Handler::Data(spec) => spec.blocking.is_none(),
        Handler::Router(Family::Keyspace | Family::Describe, _) => true,
        Handler::Router(..) => {
            matches!(known.name, "echo" | "info" | "memory" | "ping" | "publish" | "pubsub" | "select" | "time")
        }
    }
}

/// Returns whether a command has removed a key, or has advanced a scan that is not finished yet.
fn is_progress(name: &str, reply: &[u8]) -> bool {
    match name {
        "del" | "unlink" => reply.starts_with(b":") && reply != b":0\r\n",
        "scan" => reply.starts_with(b"*") && !reply.starts_with(b"*2\r\n$1\r\n0\r\n"),
        _ => false,
    }
}
