//! A client's connection pool.
//!
//! A request takes an idle connection or opens one. If the pool is exhausted, it is dropped: a queue in the client would
//! make requests time out whatever the server does. A timeout closes the connection. A retry follows at once.

use std::{
    collections::VecDeque,
    io, mem,
    time::{Duration, Instant},
};

use mio::{Events, Poll, Token};

use crate::{
    connection::Connection,
    counts::Counts,
    options::Options,
    reply::{Outcome, Reply},
};

/// A request that succeeds this soon after it was due has had normal service.
const PROMPT: Duration = Duration::from_millis(250);
/// A request that starts later than this shows that the generator has fallen behind.
const LAG_MAX: Duration = Duration::from_millis(50);

pub struct Pool {
    options: Options,
    poll: Poll,
    events: Events,
    buffer: Vec<u8>,
    /// A slot's index is the token of its connection.
    slots: Vec<Slot>,
    closed: Vec<usize>,
    /// The connection that was used last comes last, and is reused first.
    idle: Vec<usize>,
    /// The deadline and slot of each attempt, in order. Those of finished attempts stay until they are reached.
    deadlines: VecDeque<(Instant, usize)>,
    next_request: usize,
    next_address: usize,
    phase_start: Instant,
    counts: Counts,
}

#[derive(Default)]
enum Slot {
    #[default]
    Closed,
    Idle(Connection),
    Busy(Connection, Request, Deadline),
}

type Deadline = Instant;

#[derive(Clone, Copy)]
struct Request {
    index: usize,
    due: Instant,
    retries_left: u32,
}

impl Pool {
    pub fn new(options: Options) -> io::Result<Self> {
        Ok(Self {
            poll: Poll::new()?,
            events: Events::with_capacity(options.connections_max.max(1)),
            buffer: vec![0; 1 << 16],
            slots: (0..options.connections_max).map(|_| Slot::Closed).collect(),
            closed: (0..options.connections_max).collect(),
            idle: Vec::new(),
            deadlines: VecDeque::new(),
            next_request: 0,
            next_address: 0,
            phase_start: Instant::now(),
            counts: Counts::default(),
            options,
        })
    }

    pub fn in_flight(&self) -> usize {
        self.slots.len() - self.closed.len() - self.idle.len()
    }

    /// Resets the counts. Requests in flight go on, but no longer count as prompt.
    pub fn start_phase(&mut self, now: Instant) {
        (self.phase_start, self.counts) = (now, Counts::default());
    }

    pub fn take_counts(&mut self) -> Counts {
        mem::take(&mut self.counts)
    }

    /// Starts the next request.
    pub fn offer(&mut self, due: Instant) {
        self.counts.offered += 1;
        self.counts.late += u64::from(due.elapsed() > LAG_MAX);
        self.next_request = (self.next_request + 1) % self.options.requests.len();
        self.attempt(Request { index: self.next_request, due, retries_left: self.options.retries });
    }

    /// Serves the sockets that are ready, and then ends the attempts that have timed out.
    pub fn poll(&mut self) -> io::Result<()> {
        let now = Instant::now();
        match self.poll.poll(&mut self.events, Some(Duration::ZERO)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            result => result?,
        }
        let ready: Vec<usize> = self.events.iter().map(|event| event.token().0).collect();
        for slot in ready {
            self.advance(slot);
        }
        while let Some((_, slot)) = self.deadlines.pop_front_if(|(deadline, _)| *deadline <= now) {
            if matches!(self.slots[slot], Slot::Busy(_, _, deadline) if deadline <= now) {
                self.counts.timed_out += 1;
                self.abandon(slot);
            }
        }
        Ok(())
    }

    fn attempt(&mut self, request: Request) {
        let Some((slot, mut connection)) = self.take_connection() else {
            self.counts.unsent += 1;
            return;
        };
        let sent = connection.send(&self.options.requests[request.index]);
        let deadline = Instant::now() + self.options.timeout;
        self.slots[slot] = Slot::Busy(connection, request, deadline);
        self.deadlines.push_back((deadline, slot));
        if let Err(error) = sent {
            self.fail(slot, &error);
        }
    }

    fn take_connection(&mut self) -> Option<(usize, Connection)> {
        let slot = self.idle.pop().or_else(|| self.closed.pop())?;
        if let Slot::Idle(connection) = mem::take(&mut self.slots[slot]) {
            return Some((slot, connection));
        }
        self.next_address = (self.next_address + 1) % self.options.addresses.len();
        let address = self.options.addresses[self.next_address];
        match Connection::open(address, self.options.tls.as_ref(), self.poll.registry(), Token(slot)) {
            Ok(connection) => {
                self.counts.opened += 1;
                Some((slot, connection))
            }
            // The server has had no say yet, so this machine has run out of something, such as files or ports.
            Err(error) => {
                self.counts.local_errors += 1;
                self.counts.note_error(error.to_string().as_bytes());
                self.closed.push(slot);
                None
            }
        }
    }

    fn advance(&mut self, slot: usize) {
        match &mut self.slots[slot] {
            Slot::Closed => {}
            Slot::Idle(connection) => {
                if !matches!(connection.advance(&mut self.buffer), Ok(None)) {
                    self.idle.retain(|idle| *idle != slot);
                    self.abandon(slot);
                }
            }
            Slot::Busy(connection, ..) => match connection.advance(&mut self.buffer) {
                Ok(None) => {}
                Ok(Some(reply)) => self.finish(slot, reply),
                Err(error) => self.fail(slot, &error),
            },
        }
    }

    fn finish(&mut self, slot: usize, reply: Reply) {
        let now = Instant::now();
        // A reply after the deadline does not count. The attempt is about to time out.
        if matches!(self.slots[slot], Slot::Busy(_, _, deadline) if deadline < now) {
            return;
        }
        let Slot::Busy(connection, request, _) = mem::take(&mut self.slots[slot]) else { return };
        if reply.is_reusable {
            self.slots[slot] = Slot::Idle(connection);
            self.idle.push(slot);
        } else {
            self.closed.push(slot);
        }
        let (counter, error) = match reply.outcome {
            Outcome::Succeeded => return self.count_success(request.due, now),
            Outcome::Refused(error) => (&mut self.counts.refused, error),
            Outcome::Failed(error) => (&mut self.counts.failed, error),
        };
        *counter += 1;
        self.counts.note_error(&error);
        self.retry(request);
    }

    fn count_success(&mut self, due: Instant, now: Instant) {
        let latency = now - due;
        self.counts.succeeded += 1;
        self.counts.prompt += u64::from(latency <= PROMPT && due >= self.phase_start);
        *self.counts.latencies_ms.entry(latency.as_millis()).or_default() += 1;
    }

    fn fail(&mut self, slot: usize, error: &io::Error) {
        self.counts.failed += 1;
        self.counts.note_error(error.to_string().as_bytes());
        self.abandon(slot);
    }

    /// Closes a connection, and retries its request if it has one.
    fn abandon(&mut self, slot: usize) {
        self.closed.push(slot);
        if let Slot::Busy(connection, request, _) = mem::take(&mut self.slots[slot]) {
            drop(connection);
            self.retry(request);
        }
    }

    fn retry(&mut self, request: Request) {
        if let Some(retries_left) = request.retries_left.checked_sub(1) {
            self.attempt(Request { retries_left, ..request });
        }
    }
}
