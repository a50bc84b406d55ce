//! Drives one script in the router from its start to its end, in slices that take turns with other work.
//!
//! The short stretches between a script's commands run on the worker, and longer ones move to a blocking thread. A
//! script cannot pause inside a library function. If it runs too long there while it is on the worker, the attempt is
//! discarded, and the next one runs that part on a blocking thread.

use std::time::Duration;

use bytes::Bytes;
use ringhold_commands::{Error, Protocol, Reply};
use ringhold_router_core::{
    cache::{Abort, Failure, Reason, Transaction},
    usage::{self, Reservation},
};
use ringhold_rpc::thread_cpu_time;
use ringhold_script::{Budget, Call, Invocation, Limit, Pace, Run, Step};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    Eval,
    calls::Calls,
    runner::Stop,
    walk::{DELETED, Pages, Walk},
};
use crate::context::Context;

const MIB: usize = 1024 * 1024;
const MEMORY_BYTES_MAX: usize = 32 * MIB;
const REPLY_BYTES_MAX: usize = 32 * MIB;
/// The memory of an interpreter before a script has allocated anything, in bytes.
const INTERPRETER_BYTES: usize = MIB / 2;
/// The size of a script's arguments or of a reply above which converting it takes too long for the worker, in bytes.
const LARGE_INPUT_BYTES: usize = 64 * 1024;

const ON_WORKER: Pace =
    Pace { slice: Duration::from_millis(1), stall_max: Duration::from_millis(3), may_speculate: false };
/// A script on a blocking thread still pauses, so that the namespaces take turns there too.
const ON_THREAD: Pace = Pace { slice: Duration::from_millis(10), stall_max: Duration::MAX, may_speculate: false };

/// The extra CPU time that each command grants, up to [`EXTENDED_TIMES_MAX`] times the configured limit in total.
const CALL_EXTENSION: Duration = Duration::from_micros(10);
const EXTENDED_TIMES_MAX: u32 = 5;
/// The extra CPU time that a script is granted each time that it advances a `SCAN` or deletes keys while it walks the
/// keyspace. It has no cap, so that the script can delete any number of keys.
const WALK_EXTENSION: Duration = Duration::from_micros(200);

/// Where the earlier attempts of a transaction ran too long without a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stalls {
    Never,
    /// Once, after this number of commands.
    After(u64),
    Often,
}

impl Stalls {
    /// Returns whether the step after this number of commands may stall. The data may have changed since the last
    /// attempt, so the neighbouring steps are included.
    const fn are_likely_after(self, commands: u64) -> bool {
        match self {
            Self::Never => false,
            Self::After(before) => before.abs_diff(commands) <= 16,
            Self::Often => true,
        }
    }
}

/// One script and what it runs in.
struct Driver<'a, 'c, 't> {
    cx: &'a mut Context<'c>,
    transaction: Option<&'a mut Transaction<'t>>,
    calls: &'a mut Calls,
    eval: &'a Eval<'a>,
    /// The part of the script's CPU time that its commands have not granted yet.
    ungranted: Duration,
    /// Present if the script runs without a transaction, unless each command has to be charged to a rate limit or a quota.
    walk: Option<Walk>,
    pages: Pages,
}

/// Runs one script to its end, and appends its reply. Without a transaction, each command is applied at once.
pub(super) async fn drive(
    cx: &mut Context<'_>,
    transaction: Option<&mut Transaction<'_>>,
    calls: &mut Calls,
    (database, eval): (usize, &Eval<'_>),
    reply: &mut Reply,
) -> Result<(), Stop> {
    if transaction.is_none() {
        // A script that is not isolated cannot be run a second time, so it must not stall.
        calls.stalls = Stalls::Often;
    }
    let mut memory = Reservation::default();
    memory.resize_by(INTERPRETER_BYTES, cx.deadline).await.map_err(|error| Stop::Refused(error.into()))?;
    let is_metered = || cx.cache.is_metered(&cx.session.caller, cx.session.namespace());
    let walk = (transaction.is_none() && !is_metered()).then(Walk::default);
    let ungranted = cx.front.shared.options.script_time * (EXTENDED_TIMES_MAX - 1);
    let mut driver = Driver { cx, transaction, calls, eval, ungranted, walk, pages: Pages::default() };
    let mut step = driver.start(database, reply.protocol).await;
    loop {
        driver.send_deferred_deletes().await?;
        if let Step::Paused(run) | Step::Call(_, run) = &step {
            driver.check_deadline()?;
            memory.resize(run.memory_bytes()).map_err(|error| Stop::Refused(error.into()))?;
        }
        step = match step {
            Step::Done(out) => {
                usage::hold(out.len()).map_err(|error| Stop::Refused(error.into()))?;
                reply.out.extend_from_slice(&out);
                return Ok(());
            }
            Step::Exceeded(limit) => return Err(driver.exceeded(limit)),
            Step::Paused(run) => {
                if let Some(transaction) = &mut driver.transaction {
                    transaction.renew().await.map_err(Stop::Aborted)?;
                }
                driver.advance(true, run, Run::proceed).await
            }
            Step::Call(call, run) => driver.call(call, run).await?,
        };
    }
}

impl Driver<'_, '_, '_> {
    async fn start(&mut self, database: usize, protocol: Protocol) -> Step {
        let (cx, eval) = (&*self.cx, self.eval);
        let namespace = xxh3_64(cx.session.namespace_of(database).unwrap_or_default().as_bytes());
        let (pool, script) = (cx.front.common.scripts.pool.clone(), eval.script.clone());
        let (keys, args, seed) = (eval.keys.to_vec(), eval.args.to_vec(), self.calls.begin_script(database));
        let is_large = keys.iter().chain(&args).map(|arg| arg.len() + 16).sum::<usize>() > LARGE_INPUT_BYTES;
        let is_off_worker = is_large || self.calls.stalls.are_likely_after(self.calls.count());
        let Pace { slice, stall_max, .. } = if is_off_worker { ON_THREAD } else { ON_WORKER };
        let budget = Budget {
            time_max: cx.front.shared.options.script_time,
            clock: thread_cpu_time,
            counts_calls: false,
            slice,
            stall_max,
            instructions_max: u64::MAX,
            memory_bytes_max: MEMORY_BYTES_MAX,
            reply_bytes_max: REPLY_BYTES_MAX,
        };
        let start =
            move || pool.start(namespace, &script, &Invocation { keys: &keys, args: &args, protocol, seed, budget });
        if is_off_worker {
            return usage::off_worker(start).await;
        }
        usage::pause().await;
        start()
    }

    /// Runs a command, and then the script's next step.
    async fn call(&mut self, call: Call, run: Run) -> Result<Step, Stop> {
        // The reply is counted as part of the interpreter's heap from the next step on.
        let _step = usage::scope();
        let mut result = Reply::new(call.protocol, MEMORY_BYTES_MAX);
        let mut words: Vec<Bytes> = call.args.into_iter().map(Bytes::from).collect();
        self.pages.enlarge(&mut words);
        let transaction = self.transaction.as_deref_mut();
        if self.calls.run(self.cx, transaction, self.eval, &words, &mut result).await? {
            run.extend(WALK_EXTENSION, 0);
        } else if let Some(rest) = self.ungranted.checked_sub(CALL_EXTENSION) {
            self.ungranted = rest;
            run.extend(CALL_EXTENSION, 0);
        }
        self.walk.iter_mut().for_each(|walk| walk.note(&words, &result.out));
        Ok(self.advance(result.out.len() > LARGE_INPUT_BYTES, run, move |run| run.resume(&result.out)).await)
    }

    /// Runs the next step of the script when its namespace has a turn.
    async fn advance(&mut self, is_long: bool, run: Run, next: impl FnOnce(Run) -> Step + Send + 'static) -> Step {
        if !is_long && !self.calls.stalls.are_likely_after(self.calls.count()) {
            run.set_pace(ON_WORKER);
            usage::pause().await;
            return next(run);
        }
        run.set_pace(Pace { may_speculate: self.calls.stalls == Stalls::Never, ..ON_THREAD });
        let mut walk = self.walk.take();
        let steps = move || {
            let (mut step, start) = (next(run), thread_cpu_time());
            loop {
                let has_time = || thread_cpu_time() < start + ON_THREAD.slice;
                step = match step {
                    Step::Call(call, run) if has_time() && walk.as_mut().is_some_and(|walk| walk.defer(&call)) => {
                        run.extend(WALK_EXTENSION, 0);
                        run.resume(DELETED)
                    }
                    step => return (step, walk),
                }
            }
        };
        let step;
        (step, self.walk) = usage::off_worker(steps).await;
        step
    }

    async fn send_deferred_deletes(&mut self) -> Result<(), Stop> {
        let Some(words) = self.walk.as_mut().and_then(Walk::take_batch) else { return Ok(()) };
        let (_step, mut result) = (usage::scope(), Reply::default());
        self.calls.run(self.cx, None, self.eval, &words, &mut result).await?;
        match result.out.strip_prefix(b"-") {
            Some(error) => {
                let cause = String::from_utf8_lossy(error.trim_ascii_end());
                Err(Stop::Refused(Error::new(format!("the script's deletes have failed ({cause})"))))
            }
            None => Ok(()),
        }
    }

    fn check_deadline(&mut self) -> Result<(), Stop> {
        if let Some(transaction) = &self.transaction {
            self.cx.deadline = transaction.deadline();
        }
        match self.cx.deadline.has_passed() {
            true => Err(Stop::Refused(Error::of(
                "ERR the script has exceeded the time limit of a request (CACHE_REQUEST_TIMEOUT_MS)",
            ))),
            false => Ok(()),
        }
    }

    fn exceeded(&mut self, limit: Limit) -> Stop {
        let limit = match limit {
            Limit::Stall => {
                let is_first = self.calls.stalls == Stalls::Never;
                self.calls.stalls = if is_first { Stalls::After(self.calls.count()) } else { Stalls::Often };
                return Stop::Aborted(Abort::Retry(Failure::not_applied(Reason::DeadlinePassed)));
            }
            Limit::Time => {
                let time = self.cx.front.shared.options.script_time * EXTENDED_TIMES_MAX - self.ungranted;
                format!("time limit of {} ms of CPU (CACHE_SCRIPT_CPU_MS)", time.as_millis())
            }
            Limit::Memory => format!("memory limit of {} MiB", MEMORY_BYTES_MAX / MIB),
            Limit::Reply => format!("reply size limit of {} MiB", REPLY_BYTES_MAX / MIB),
        };
        Stop::Refused(Error::new(format!("the script has exceeded its {limit}")))
    }
}
