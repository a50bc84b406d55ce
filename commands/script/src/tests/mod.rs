//! Tests of complete script runs. The scripts' commands get fake replies instead of reaching a keyspace.

mod calls;
mod fuzz;
mod limits;
mod sandbox;

use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};

use ringhold_commands::Protocol;

use crate::{Budget, Invocation, Limit, Pool, Step};

fn wall_clock() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}

/// Returns an invocation without keys, whose time limit is too generous for a functional test to reach.
pub(crate) fn invocation<'a>(args: &'a [&'a [u8]]) -> Invocation<'a, &'a [u8]> {
    let budget = Budget {
        time_max: Duration::from_secs(60),
        clock: wall_clock,
        counts_calls: false,
        slice: Duration::MAX,
        stall_max: Duration::MAX,
        instructions_max: u64::MAX,
        memory_bytes_max: 8 << 20,
        reply_bytes_max: 1 << 20,
    };
    Invocation { keys: &[], args, protocol: Protocol::Resp2, seed: 1, budget }
}

/// Runs a script. The reply to each command is that command's last argument, so a script chooses its own replies.
fn drive(pool: &Pool, text: &str, invocation: &Invocation<'_, &[u8]>) -> Result<Vec<u8>, Limit> {
    let mut step = match pool.compile(0, text.as_bytes()) {
        Ok(script) => pool.start(0, &script, invocation),
        Err(error) => Step::failed(&error),
    };
    loop {
        step = match step {
            Step::Call(call, run) => run.resume(call.args.last().unwrap()),
            Step::Paused(run) => run.proceed(),
            Step::Done(reply) => return Ok(reply),
            Step::Exceeded(limit) => return Err(limit),
        }
    }
}

/// Runs a script that must stay within its limits, and returns its reply with non-printable bytes escaped.
fn eval(text: &str) -> String {
    static POOL: LazyLock<Pool> = LazyLock::new(Pool::default);
    drive(&POOL, text, &invocation(&[])).unwrap().escape_ascii().to_string()
}

/// `replies.txt` has pairs of lines: a script, and the escaped reply of Redis 7.0 to it.
#[test]
fn scripts_get_the_replies_that_redis_gives() {
    let lines: Vec<&str> = include_str!("replies.txt").lines().filter(|line| !line.is_empty()).collect();
    let differences: Vec<String> = lines
        .chunks(2)
        .map(|pair| (pair[0], pair[1], eval(pair[0])))
        .filter(|(_, expected, reply)| reply != expected)
        .map(|(script, expected, reply)| format!("{script}\n  Redis: {expected}\n  here:  {reply}"))
        .collect();
    assert!(lines.len() > 100 && differences.is_empty(), "{}", differences.join("\n"));
}
