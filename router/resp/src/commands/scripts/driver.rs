//! Drives one script in the router from its start to its end, in slices that take turns with other work.
//!
//! A script cannot pause inside a library function. If it runs too long there, the attempt is discarded, and the script
//! runs again with every slice on a blocking thread.

use std::time::Duration;

use bytes::Bytes;
use ringhold_commands::{Error, Reply};
use ringhold_router_core::{
    cache::{Abort, Failure, Reason, Transaction},
    usage::{self, Reservation},
};
use ringhold_rpc::thread_cpu_time;
use ringhold_script::{Budget, Invocation, Limit, Step};
use xxhash_rust::xxh3::xxh3_64;

use super::{Eval, calls::Calls, runner::Stop};
use crate::context::Context;

const MIB: usize = 1024 * 1024;
const BUDGET: Budget = Budget {
    time_max: Duration::from_millis(100),
    clock: thread_cpu_time,
    counts_calls: false,
    // A script yields after running for this long, so that the worker can serve its other connections.
    slice: Duration::from_millis(1),
    stall_max: Duration::from_millis(4),
    // This is more than can run within `time_max`, so the time limit normally applies first.
    instructions_max: 20_000_000,
    memory_bytes_max: 32 * MIB,
    reply_bytes_max: 32 * MIB,
};
/// The extra CPU time and instructions that a script is granted each time that it advances a `SCAN` or deletes keys
/// while it walks the keyspace. This lets it delete any number of keys.
const WALK_REWARD: (Duration, u64) = (Duration::from_micros(200), 10_000);

/// The budget of a script on a blocking thread. It still pauses, so that the namespaces take turns there too.
const THREAD_BUDGET: Budget = Budget { slice: Duration::from_millis(10), stall_max: Duration::MAX, ..BUDGET };
/// The memory of an interpreter before a script has allocated anything, in bytes.
const INTERPRETER_BYTES: usize = MIB / 2;

/// Runs one script to its end, and appends its reply. Without a transaction, each command is applied at once.
pub(super) async fn drive(
    cx: &mut Context<'_>,
    mut transaction: Option<&mut Transaction<'_>>,
    calls: &mut Calls,
    (database, eval): (usize, &Eval<'_>),
    reply: &mut Reply,
) -> Result<(), Stop> {
    // A script that is not isolated cannot be run a second time, so it must not stall.
    let is_off_worker = calls.has_stalled || transaction.is_none();
    let mut memory = Reservation::default();
    memory.resize_by(INTERPRETER_BYTES, cx.deadline).await.map_err(|error| Stop::Refused(error.into()))?;
    let namespace = xxh3_64(cx.session.namespace_of(database).unwrap_or_default().as_bytes());
    let (pool, script, protocol) = (cx.front.common.scripts.pool.clone(), eval.script.clone(), reply.protocol);
    let (keys, args, seed) = (eval.keys.to_vec(), eval.args.to_vec(), calls.begin_script(database));
    let budget = if is_off_worker { THREAD_BUDGET } else { BUDGET };
    let start =
        move || pool.start(namespace, &script, &Invocation { keys: &keys, args: &args, protocol, seed, budget });
    let mut step = advance(is_off_worker, start).await;
    loop {
        if let Step::Paused(run) | Step::Call(_, run) = &step {
            memory.resize(run.memory_bytes()).map_err(|error| Stop::Refused(error.into()))?;
        }
        step = match step {
            Step::Done(out) => {
                usage::hold(out.len()).map_err(|error| Stop::Refused(error.into()))?;
                reply.out.extend_from_slice(&out);
                return Ok(());
            }
            Step::Exceeded(Limit::Stall) => {
                calls.has_stalled = true;
                return Err(Stop::Aborted(Abort::Retry(Failure::not_applied(Reason::DeadlinePassed))));
            }
            Step::Exceeded(limit) => return Err(Stop::Refused(exceeded(limit))),
            Step::Paused(run) => advance(is_off_worker, || run.proceed()).await,
            Step::Call(call, run) => {
                // The reply is counted as part of the interpreter's heap from the next step on.
                let _step = usage::scope();
                let mut result = Reply::new(call.protocol, BUDGET.memory_bytes_max);
                let args: Vec<Bytes> = call.args.into_iter().map(Bytes::from).collect();
                if calls.run(cx, transaction.as_deref_mut(), eval, &args, &mut result).await? {
                    run.extend(WALK_REWARD.0, WALK_REWARD.1);
                }
                advance(is_off_worker, move || run.resume(&result.out)).await
            }
        };
        if cx.deadline.has_passed() && !matches!(step, Step::Done(_)) {
            return Err(Stop::Refused(Error::new(
                "the script has exceeded the time limit of a request (CACHE_REQUEST_TIMEOUT_MS)",
            )));
        }
    }
}

/// Runs the next slice of a script when its namespace has a turn.
async fn advance(is_off_worker: bool, slice: impl FnOnce() -> Step + Send + 'static) -> Step {
    if is_off_worker {
        return usage::off_worker(slice).await;
    }
    usage::pause().await;
    slice()
}

fn exceeded(limit: Limit) -> Error {
    Error::new(match limit {
        Limit::Time | Limit::Stall => {
            format!("the script has exceeded its time limit of {} ms of CPU", BUDGET.time_max.as_millis())
        }
        Limit::Memory => format!("the script has exceeded its memory limit of {} MiB", BUDGET.memory_bytes_max / MIB),
        Limit::Reply => format!("the script has exceeded its reply size limit of {} MiB", BUDGET.reply_bytes_max / MIB),
    })
}
