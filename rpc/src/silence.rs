//! Distinguishes a slow peer from a dead one. A call may take any time, but a peer with outstanding calls must at least
//! respond to a probe.

use std::time::Duration;

use tokio::time::Instant;

/// The result of a liveness check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Fine,
    /// The peer has been quiet, and should be sent a probe.
    Probe,
    /// The peer has not responded for too long.
    Dead,
}

#[derive(Debug)]
pub(crate) struct Silence {
    max: Duration,
    idle_probe: Duration,
    heard_at: Instant,
    /// The instant since which a response has been due without any sign of life from the peer.
    due_since: Option<Instant>,
    is_probed: bool,
    checked_at: Instant,
}

impl Silence {
    pub(crate) const fn new(max: Duration, idle_probe: Duration, now: Instant) -> Self {
        Self { max, idle_probe, heard_at: now, due_since: None, is_probed: false, checked_at: now }
    }

    /// Records that a request or a probe was sent.
    pub(crate) fn sent(&mut self, now: Instant) {
        self.due_since.get_or_insert(now);
    }

    /// Records that the socket accepted part of a backlog of data, which shows that the peer is slow but alive.
    pub(crate) const fn wrote_part(&mut self, now: Instant) {
        self.due_since = Some(now);
    }

    /// Records that data has arrived. `is_more_due` is true if other calls still wait for a response.
    pub(crate) fn heard(&mut self, now: Instant, is_more_due: bool) {
        self.heard_at = now;
        self.due_since = is_more_due.then_some(now);
        self.is_probed = false;
    }

    /// Returns the instant of the next check.
    pub(crate) fn next_check(&self) -> Instant {
        self.checked_at + self.max / 4
    }

    /// Checks the peer's liveness. The caller must first read all data that has arrived.
    pub(crate) fn check(&mut self, now: Instant) -> Verdict {
        let since_check = now - self.checked_at;
        self.checked_at = now;
        if since_check > self.max / 2 && self.due_since.is_some() {
            // This process was paused, so the gap is not the peer's fault.
            self.due_since = Some(now);
            return Verdict::Fine;
        }
        let due_for = self.due_since.map(|since| now - since);
        if due_for.is_some_and(|due_for| due_for >= self.max) {
            return Verdict::Dead;
        }
        let is_quiet = match due_for {
            Some(due_for) => due_for >= self.max / 2,
            None => now - self.heard_at >= self.idle_probe,
        };
        if !is_quiet || self.is_probed {
            return Verdict::Fine;
        }
        self.is_probed = true;
        self.sent(now);
        Verdict::Probe
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: Duration = Duration::from_secs(4);
    const IDLE: Duration = Duration::from_secs(30);

    /// Runs a check at each second in `from..to`, and returns the verdicts other than `Fine`.
    fn watch(silence: &mut Silence, start: Instant, from: u64, to: u64) -> Vec<(u64, Verdict)> {
        (from..to)
            .map(|second| (second, silence.check(start + Duration::from_secs(second))))
            .filter(|(_, verdict)| *verdict != Verdict::Fine)
            .collect()
    }

    #[test]
    fn a_peer_that_owes_an_answer_is_probed_and_then_given_up() {
        let start = Instant::now();
        let mut silence = Silence::new(MAX, IDLE, start);
        silence.sent(start);
        assert_eq!(watch(&mut silence, start, 1, 5), [(2, Verdict::Probe), (4, Verdict::Dead)]);
    }

    #[test]
    fn an_answered_probe_keeps_a_long_call_alive() {
        let start = Instant::now();
        let mut silence = Silence::new(MAX, IDLE, start);
        silence.sent(start);
        for second in 1..60 {
            let now = start + Duration::from_secs(second);
            match silence.check(now) {
                Verdict::Fine => {}
                Verdict::Probe => silence.heard(now, true),
                Verdict::Dead => panic!("dead after {second} s"),
            }
        }
    }

    #[test]
    fn an_idle_connection_is_probed_seldom() {
        let start = Instant::now();
        let mut silence = Silence::new(MAX, IDLE, start);
        assert_eq!(watch(&mut silence, start, 1, 31), [(30, Verdict::Probe)]);
        silence.heard(start + Duration::from_secs(31), false);
        assert_eq!(watch(&mut silence, start, 31, 61), []);
    }

    #[test]
    fn a_pause_of_the_own_process_is_not_the_peers_silence() {
        let start = Instant::now();
        let mut silence = Silence::new(MAX, IDLE, start);
        silence.sent(start);
        assert_eq!(silence.check(start + Duration::from_secs(100)), Verdict::Fine);
        assert_eq!(watch(&mut silence, start, 101, 105), [(102, Verdict::Probe), (104, Verdict::Dead)]);
    }
}
