//! Calls that wait for a write to a key, on behalf of blocking commands.
//!
//! They exist only on the range's primary and are not replicated. Wake-ups can be spurious, so the caller must check
//! the key again.

use std::collections::HashMap;

use super::range::{Commit, Tickets, Waiters, Wakeups};

/// The number of a space, and the hash of a key in it.
type Place = (u16, u64);

/// The waiting calls of a shard. Their number is bounded by each connection's limit on in-flight calls.
#[derive(Debug, Default)]
pub(crate) struct KeyWaits(HashMap<Place, Waiters>);

impl KeyWaits {
    /// Returns a future that completes with the next wake-up of a key.
    pub(crate) fn add(&mut self, place: Place) -> Commit {
        let mut tickets = Tickets::default();
        tickets.wait(self.0.entry(place).or_default(), 0, 0);
        tickets.commit().expect("a ticket was taken")
    }

    /// Wakes the calls that wait for a key. The write need not be committed yet, because the command that a woken
    /// caller then runs, such as a list pop, is ordered after that write.
    #[inline]
    pub(crate) fn wake(&mut self, place: Place) {
        if !self.0.is_empty()
            && let Some(mut waiters) = self.0.remove(&place)
        {
            wake(&mut waiters);
        }
    }

    /// Wakes the calls for all keys whose hash matches.
    pub(crate) fn wake_all(&mut self, matches: impl Fn(u64) -> bool) {
        self.0.extract_if(|(_, hash), _| matches(*hash)).for_each(|(_, mut waiters)| wake(&mut waiters));
    }

    /// Frees the entries of calls that have ended without a wake-up.
    pub(crate) fn forget_gone(&mut self) {
        self.0.retain(|_, waiters| {
            waiters.forget_gone();
            !waiters.queue().is_empty()
        });
    }
}

fn wake(waiters: &mut Waiters) {
    let mut wakeups = Wakeups::default();
    waiters.lost(&mut wakeups);
    wakeups.wake();
}
