//! A voter's side of rule L6: tracks how long ago the voter last heard from the leader of an earlier term.

/// The number of terms that are tracked separately. Older terms are merged into one timestamp.
const TERMS_MAX: usize = 4;

/// For each term, the last time at which this voter may have confirmed that term's leader. The leader may be this voter
/// itself.
///
/// The time is recorded before a leader's message is handled, because the response may count towards the majority that
/// lets the leader grant leases.
#[derive(Clone, Debug)]
pub struct Followed {
    /// The voter must assume that it heard from an earlier leader as late as this. It is the time of the voter's start,
    /// or of the last message of a term that was dropped from `terms`.
    since_ms: u64,
    /// Pairs of a term and the time of its leader's last message, in ascending order of terms.
    terms: Vec<(u64, u64)>,
}

impl Followed {
    /// Creates the record of a voter that started at `now_ms`. It may have followed any leader until then.
    pub const fn since(now_ms: u64) -> Self {
        Self { since_ms: now_ms, terms: Vec::new() }
    }

    /// Records that a message from the leader of `term` has arrived, or that this voter leads `term` and is beginning a
    /// lease round.
    pub fn note(&mut self, term: u64, now_ms: u64) {
        match self.terms.binary_search_by_key(&term, |(known, _)| *known) {
            Ok(at) => self.terms[at].1 = now_ms,
            Err(at) => self.terms.insert(at, (term, now_ms)),
        }
        if self.terms.len() > TERMS_MAX {
            self.since_ms = self.since_ms.max(self.terms.remove(0).1);
        }
    }

    /// Returns the milliseconds since the voter last heard from a leader of a term below `term`, or since its start if
    /// it never has.
    pub fn silent_ms(&self, term: u64, now_ms: u64) -> u64 {
        let earlier = self.terms.iter().filter(|(known, _)| *known < term).map(|(_, at)| *at);
        let last = earlier.fold(self.since_ms, u64::max);
        now_ms.saturating_sub(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_counted_from_the_last_message_of_an_earlier_term() {
        let mut voter = Followed::since(100);
        assert_eq!(voter.silent_ms(5, 130), 30, "since its start");
        voter.note(3, 200);
        voter.note(4, 300);
        voter.note(4, 320);
        voter.note(5, 400);
        assert_eq!(voter.silent_ms(5, 420), 100, "the asker's own messages do not count");
        assert_eq!(voter.silent_ms(4, 420), 220);
        assert_eq!(voter.silent_ms(6, 420), 20);
    }

    #[test]
    fn forgotten_terms_still_count() {
        let mut voter = Followed::since(0);
        for term in 1..=6 {
            voter.note(term, term * 10);
        }
        assert_eq!(voter.silent_ms(2, 100), 80, "at least as late as any of the forgotten");
        assert_eq!(voter.silent_ms(7, 100), 40);
    }
}
