//! Checks keys that many clients increment by one concurrently.

use std::collections::HashSet;

use super::violation::{Outcome, Violation, ViolationKind};

/// The state of all counters, by number.
#[derive(Debug, Default)]
pub struct Counters(Vec<Counter>);

/// The state of one counter. Its key is missing at first, which reads as zero.
#[derive(Clone, Debug, Default)]
struct Counter {
    begun: i64,
    acked: i64,
    rejected: i64,
    unknown: i64,
    /// The highest value that any response has contained.
    floor: i64,
    /// The values that increments have returned.
    sums: HashSet<i64>,
}

/// An increment or read that is in flight, with the lowest value that it may return.
#[derive(Clone, Copy, Debug)]
pub struct CountTicket {
    /// The number of the counter.
    pub counter: usize,
    least: i64,
}

impl Counters {
    /// Creates the state for counters whose keys do not exist yet.
    pub fn new(counters: usize) -> Self {
        Self(vec![Counter::default(); counters])
    }

    /// Returns the number of counters.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Records the start of an increment.
    pub fn begin_increment(&mut self, counter: usize) -> CountTicket {
        let CountTicket { least, .. } = self.begin_read(counter);
        self.0[counter].begun += 1;
        CountTicket { counter, least: least + 1 }
    }

    /// Records the outcome of an increment. `sum` is the new value, if the response contained one.
    ///
    /// # Errors
    /// Returns a violation if the sum is out of bounds or was returned before.
    pub fn end_increment(&mut self, ticket: CountTicket, outcome: Outcome, sum: Option<i64>) -> Result<(), Violation> {
        let counter = &mut self.0[ticket.counter];
        match outcome {
            Outcome::NotApplied => counter.rejected += 1,
            Outcome::Unknown => counter.unknown += 1,
            Outcome::Done => counter.acked += 1,
        }
        let (Outcome::Done, Some(sum)) = (outcome, sum) else { return Ok(()) };
        counter.check(ticket, sum)?;
        if counter.sums.insert(sum) {
            return Ok(());
        }
        Err(Violation::new(ViolationKind::CountedTwice, "", format!("the sum {sum} was given out twice")))
    }

    /// Records the start of a read.
    pub fn begin_read(&self, counter: usize) -> CountTicket {
        let Counter { acked, floor, .. } = self.0[counter];
        CountTicket { counter, least: acked.max(floor) }
    }

    /// Records the value that a read returned.
    ///
    /// # Errors
    /// Returns a violation if the value is out of bounds.
    pub fn end_read(&mut self, ticket: CountTicket, value: i64) -> Result<(), Violation> {
        self.0[ticket.counter].check(ticket, value)
    }

    /// Resets all counters to zero, after all replicas have been lost.
    pub fn reset(&mut self) {
        self.0.iter_mut().for_each(|counter| *counter = Counter::default());
    }

    /// Returns the number of increments with an unknown outcome.
    pub fn unknown(&self) -> i64 {
        self.0.iter().map(|counter| counter.unknown).sum()
    }
}

impl Counter {
    fn check(&mut self, ticket: CountTicket, value: i64) -> Result<(), Violation> {
        let most = self.begun - self.rejected;
        let detail = || format!("{value}, which must be {} to {most}", ticket.least);
        if value > most {
            return Err(Violation::new(ViolationKind::CountedTwice, "", detail()));
        }
        if value < ticket.least {
            let wrong = if value == 0 { ViolationKind::Lost } else { ViolationKind::Stale };
            return Err(Violation::new(wrong, "", detail()));
        }
        self.floor = self.floor.max(value);
        Ok(())
    }
}
