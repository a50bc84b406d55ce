//! Groups pipelined commands into batches, which are sent to the nodes together.
//!
//! Commands that are a single operation on one key share one frame per node, and the dispatcher keeps their order for
//! each key. *Compound* commands, such as `MGET` or `RENAME`, need their own round trips. A few of them may run
//! concurrently with the rest of a batch. Consecutive `PUBLISH` commands form a batch of their own.
//!
//! A read sees only committed writes, so a batch runs in *waves*, each with its own timeout. A command joins the first
//! wave that keeps the order of its key:
//!
//! ```text
//! INCR a │ TTL a │ INCR b │ TTL b │ GET c      wave 0: INCR a, INCR b, GET c      wave 1: TTL a, TTL b
//! ```
//!
//! If a script uses a key that it has not declared, the primary declines it, and the router runs it after the batch.
//! The later commands on the script's declared key are declined too, which keeps them in order. So only commands on
//! that key may follow a script in a batch.
//!
//! Reading order: this file → `plan` → `run`.

mod plan;
mod run;

use std::{borrow::Cow, ptr, sync::OnceLock};

use bytes::Bytes;
use ringhold_commands::CommandSpec;
use ringhold_model::{value::Kind, wire::Action};
use ringhold_router_core::cache::{Access, CommandProgram, Operation, Outcome, Subject};
use xxhash_rust::xxh3::xxh3_64;

pub(super) use self::{
    plan::plan,
    run::{bulk_header, finish, run},
};
use crate::{
    commands::{self, ScriptProgram, WriteReply},
    context::{Context, cache_key},
    known::{Known, is_eval},
    request::Request,
};

/// One command of a batch.
pub(crate) struct BatchCommand<'r> {
    pub(crate) known: &'static Known,
    pub(crate) request: &'r Request,
    route: Route<'r>,
    /// The wave in which the command runs, counted from 0.
    wave: u8,
    /// The node's response, if it is large and the command is alone in its batch.
    response: OnceLock<Bytes>,
}

enum Route<'r> {
    /// A built-in action on one key, with the function that writes its reply.
    Direct(Cow<'r, str>, Action<'r>, WriteReply),
    /// A program that the key's primary runs.
    Program(Cow<'r, str>, CommandProgram),
    /// A script that the key's primary runs.
    Script(Cow<'r, str>, ScriptProgram),
    /// A command that needs its own round trips.
    Compound(&'static CommandSpec),
    /// A `PUBLISH` to a valid channel.
    Publish,
}

impl Route<'_> {
    /// Returns whether the command could meet a [watched key that was missing](crate::watches) without showing that in
    /// its outcome. Such a command runs outside a batch, where it gets a condition.
    #[cold]
    fn hides_watched_key(&self, cx: &Context<'_>, args: &[Bytes], known: &Known) -> bool {
        match self {
            Self::Direct(_, action, _) if action.is_read() => false,
            Self::Script(..) => true,
            _ => {
                let keys = known.keys().of(args).map(|key| (cx.session.namespace(), &key[..]));
                !cx.session.watched.missing_among(keys).is_empty()
            }
        }
    }
}

impl Operation for BatchCommand<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        let (key, access) = match &self.route {
            Route::Direct(key, action, _) => (key, Access::of(action)),
            Route::Program(key, program) => (key, program.access()),
            Route::Script(key, _) => (key, Access::Change),
            Route::Compound(_) | Route::Publish => return None,
        };
        let needs_primary = self.known.spec().is_some_and(|spec| spec.needs_primary);
        Some(Subject { key, backend: None, access, needs_primary })
    }

    fn action(&self) -> Option<Action<'_>> {
        match &self.route {
            Route::Direct(_, action, _) => Some(action.clone()),
            Route::Program(_, program) => Some(program.action(Vec::new())),
            Route::Script(_, program) => Some(program.action()),
            Route::Compound(_) | Route::Publish => None,
        }
    }

    fn command(&self) -> Option<&'static str> {
        Some(self.known.name)
    }

    fn shared_value(&self) -> Option<Bytes> {
        let Route::Direct(_, Action::Set { record, .. }, _) = &self.route else { return None };
        self.request.args.iter().find(|arg| ptr::eq(&arg[..], record.value)).cloned()
    }

    fn share_response(&self, response: &Bytes) {
        self.response.get_or_init(|| response.clone());
    }
}

/// How a command uses its keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    Read,
    Write,
    Compound,
}

impl<'r> BatchCommand<'r> {
    fn of(cx: &Context<'_>, request: &'r Request, runs_programs: &mut Option<bool>) -> Option<Self> {
        let known = commands::check(cx, request).ok().filter(|known| !known.is_blocking())?;
        let args = &request.args[1..];
        let mut runs_programs = || *runs_programs.get_or_insert_with(|| cx.cache.runs_programs(cx.session.namespace()));
        let route = match (commands::direct(known, args), known.spec()) {
            (Some((action, write_reply)), _) => Route::Direct(cache_key(&args[0]).ok()?, action, write_reply),
            (None, None) if is_eval(known.name) && runs_programs() => {
                let (key, program) = ScriptProgram::of(cx, known.name, args)?;
                Route::Script(key, program)
            }
            (None, None) if known.name == "publish" => {
                commands::check_channel(cx, &args[0]).ok().map(|()| Route::Publish)?
            }
            (None, None) => return None,
            (None, Some(spec)) => {
                let mut keys = spec.keys.of(args);
                let key = keys.next().filter(|_| keys.next().is_none() && spec.name != "mget");
                match key.filter(|_| runs_programs()) {
                    Some(key) => {
                        let mut program = CommandProgram::new(cx.session.protocol, cx.limits().value_bytes);
                        program.push(spec, args, || cx.cache.agreed_ms());
                        Route::Program(cache_key(key).ok()?, program)
                    }
                    None => Route::Compound(spec),
                }
            }
        };
        if cx.session.watched.has_missing() && route.hides_watched_key(cx, args, known) {
            return None;
        }
        Some(Self { known, request, route, wave: 0, response: OnceLock::new() })
    }

    /// Returns the string that a `GET` has found, if it can be sent straight from the node's response.
    fn large_value(&self, outcome: &Outcome<'_>) -> Option<Bytes> {
        let (response, "get", Route::Direct(..), Outcome::Hit(item)) =
            (self.response.get()?, self.known.name, &self.route, outcome)
        else {
            return None;
        };
        let is_plain = matches!(item.data_type, Kind::Text | Kind::Bytes);
        (is_plain && response.as_ptr_range().contains(&item.value.as_ptr())).then(|| response.slice_ref(item.value))
    }

    fn key_use(&self) -> Use {
        self.subject()
            .map_or(Use::Compound, |subject| if subject.access == Access::Read { Use::Read } else { Use::Write })
    }

    const fn is_publish(&self) -> bool {
        matches!(self.route, Route::Publish)
    }

    fn only_key(&self) -> Option<&str> {
        self.subject().map(|subject| subject.key)
    }

    fn key_hashes(&self) -> impl Iterator<Item = u64> {
        self.known.keys().of(&self.request.args[1..]).map(|key| xxh3_64(key))
    }
}
