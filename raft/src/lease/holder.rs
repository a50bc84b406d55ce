//! A node's side of its own lease (rules L1 and L10).

use ringhold_model::fail_point::FailPoint;

use super::margin::holder_duration_ms;

/// Tracks until when this node may serve (rule L1). Times are in milliseconds on the node's own clock, which must keep
/// running while the machine is suspended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Holder {
    until_ms: u64,
    given_up: u64,
}

/// A lease request that the node has sent. A granted lease is counted from the time of sending.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    at_ms: u64,
    /// The number of leases that the node had given up when it sent the request.
    given_up: u64,
}

impl Holder {
    /// Records that the node is sending a lease request. Pass the result to [`granted`](Self::granted) if the leader
    /// grants it.
    pub const fn ask(&self, now_ms: u64) -> Asked {
        Asked { at_ms: now_ms, given_up: self.given_up }
    }

    /// Extends the lease after the leader has granted the request `asked`. The response arrived at `arrived_ms`.
    ///
    /// A grant that arrives out of order never shortens the lease. A grant is ignored if the node has given up its
    /// lease since it sent the request, because the leader may already count that lease as ended (rule L10).
    pub fn granted(&mut self, asked: Asked, arrived_ms: u64, lease_ms: u32) {
        if asked.given_up != self.given_up && !FailPoint::TakeLeaseGivenUp.is_set() {
            return;
        }
        let until_ms = match FailPoint::CountLeaseFromAnswer.is_set() {
            false => asked.at_ms + holder_duration_ms(lease_ms.into()),
            true => arrived_ms + u64::from(lease_ms),
        };
        self.until_ms = self.until_ms.max(until_ms);
    }

    /// Ends the lease at once, and invalidates the requests that are in flight (rule L10).
    pub const fn give_up(&mut self) {
        self.until_ms = 0;
        self.given_up += 1;
    }

    /// Returns how often the node has given up its lease. Each request reports this count, so that the leader need not
    /// wait for the expiry.
    pub const fn given_up(&self) -> u64 {
        self.given_up
    }

    /// Returns whether the node may serve at `now_ms`.
    pub const fn holds(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms
    }

    /// Returns the end of the lease, or 0 if the node has never held one or has given it up.
    pub const fn until_ms(&self) -> u64 {
        self.until_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_runs_from_when_it_was_asked_for_and_ends_before_the_leader_thinks_so() {
        let mut holder = Holder::default();
        assert!(!holder.holds(0));
        holder.granted(holder.ask(1_000), 1_900, 2_000);
        assert_eq!(holder.until_ms(), 2_960);
        assert!(holder.holds(2_959) && !holder.holds(2_960));
    }

    #[test]
    fn a_lease_that_was_given_up_is_over() {
        let mut holder = Holder::default();
        let before = holder.ask(1_000);
        holder.granted(before, 1_010, 2_000);
        holder.give_up();
        assert!(!holder.holds(1_011));
        holder.granted(before, 1_012, 2_000);
        assert!(!holder.holds(1_012), "it was asked for before");
        holder.granted(holder.ask(1_012), 1_020, 2_000);
        assert!(holder.holds(1_020));
    }

    #[test]
    fn a_reordered_grant_does_not_shorten_the_lease() {
        let mut holder = Holder::default();
        holder.granted(holder.ask(500), 510, 1_000);
        holder.granted(holder.ask(100), 600, 1_000);
        assert_eq!(holder.until_ms(), 1_480);
    }
}
