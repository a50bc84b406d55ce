//! The connection, the router and the deadline that a command runs with.

use std::{borrow::Cow, time::Duration};

use ringhold_commands::Error;
use ringhold_model::{
    key::{KEY_BYTES_LIMIT, key_text},
    limits::Limits,
    wire::Action,
};
use ringhold_router_core::{
    cache::{Cache, Call, One, Outcome, Reads, Terms},
    connections::Noted,
    routers::Routers,
    usage::{self, CommandName, Finished},
};
use ringhold_rpc::Deadline;
use ringhold_script::Sha1;
use tokio::time::Instant;

use crate::{
    front::Redis,
    known::{Known, is_eval},
    request::Request,
    session::Session,
};

/// The execution context of one command.
pub(super) struct Context<'a> {
    /// The cache layer, through which the command reaches the nodes.
    pub(super) cache: &'a Cache,
    /// The state of the connection that sent the command.
    pub(super) session: &'a mut Session,
    /// The instant at which the command times out.
    pub(super) deadline: Deadline,
    /// The front end of this worker.
    pub(super) front: &'a Redis,
}

impl Context<'_> {
    /// Returns the caller, namespace and deadline for a call to the cache layer. `reads` selects which replicas may
    /// serve reads.
    pub(super) fn call(&self, reads: Reads) -> Call<'_> {
        let Session { caller, .. } = &*self.session;
        Call { caller, namespace: self.session.namespace(), reads, deadline: self.deadline }
    }

    /// Returns the caller, deadline and limits for a transaction.
    pub(super) fn terms(&self) -> Terms<'_> {
        let (timeout, value_bytes_max) = (self.front.shared.options.request_timeout, self.limits().value_bytes);
        Terms { caller: &self.session.caller, deadline: self.deadline, timeout, value_bytes_max }
    }

    /// Resets the deadline, so that the next step of a long-running command gets a full request timeout.
    pub(super) fn begin_step(&mut self) {
        self.deadline = Deadline::after(self.front.shared.options.request_timeout);
    }

    /// Runs one operation on a key and converts its outcome into a result.
    pub(super) async fn point<T: Send>(
        &self,
        key: &[u8],
        (reads, action): (Reads, Action<'_>),
        convert: impl FnOnce(Outcome<'_>) -> Result<T, Error> + Send,
    ) -> Result<T, Error> {
        let convert = |outcome: Outcome<'_>| {
            self.observe(key, &outcome);
            convert(outcome)
        };
        self.cache.one(self.call(reads), &One { key: &cache_key(key)?, backend: None, action }, convert).await?
    }

    /// Tells the connection's [watches](crate::watches) if an operation has found or stored its key.
    #[inline]
    pub(super) fn observe(&self, key: &[u8], outcome: &Outcome<'_>) {
        if self.session.watched.has_missing()
            && matches!(outcome, Outcome::Hit(_) | Outcome::Stored { .. } | Outcome::Deleted { found: true })
        {
            self.session.watched.note_exists(self.session.namespace(), key);
        }
    }

    /// Records a finished command in the metrics, the accounts, the slow log and the access log.
    pub(super) fn record(&self, known: Option<&Known>, request: &Request, reply: &[u8], timing: (Instant, Duration)) {
        let code = reply.strip_prefix(b"-").map(|error| {
            let code = error.split(|byte| matches!(byte, b' ' | b'\r')).next().unwrap_or_default();
            std::str::from_utf8(code).unwrap_or("ERR")
        });
        self.record_outcome(known, request, (reply.len(), code), timing);
    }

    /// Like [`Context::record`], given the length of the reply and its error code.
    pub(super) fn record_outcome(
        &self,
        known: Option<&Known>,
        request: &Request,
        (reply_bytes, code): (usize, Option<&str>),
        (start, duration): (Instant, Duration),
    ) {
        let shared = &self.front.shared;
        shared.metrics.record_command(known.map(|known| known.number), code.is_none());
        code.into_iter().for_each(usage::count_error);
        let command = known.map_or(CommandName::OTHER, |known| CommandName::redis(known.name));
        let received = request.bytes as u64;
        let finished =
            Finished { command, start, duration, received, sent: reply_bytes as u64, is_failed: code.is_some() };
        usage::finish_command(finished, || slow_log_details(known, request, code.is_some()));
        if let Some(access) = shared.access.as_ref().filter(|access| access.includes(code.is_some(), duration)) {
            let key = known.and_then(|known| known.keys().of(&request.args[1..]).next());
            let noted = Noted {
                command: command.name,
                namespace: self.session.namespace(),
                key: key.map(|key| &key[..]),
                result: code.unwrap_or("OK"),
                connection: self.session.id,
            };
            access.note_command(noted, duration);
        }
    }

    /// Returns all routers of the cluster.
    pub(super) fn routers(&self) -> Routers<'_> {
        Routers { shared: &self.front.shared, cache: self.cache }
    }

    /// Returns the configured request limits.
    pub(super) fn limits(&self) -> &Limits {
        &self.front.shared.options.limits
    }
}

/// Returns a command's first key and the hash of its script. A command that failed has no key here, because its arguments
/// may be in the wrong order, and a value must never be logged. Nor has a script with several keys, which need not use them.
fn slow_log_details(known: Option<&Known>, request: &Request, is_failed: bool) -> (Option<String>, Option<String>) {
    let (Some(known), [_, args @ ..]) = (known, &request.args[..]) else { return (None, None) };
    let script = args.first().filter(|_| is_eval(known.name));
    let hash =
        script.and_then(
            |script| if known.name.starts_with("evalsha") { Sha1::parse(script) } else { Some(Sha1::of(script)) },
        );
    let mut keys = known.keys().of(args);
    let key = keys.next().filter(|_| !is_failed && (script.is_none() || keys.next().is_none()));
    (key.map(|key| key_text(key).into_owned()), hash.map(|hash| hash.to_string()))
}

/// Converts a binary Redis key into the cache's text form. The length limit is higher than in REST, because frameworks
/// build long keys and because escaping turns each non-text byte into three bytes.
pub(super) fn cache_key(key: &[u8]) -> Result<Cow<'_, str>, Error> {
    // Fast path for printable ASCII, which covers nearly all keys. The fold has no early exit, so that it can be
    // vectorised.
    let is_plain = key.iter().fold(true, |is_plain, byte| is_plain & (b' '..=b'~').contains(byte));
    if is_plain
        && (1..=KEY_BYTES_LIMIT).contains(&key.len())
        && let Ok(text) = std::str::from_utf8(key)
    {
        return Ok(text.into());
    }
    let text = key_text(key);
    match text.len() <= KEY_BYTES_LIMIT {
        true => Ok(text),
        false => {
            Err(Error::new(format!("the key is {} bytes long; at most {KEY_BYTES_LIMIT} are allowed", text.len())))
        }
    }
}
