//! Groups pipelined data commands into batches, which are sent to the nodes together.
//!
//! Commands that are a single operation on one key share one frame per node, and the dispatcher keeps their order for
//! each key. *Compound* commands, such as `MGET` or `RENAME`, need their own round trips. A few of them may run
//! concurrently with the rest of a batch, provided that they share no key with any other command in it.
//!
//! If a script uses a key that it has not declared, the primary declines it, and the router runs it after the batch.
//! The primary also declines the later commands on the script's declared key, which keeps them in order. So only
//! commands on that key may follow a script in a batch.

use std::{borrow::Cow, collections::HashMap, ptr, sync::OnceLock, time::Duration};

use bytes::Bytes;
use futures_util::future::{join, join_all};
use ringhold_commands::{CommandSpec, Error, Reply};
use ringhold_model::{value::Kind, wire::Action};
use ringhold_router_core::{
    cache::{Access, CommandProgram, Failure, Independent, Operation, Outcome, Reads, Reason, Subject},
    usage::{self, CommandName},
};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    commands::{self, Known, ScriptProgram, WriteReply},
    context::{Context, cache_key},
    errors::{REPLY_TOO_LARGE, unexpected},
    request::Request,
    session::Backlog,
};

/// The maximum number of commands in a batch.
const COMMANDS_MAX: usize = 1_000;
/// The maximum total size of a batch's arguments and scripts, in bytes. A single command may exceed it.
const BYTES_MAX: usize = 8 * 1024 * 1024;
/// The maximum number of compound commands in a batch: those that need their own round trips, such as `MGET`.
const COMPOUNDS_MAX: usize = 16;
/// The maximum reply size in bytes of a compound command (one with its own round trips) in a batch. A command that
/// exceeds it has written nothing, and is retried alone.
const COMPOUND_REPLY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// One command of a batch.
pub(super) struct BatchCommand<'r> {
    pub(super) known: &'static Known,
    pub(super) request: &'r Request,
    route: Route<'r>,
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
            Route::Program(key, program) => (key, if program.is_write() { Access::Change } else { Access::Read }),
            Route::Script(key, _) => (key, Access::Change),
            Route::Compound(_) => return None,
        };
        let needs_primary = self.known.spec().is_some_and(|spec| spec.needs_primary);
        Some(Subject { key, backend: None, access, needs_primary })
    }

    fn action(&self) -> Option<Action<'_>> {
        match &self.route {
            Route::Direct(_, action, _) => Some(action.clone()),
            Route::Program(_, program) => Some(program.action(Vec::new())),
            Route::Script(_, program) => Some(program.action()),
            Route::Compound(_) => None,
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
            (None, None) if commands::is_eval(known.name) && runs_programs() => {
                let (key, program) = ScriptProgram::of(cx, known.name, args)?;
                Route::Script(key, program)
            }
            (None, None) => return None,
            (None, Some(spec)) => {
                let mut keys = spec.keys.of(args);
                let key = keys.next().filter(|_| keys.next().is_none() && spec.name != "mget");
                match key.filter(|_| runs_programs()) {
                    Some(key) => {
                        let mut program = CommandProgram::new(cx.session.protocol, cx.limits().value_bytes);
                        program.push(spec, args);
                        Route::Program(cache_key(key).ok()?, program)
                    }
                    None => Route::Compound(spec),
                }
            }
        };
        if cx.session.watched.has_missing() && route.hides_watched_key(cx, args, known) {
            return None;
        }
        Some(Self { known, request, route, response: OnceLock::new() })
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

    fn only_key(&self) -> Option<&str> {
        self.subject().map(|subject| subject.key)
    }

    fn key_hashes(&self) -> impl Iterator<Item = u64> {
        self.known.keys().of(&self.request.args[1..]).map(|key| xxh3_64(key))
    }
}

/// Returns the longest prefix of `requests` that can run as one batch. Returns no commands if the batch would consist
/// only of one compound command, such as `MGET`.
pub(super) fn plan<'r>(cx: &Context<'_>, requests: &'r [Request]) -> Vec<BatchCommand<'r>> {
    let mut parts: Vec<BatchCommand<'r>> = Vec::with_capacity(requests.len().min(COMMANDS_MAX));
    let (mut bytes, mut compounds, mut strongest, mut runs_programs) = (0, 0, Use::Read, None);
    // Maps each key's hash to its strongest use in the batch so far (read < write < compound). Built lazily, because
    // most batches are all reads or all writes and never need it.
    let mut uses: Option<HashMap<u64, Use>> = None;
    let mut has_script = false;
    for request in requests.iter().take(COMMANDS_MAX) {
        let Some(part) = BatchCommand::of(cx, request, &mut runs_programs) else { break };
        if has_script && parts.last().and_then(BatchCommand::only_key) != part.only_key() {
            break;
        }
        let own = part.key_use();
        bytes += request.args.iter().map(|arg| arg.len()).sum::<usize>();
        if let Route::Script(_, program) = &part.route {
            bytes += program.text_bytes();
            has_script = true;
        }
        compounds += usize::from(own == Use::Compound);
        // A read that follows a write of its key would need another round trip within the same deadline, so it starts
        // the next batch.
        let conflicts = |earlier: Use| own == Use::Compound || earlier > own;
        if !parts.is_empty() && (bytes > BYTES_MAX || compounds > COMPOUNDS_MAX) {
            break;
        }
        if !parts.is_empty() && conflicts(strongest) {
            let uses = uses.get_or_insert_with(|| {
                let mut uses = HashMap::new();
                parts.iter().for_each(|part| note_uses(&mut uses, part));
                uses
            });
            if part.key_hashes().any(|hash| uses.get(&hash).copied().is_some_and(conflicts)) {
                break;
            }
        }
        uses.iter_mut().for_each(|uses| note_uses(uses, &part));
        strongest = strongest.max(own);
        parts.push(part);
    }
    if parts.len() == 1 && strongest == Use::Compound {
        parts.clear();
    }
    parts
}

fn note_uses(uses: &mut HashMap<u64, Use>, part: &BatchCommand<'_>) {
    for hash in part.key_hashes() {
        let known = uses.entry(hash).or_insert(Use::Read);
        *known = part.key_use().max(*known);
    }
}

/// Runs a batch. Appends the replies in order, and stops appending at the first command that is compound (has its own
/// round trips) or must be retried. Returns the reply or retry state of that command and of all later ones.
pub(super) async fn run(
    cx: &Context<'_>,
    parts: &[BatchCommand<'_>],
    reply: &mut Reply,
    start: Instant,
) -> Vec<Backlog> {
    let compounds = parts.iter().enumerate().filter_map(|(at, part)| match part.route {
        Route::Compound(spec) => Some((at, spec)),
        _ => None,
    });
    let compounds: Vec<_> = compounds.collect();
    // Replies are appended directly as long as the outcomes arrive in order. The others wait in the backlog.
    let mut backlog: Vec<Option<Backlog>> = Vec::new();
    let (mut replied, mut is_namespace_missing, protocol) = (0, false, reply.protocol);
    let (mut is_short_of_memory, mut stopwatch) = (false, usage::Stopwatch::since(start));
    let mut on_outcome = |at: usize, outcome: Outcome<'_>| {
        let part = &parts[at];
        let again = match (&part.route, &outcome) {
            // Sending the earlier replies frees memory, so the rest of a batch of reads is tried again after that. All
            // later reads are repeated too, so that none of them returns an older value than an earlier one.
            _ if is_short_of_memory => Some(Backlog::RetryInBatch),
            (_, Outcome::Failed(Failure { reason: Reason::OutOfMemory(_), .. }))
                if at > 0 && parts.iter().all(|part| part.key_use() == Use::Read) =>
            {
                is_short_of_memory = true;
                Some(Backlog::RetryInBatch)
            }
            // An earlier command found no namespace and may create it when it is retried. This command was not executed
            // either, so retry it afterwards.
            _ if is_namespace_missing && !matches!(outcome, Outcome::Failed(_)) => Some(Backlog::RetryInBatch),
            (Route::Direct(..), Outcome::Failed(failure)) if failure.is_declined() && at > 0 => {
                Some(Backlog::RetryInBatch)
            }
            (_, Outcome::Failed(failure)) if failure.is_declined() => Some(Backlog::RetryAlone),
            (Route::Program(..) | Route::Script(..), Outcome::Miss) => {
                is_namespace_missing = true;
                Some(Backlog::RetryAlone)
            }
            _ => None,
        };
        if let Some(value) = part.large_value(&outcome) {
            cx.observe(&part.request.args[1], &outcome);
            let reply_bytes = bulk_header(value.len()).len() + value.len() + 2;
            cx.record_outcome(Some(part.known), part.request, (reply_bytes, None), stopwatch.read());
            return backlog.push(Some(Backlog::LargeValue(value)));
        }
        if at == replied && again.is_none() {
            replied += 1;
            return write_reply(cx, part, outcome, reply, stopwatch.read());
        }
        backlog.resize_with(parts.len(), || None);
        backlog[at] = Some(again.unwrap_or_else(|| {
            let mut own = Reply::new(protocol, usize::MAX);
            write_reply(cx, part, outcome, &mut own, stopwatch.read());
            Backlog::Finished(own.out)
        }));
    };
    let singles = async {
        if let Err(failure) = cx.cache.run(cx.call(Reads::Fresh), &Independent(&parts), &mut on_outcome).await {
            let places = (0..parts.len()).filter(|at| parts[*at].subject().is_some());
            places.for_each(|at| on_outcome(at, Outcome::Failed(failure.clone())));
        }
    };
    if compounds.is_empty() {
        singles.await;
    } else {
        let compounds = join_all(
            compounds
                .into_iter()
                .map(|(at, spec)| async move { (at, run_compound(cx, &parts[at], spec, start).await) }),
        );
        let ((), compounds) = Box::pin(join(singles, compounds)).await;
        backlog.resize_with(parts.len(), || None);
        compounds.into_iter().for_each(|(at, state)| backlog[at] = Some(state));
    }
    backlog.into_iter().flatten().collect()
}

/// Returns the line that precedes a bulk string of this length.
pub(super) fn bulk_header(length: usize) -> String {
    format!("${length}\r\n")
}

fn write_reply(
    cx: &Context<'_>,
    part: &BatchCommand<'_>,
    outcome: Outcome<'_>,
    reply: &mut Reply,
    timing: (Instant, Duration),
) {
    let mark = reply.out.len();
    let result = match (&part.route, outcome) {
        (Route::Direct(.., write_reply), outcome) => {
            cx.observe(&part.request.args[1], &outcome);
            write_reply(outcome, reply)
        }
        (_, Outcome::Ran { replies, .. }) => {
            reply.out.extend_from_slice(&replies);
            Ok(())
        }
        (_, outcome) => Err(unexpected(&outcome)),
    };
    finish(cx, part, result, (reply, mark), timing);
}

async fn run_compound(
    cx: &Context<'_>,
    part: &BatchCommand<'_>,
    spec: &'static CommandSpec,
    start: Instant,
) -> Backlog {
    let mut reply = Reply::new(cx.session.protocol, COMPOUND_REPLY_BYTES_MAX);
    let running = commands::data::run(cx, spec, &part.request.args[1..], &mut reply);
    match usage::as_command(CommandName::redis(part.known.name), running).await {
        Err(error) if error == REPLY_TOO_LARGE => Backlog::RetryAlone,
        result => {
            finish(cx, part, result, (&mut reply, 0), (start, start.elapsed()));
            Backlog::Finished(reply.out)
        }
    }
}

/// Records a finished command in the metrics and the access log. If it failed, the error first replaces the reply from
/// offset `mark` on.
pub(super) fn finish(
    cx: &Context<'_>,
    part: &BatchCommand<'_>,
    result: Result<(), Error>,
    (reply, mark): (&mut Reply, usize),
    timing: (Instant, Duration),
) {
    if let Err(error) = result {
        reply.truncate(mark);
        reply.error(&error);
    }
    cx.record(Some(part.known), part.request, &reply.out[mark..], timing);
}
