//! Parses a request to run a script, finds the script, and packs it for the owner of its key.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;
use ringhold_commands::{Error, Protocol, number};
use ringhold_model::{
    key::key_text,
    wire::{Action, Code, Program, SCRIPT_BYTES_MAX, ScriptCode, append_command},
};
use ringhold_router_core::{
    cache::{Failure, Transaction},
    usage,
};
use ringhold_script::{Script, Sha1};

use super::{builtin, check_enabled, imitations, store, tenant};
use crate::{
    commands::table::READ_WRITE,
    context::{Context, cache_key},
    lock_signal::opens_only_lock,
};

const NO_SCRIPT: Error = Error::of("NOSCRIPT No matching script. Please use EVAL.");

/// A script with its keys and arguments.
#[derive(Debug)]
pub(crate) struct Eval<'r> {
    pub(super) script: Arc<Script>,
    pub(super) keys: &'r [Bytes],
    pub(super) args: &'r [Bytes],
    pub(super) is_read_only: bool,
}

impl<'r> Eval<'r> {
    /// Parses the arguments of the command `name`, and compiles or fetches its script.
    pub(crate) async fn resolve(cx: &Context<'_>, name: &str, args: &'r [Bytes]) -> Result<Self, Error> {
        check_enabled(cx)?;
        let split = split_keys(cx, args)?;
        let script = if name.starts_with("evalsha") {
            let sha1 = Sha1::parse(&args[0]).ok_or(NO_SCRIPT)?;
            match cached(cx, sha1) {
                Some(script) => script,
                None => compile(cx, &store::fetch(cx, sha1).await?.ok_or(NO_SCRIPT)?).await?,
            }
        } else {
            let script = compile(cx, &args[0]).await?;
            imitations::find(cx, script.sha1()).unwrap_or(script)
        };
        Ok(Self::new(name, script, split))
    }

    /// Declares the entries of `KEYS` that can be keys. The others are placeholders or data.
    pub(super) fn declare_keys(&self, namespace: &str, transaction: &mut Transaction<'_>) -> Result<(), Failure> {
        let mut keys = self.keys.iter().filter(|key| !key.is_empty()).filter_map(|key| cache_key(key).ok());
        keys.try_for_each(|key| transaction.declare(namespace, &key).map(drop))
    }

    fn new(name: &str, script: Arc<Script>, (keys, args): (&'r [Bytes], &'r [Bytes])) -> Self {
        Self { is_read_only: name.ends_with("_ro") || script.is_read_only(), script, keys, args }
    }
}

/// Returns `KEYS` and `ARGV`, if the caller may use those keys.
fn split_keys<'r>(cx: &Context<'_>, args: &'r [Bytes]) -> Result<(&'r [Bytes], &'r [Bytes]), Error> {
    let count = number::whole(&args[1]).ok_or(Error::NOT_INTEGER)?;
    let count = usize::try_from(count).map_err(|_| Error::of("ERR Number of keys can't be negative"))?;
    let split = args[2..]
        .split_at_checked(count)
        .ok_or(Error::of("ERR Number of keys can't be greater than number of args"))?;
    let keys = match split.0 {
        // python-redis-lock passes a lock key and a list on which waiting clients are signalled. If the caller's key
        // patterns allow only the lock, drop the list. The scripts work without it, because a waiting client also polls
        // the lock.
        [_, signal] if opens_only_lock(&cx.session.caller, signal) && imitations::takes_lock_signal(&args[0]) => {
            &split.0[..1]
        }
        keys => keys,
    };
    // Libraries also pass data in `KEYS`, so the length of an entry is checked only when a command uses it as a key.
    for key in keys.iter().filter(|key| cx.session.caller.is_bound_to_keys() && !key.is_empty()) {
        cx.session.caller.check_key(&key_text(key))?;
    }
    Ok((keys, split.1))
}

/// Returns the script for a hash, if the router has it without asking the cluster.
pub(super) fn cached(cx: &Context<'_>, sha1: Sha1) -> Option<Arc<Script>> {
    imitations::find(cx, sha1)
        .or_else(|| cx.front.common.scripts.pool.script(tenant(cx), sha1))
        .or_else(|| builtin::find(sha1))
}

/// Compiles and caches a script.
pub(super) async fn compile(cx: &Context<'_>, text: &[u8]) -> Result<Arc<Script>, Error> {
    let script = cx.front.common.scripts.pool.compile(tenant(cx), text);
    // Pause, because compiling can take milliseconds and a pipeline may have thousands of scripts.
    usage::pause().await;
    script
}

/// A script on one key, packed for that key's owner.
#[derive(Debug)]
pub(crate) struct ScriptProgram {
    script: Arc<Script>,
    args: Vec<u8>,
    is_read_only: bool,
    protocol: Protocol,
    seed: u64,
    value_bytes_max: usize,
}

impl ScriptProgram {
    /// Returns the key and the program if the key's owner can run this script request. Returns `None` otherwise, also
    /// for an invalid request, whose error [`Eval::resolve`] reports later.
    pub(crate) fn of<'r>(cx: &Context<'_>, name: &str, args: &'r [Bytes]) -> Option<(Cow<'r, str>, Self)> {
        let (caller, namespace) = (&cx.session.caller, cx.session.namespace());
        check_enabled(cx).ok()?;
        let split @ ([key], _) = split_keys(cx, args).ok()? else { return None };
        // An owner checks neither scopes nor rate limits, so a script is sent there only if the caller may read and
        // write, and has no rate limit or operations quota.
        if caller.check(READ_WRITE, Some(namespace)).is_err() || cx.cache.is_metered(caller, namespace) {
            return None;
        }
        // Client tracking follows the commands of a script, which only a router can see.
        if cx.session.tracking.is_some() || key.is_empty() {
            return None;
        }
        let script = if name.starts_with("evalsha") {
            cached(cx, Sha1::parse(&args[0])?)?
        } else {
            let sha1 = (args[0].len() <= SCRIPT_BYTES_MAX).then(|| Sha1::of(&args[0]))?;
            imitations::find(cx, sha1).or_else(|| cx.front.common.scripts.pool.script(tenant(cx), sha1))?
        };
        if script.text().len() > SCRIPT_BYTES_MAX {
            return None;
        }
        let Eval { script, args, is_read_only, .. } = Eval::new(name, script, split);
        let mut packed = Vec::new();
        append_command(&mut packed, "", args);
        let (protocol, value_bytes_max) = (cx.session.protocol, cx.limits().value_bytes);
        let program = Self { script, args: packed, is_read_only, protocol, seed: rand::random(), value_bytes_max };
        Some((cache_key(key).ok()?, program))
    }

    /// Returns the number of bytes that the script's text adds to a request.
    pub(crate) fn text_bytes(&self) -> usize {
        self.script.text().len()
    }

    pub(crate) fn action(&self) -> Action<'_> {
        let Self { script, args, is_read_only, .. } = self;
        let code = ScriptCode { sha1: script.sha1().0, text: script.text(), args, is_read_only: *is_read_only };
        let program = Program {
            code: Code::Script(Box::new(code)),
            is_resp3: self.protocol == Protocol::Resp3,
            is_access: true,
            seed: self.seed,
            value_bytes_max: self.value_bytes_max as u64,
        };
        // Even a read-only script is sent as a write. Only a write has an operation id, which keeps a new owner from
        // running the script a second time.
        Action::Run { n: 0, program, when: Vec::new() }
    }
}
