//! An open-loop load generator for HTTP/1.1 and the Redis protocol. `benches/comparison/generator.py` drives it.
//!
//! ```text
//! generator REQUESTS_FILE ADDRESS[,ADDRESS…] POOL TIMEOUT_MS RETRIES [CA_FILE]
//! ```
//!
//! The file holds encoded requests, each after its length as a little-endian `u32`. They are sent in turn. With a CA
//! file, connections use TLS and expect a certificate for `localhost`.
//!
//! Each line of the standard input starts a phase: `rate N` offers N requests per second, and `busy N` keeps N in
//! flight. The end of the input ends the program. Four times per second, it prints its counts as a line of JSON.

mod connection;
mod counts;
mod options;
mod pool;
mod reply;
mod schedule;

use std::{
    error::Error,
    io::{self, Write},
    mem,
    sync::mpsc::{self, Receiver, TryRecvError},
    thread,
    time::{Duration, Instant},
};

use crate::{options::Options, pool::Pool, schedule::Schedule};

const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// The loop sleeps instead of waiting for its sockets, so a server never spends its CPU quota on waking the generator.
const PAUSE: Duration = Duration::from_millis(1);

fn main() -> Result<(), Box<dyn Error>> {
    let pool = Pool::new(Options::from_arguments()?)?;
    let (sender, commands) = mpsc::sync_channel(1);
    // Not joined, because a read of the standard input cannot be cancelled.
    thread::spawn(move || io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    run(pool, &commands)
}

fn run(mut pool: Pool, commands: &Receiver<String>) -> Result<(), Box<dyn Error>> {
    let (mut phase, mut reported) = (0, Instant::now());
    let mut schedule = Schedule::Busy(0);
    loop {
        match commands.try_recv() {
            Ok(command) => {
                (phase, reported) = (phase + 1, Instant::now());
                schedule = Schedule::parse(&command, reported).ok_or(format!("unknown command: {command}"))?;
                pool.start_phase(reported);
            }
            Err(TryRecvError::Empty) => {}
            Err(TryRecvError::Disconnected) => return Ok(()),
        }
        pool.poll()?;
        let now = Instant::now();
        for due in schedule.take_due(now, pool.in_flight()) {
            pool.offer(due);
        }
        if now - reported >= REPORT_INTERVAL {
            let elapsed = now - mem::replace(&mut reported, now);
            writeln!(io::stdout(), "{}", pool.take_counts().to_json(phase, elapsed))?;
        }
        thread::sleep(PAUSE);
    }
}
