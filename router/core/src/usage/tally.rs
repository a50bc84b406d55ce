//! Divides a connection's CPU time and network bytes among its commands.
//!
//! Time and bytes are measured per poll and per system call, which may cover many pipelined commands. So they are
//! collected until commands finish, and then divided: time by the number of commands, and bytes by their sizes.

use smallvec::SmallVec;

use super::traffic::{CommandName, Load};

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The commands that have finished since the last division, with the sizes of their requests and responses.
    finished: SmallVec<(CommandName, Load<u64>), 1>,
    /// The CPU time that has not been divided yet.
    pub(super) busy_ns: u64,
    /// The received bytes that have not been divided yet.
    pub(super) received: u64,
    /// The sent bytes that have not been divided yet.
    pub(super) sent: u64,
}

impl Tally {
    /// Returns the counters of a command that has just finished.
    #[inline]
    pub(super) fn of(&mut self, command: CommandName) -> &mut Load<u64> {
        let at = self.finished.iter().position(|(known, _)| known.is(command)).unwrap_or_else(|| {
            self.finished.push((command, Load::default()));
            self.finished.len() - 1
        });
        &mut self.finished[at].1
    }

    /// Returns whether any command has finished since the last division.
    #[inline]
    pub(super) fn has_finished(&self) -> bool {
        !self.finished.is_empty()
    }

    /// Returns whether anything can be divided.
    #[inline]
    pub(super) fn is_due(&self) -> bool {
        self.has_finished() || self.sent > 0
    }

    /// Passes each command's share to `book`. If no command has finished, the connection is streaming the response to
    /// `last`.
    #[inline]
    pub(super) fn divide(&mut self, last: CommandName, mut book: impl FnMut(CommandName, Load<u64>)) {
        let Self { busy_ns, received, sent, .. } = *self;
        match self.finished[..] {
            [] => book(last, Load { busy_ns, received, sent, ..Load::default() }),
            [(command, load)] => book(command, Load { busy_ns, received, sent, ..load }),
            _ => self.divide_among_several(&mut book),
        }
        self.finished.clear();
        (self.busy_ns, self.received, self.sent) = (0, 0, 0);
    }

    fn divide_among_several(&mut self, book: &mut dyn FnMut(CommandName, Load<u64>)) {
        // Each share is taken from what is left, so that rounding loses nothing.
        let take = |left: &mut u64, weight: u64, weights: &mut u64| {
            let share = (u128::from(*left) * u128::from(weight) / u128::from((*weights).max(1))) as u64;
            (*left, *weights) = (*left - share, *weights - weight);
            share
        };
        let mut weights = Load::default();
        self.finished.iter().for_each(|(_, load)| weights.add(*load));
        for &(command, load) in &self.finished {
            let busy_ns = take(&mut self.busy_ns, load.requests, &mut weights.requests);
            let received = take(&mut self.received, load.received, &mut weights.received);
            let sent = take(&mut self.sent, load.sent, &mut weights.sent);
            book(command, Load { busy_ns, received, sent, ..load });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_divided_by_requests_and_bytes_by_size_and_nothing_is_lost() {
        let mut tally = Tally { busy_ns: 1_000, received: 2_001, sent: 50, ..Tally::default() };
        *tally.of(CommandName::redis("get")) = Load { requests: 2, received: 10, sent: 45, ..Load::default() };
        *tally.of(CommandName::redis("set")) = Load { requests: 1, received: 990, sent: 5, ..Load::default() };
        let mut booked = Vec::new();
        tally.divide(CommandName::OTHER, |command, load| {
            booked.push((command.name, load.busy_ns, load.received, load.sent))
        });
        assert_eq!(booked, [("get", 666, 20, 45), ("set", 334, 1_981, 5)]);
        assert!(!tally.is_due());
    }
}
