//! The connection, the router and the deadline that a command runs with.

use std::borrow::Cow;

use ringhold_commands::Error;
use ringhold_model::{
    key::{KEY_BYTES_LIMIT, key_text},
    limits::Limits,
    wire::Action,
};
use ringhold_router_core::{
    cache::{Cache, Call, One, Outcome, Reads, Terms},
    connections::Noted,
};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use crate::{commands::Known, front::Redis, request::Request, session::Session};

/// The connection of a command, and the way to the data.
pub(super) struct Context<'a> {
    /// The way to the data.
    pub(super) cache: &'a Cache,
    /// The connection that it came on.
    pub(super) session: &'a mut Session,
    /// When nobody waits for the reply any more.
    pub(super) deadline: Deadline,
    /// The router.
    pub(super) front: &'a Redis,
}

impl Context<'_> {
    /// Who calls, in which namespace, until when. `reads`: who may answer reads.
    pub(super) fn call(&self, reads: Reads) -> Call<'_> {
        let Session { caller, .. } = &*self.session;
        Call { caller, namespace: self.session.namespace(), reads, deadline: self.deadline }
    }

    /// The caller and the limits for a transaction.
    pub(super) fn terms(&self) -> Terms<'_> {
        let (timeout, value_bytes_max) = (self.front.shared.options.request_timeout, self.limits().value_bytes);
        Terms { caller: &self.session.caller, deadline: self.deadline, timeout, value_bytes_max }
    }

    /// Begins the next step of long work, which has the time of a command.
    pub(super) fn begin_step(&mut self) {
        self.deadline = Deadline::after(self.front.shared.options.request_timeout);
    }

    /// Does one operation on a key, and makes a result of its outcome.
    pub(super) async fn point<T: Send>(
        &self,
        key: &[u8],
        (reads, action): (Reads, Action<'_>),
        answer: impl FnOnce(Outcome<'_>) -> Result<T, Error> + Send,
    ) -> Result<T, Error> {
        self.cache.one(self.call(reads), &One { key: &cache_key(key)?, backend: None, action }, answer).await?
    }

    /// Counts a command that has got this reply, and writes it to the access log.
    pub(super) fn record(&self, known: Option<&Known>, request: &Request, reply: &[u8], start: Instant) {
        let shared = &self.front.shared;
        let error = reply.strip_prefix(b"-");
        shared.metrics.record_command(known.map(|known| known.number), error.is_none());
        let Some(access) = &shared.access else { return };
        let duration = start.elapsed();
        if access.includes(error.is_some(), duration) {
            let code = error.and_then(|error| error.split(|byte| *byte == b' ').next());
            let key = known.and_then(|known| known.keys().of(&request.args[1..]).next());
            let key = key.map(|key| String::from_utf8_lossy(key));
            let noted = Noted {
                command: known.map_or("other", |known| known.name),
                namespace: self.session.namespace(),
                key: key.as_deref(),
                result: code.map_or("OK", |code| std::str::from_utf8(code).unwrap_or("ERR")),
                connection: self.session.id,
            };
            access.note_command(noted, duration);
        }
    }

    /// What the settings allow.
    pub(super) fn limits(&self) -> &Limits {
        &self.front.shared.options.limits
    }
}

/// The text that the cache has for a key of any bytes. It may be longer than REST takes one: frameworks put much into keys, and all bytes that
/// are no text become three.
pub(super) fn cache_key(key: &[u8]) -> Result<Cow<'_, str>, Error> {
    // Nearly all keys, looked at many bytes at once.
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
