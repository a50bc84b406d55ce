//! Divides the time that is allowed for a stop between waiting, the handover and saving, and estimates whether it is enough.

use std::time::Duration;

use ringhold_model::units;

/// The time that is set aside for draining connections and stopping Raft.
const EXIT: Duration = Duration::from_secs(10);
/// The longest handover of a node that saves its ranges. All further time is for saving.
const HANDOVER_BEFORE_SAVING_MAX: Duration = Duration::from_secs(30);
/// The part of the handover's time that a drain leaves, in case it does not finish.
const HANDOVER_AFTER_DRAIN: Duration = Duration::from_secs(15);
/// The rate at which a node is assumed to save or send its items; see "Warm restart" in `docs/reference/benchmarks.md`.
const BYTES_PER_S: u64 = 256 << 20;

/// The time from the stop signal until the node's supervisor kills it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StopTimeout(pub(crate) Duration);

impl Default for StopTimeout {
    fn default() -> Self {
        Self(Duration::from_secs(70))
    }
}

impl StopTimeout {
    /// Returns the timeout of the handover, for a node that `saves` its remaining ranges or does not.
    pub(crate) fn handover(self, saves: bool) -> Duration {
        let usable = self.0.saturating_sub(EXIT);
        if saves { (usable / 2).min(HANDOVER_BEFORE_SAVING_MAX) } else { usable }
    }

    /// Returns the longest wait for missing peers. It is taken from the handover's time, so saving loses none. A node that
    /// does not save also keeps the time to evacuate its `bytes` of items.
    pub(crate) fn peer_wait(self, bytes: u64, saves: bool, fill_rate: u64) -> Duration {
        let handover = self.handover(saves);
        if saves {
            return handover * 2 / 3;
        }
        let rate = if is_throttling(fill_rate) { fill_rate } else { BYTES_PER_S };
        (handover / 2).min(handover.saturating_sub(Duration::from_secs(bytes.div_ceil(rate))))
    }

    /// Returns the timeout of a drain, which is also taken from the handover's time.
    pub(crate) fn drain(self, saves: bool) -> Duration {
        let handover = self.handover(saves);
        handover.saturating_sub(HANDOVER_AFTER_DRAIN).max(handover / 2)
    }

    /// Returns a note if saving or evacuating `bytes` of items would take too long. A `fill_rate` of 0 is unlimited.
    pub(crate) fn note(self, bytes: u64, saves: bool, fill_rate: u64) -> Option<String> {
        let is_throttled = !saves && is_throttling(fill_rate);
        let work_s = bytes.div_ceil(if is_throttled { fill_rate } else { BYTES_PER_S });
        let handover_s = if saves { work_s.min(HANDOVER_BEFORE_SAVING_MAX.as_secs()) } else { 0 };
        let needed_s = work_s.saturating_add(handover_s + EXIT.as_secs());
        (needed_s > self.0.as_secs()).then(|| {
            format!(
                "{} this node's {} would take about {work_s} s when it is full, and a whole stop may take only {} s. Items that \
                 have no other live replica could be lost. Raise RINGHOLD_STOP_TIMEOUT (with Helm, \
                 node.terminationGracePeriodSeconds) to at least {needed_s} s{}",
                if saves { "saving" } else { "evacuating" },
                units::bytes(bytes),
                self.0.as_secs(),
                if is_throttled { ", or raise fill_bytes_per_s" } else { "" }
            )
        })
    }
}

fn is_throttling(fill_rate: u64) -> bool {
    (1..BYTES_PER_S).contains(&fill_rate)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(seconds: u64) -> StopTimeout {
        StopTimeout(Duration::from_secs(seconds))
    }

    #[test]
    fn more_time_goes_to_the_handover_unless_the_node_saves() {
        let handovers = |timeout: StopTimeout| [false, true].map(|saves| timeout.handover(saves).as_secs());
        assert_eq!([of(30), StopTimeout::default(), of(300)].map(handovers), [[20, 10], [60, 30], [290, 30]]);
    }

    #[test]
    fn a_wait_for_peers_leaves_the_time_for_evacuating_or_saving() {
        let wait = |gib: u64, saves, fill_rate| of(90).peer_wait(gib << 30, saves, fill_rate).as_secs();
        assert_eq!([wait(1, false, 0), wait(15, false, 0), wait(30, false, 0)], [40, 20, 0]);
        assert_eq!([wait(1, false, 16 << 20), wait(30, true, 1)], [16, 20]);
    }

    #[test]
    fn a_drain_leaves_time_for_an_ordinary_handover() {
        let drains = |timeout: StopTimeout| [false, true].map(|saves| timeout.drain(saves).as_secs());
        assert_eq!([of(30), StopTimeout::default(), of(300)].map(drains), [[10, 5], [45, 15], [275, 15]]);
    }

    #[test]
    fn the_note_names_the_shortest_timeout_that_ends_it() {
        for (gib, saves, fill_rate, needed) in [(16, false, 0, 74), (16, true, 1, 104), (1, false, 1 << 20, 1_034)] {
            let note = |seconds| of(seconds).note(gib << 30, saves, fill_rate);
            assert!(note(needed - 1).unwrap().contains(&format!("at least {needed} s")));
            assert_eq!(note(needed), None);
        }
    }
}
