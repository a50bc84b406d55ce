//! Limits the chunks in flight to one peer, because a write waits for all that were sent before it.
//!
//! The window grows while responses take little longer than the fastest recent one, so a distant peer is filled at full
//! speed. When chunks delay other requests, it shrinks to one chunk. For a busy peer or a very slow link, that shrinks too.

use std::time::Duration;

use ringhold_engine::CHUNK_BYTES;
use tokio::time::Instant;

const BYTES_MIN: usize = 16 << 10;
const BYTES_MAX: usize = 4 << 20;
/// The window of a near, busy peer. A full node evicts for each record that it receives, so a chunk of the full size can occupy
/// its worker for ten milliseconds, and a write waits behind one chunk for each peer and each step.
const BUSY_BYTES: usize = 64 << 10;
/// The delay that chunks may add to a round trip, apart from a quarter of that round trip for jitter.
const DELAY_MAX: Duration = Duration::from_millis(5);
/// Chunks shrink if they add more than this to a round trip, which keeps them far from the request timeout.
const SLOW_DELAY: Duration = Duration::from_millis(300);
/// The fastest round trip is measured anew after this long, and a window that was not used for as long starts small.
const MEMORY: Duration = Duration::from_secs(10);

/// The window of one peer, in bytes of records.
#[derive(Debug)]
pub(super) struct FillWindow {
    size: usize,
    in_flight: usize,
    /// The fastest round trips of the previous and the current period.
    fastest: [Duration; 2],
    period_start: Instant,
}

impl FillWindow {
    pub(super) const fn new(now: Instant) -> Self {
        Self { size: BYTES_MIN, in_flight: 0, fastest: [Duration::MAX; 2], period_start: now }
    }

    /// Returns the size of the next request, or `None` if the window is full.
    pub(super) fn next_bytes(&mut self, now: Instant) -> Option<usize> {
        if self.in_flight == 0 && now - self.period_start >= 2 * MEMORY {
            *self = Self::new(now);
        }
        let bytes = self.size.min(CHUNK_BYTES);
        (self.in_flight + bytes / 2 <= self.size).then_some(bytes)
    }

    pub(super) const fn on_sent(&mut self, bytes: usize) {
        self.in_flight += bytes;
    }

    /// Notes the round trip of any request. Those without chunks show how long a write takes by itself.
    pub(super) fn note_round_trip(&mut self, round_trip: Duration) {
        self.fastest[1] = self.fastest[1].min(round_trip);
    }

    /// Adapts the window to the round trip of a request. `bytes` is its work, and `wire_bytes` its size. A short request
    /// says little about the link, so it widens the window only a little.
    pub(super) fn on_response(&mut self, (bytes, wire_bytes): (usize, usize), sent_at: Instant, now: Instant) {
        self.in_flight -= bytes;
        if now - self.period_start >= MEMORY {
            (self.fastest, self.period_start) = ([self.fastest[1], Duration::MAX], now);
        }
        let round_trip = now - sent_at;
        self.note_round_trip(round_trip);
        let fastest = self.fastest[0].min(self.fastest[1]);
        let (delay, wider) = (round_trip - fastest, self.size + wire_bytes.max(bytes / 8) / 2);
        self.size = if delay > SLOW_DELAY || round_trip > 3 * SLOW_DELAY {
            self.size / 2
        } else if delay > DELAY_MAX + fastest / 4 {
            // Small chunks would leave a distant link idle, and its writes take longer than a chunk anyway.
            let one_chunk = if fastest < DELAY_MAX { BUSY_BYTES } else { CHUNK_BYTES };
            wider.min(one_chunk).max(self.size * 3 / 4)
        } else {
            wider
        }
        .clamp(BYTES_MIN, BYTES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// Fills a peer for a minute over a link with this latency and speed. Returns the share of the speed that was used, and
    /// the longest time that a write would have queued.
    fn fill(latency: Duration, bytes_per_s: f64) -> (f64, Duration) {
        let start = Instant::now();
        let (mut window, mut requests) = (FillWindow::new(start), VecDeque::new());
        let (mut now, mut busy_until, mut longest, mut sent) = (start, start, Duration::ZERO, 0);
        while now - start < Duration::from_secs(60) {
            while let Some(bytes) = window.next_bytes(now) {
                window.on_sent(bytes);
                busy_until = busy_until.max(now) + Duration::from_secs_f64(bytes as f64 / bytes_per_s);
                requests.push_back((bytes, now, busy_until + latency));
                longest = longest.max(busy_until - now);
            }
            let (bytes, sent_at, responded_at) = requests.pop_front().expect("an empty window admits a request");
            (now, sent) = (responded_at, sent + bytes);
            window.on_response((bytes, bytes), sent_at, now);
            window.note_round_trip(latency);
        }
        (sent as f64 / 60.0 / bytes_per_s, longest)
    }

    #[test]
    fn a_fill_uses_its_link_and_leaves_writes_a_short_queue() {
        for (latency_ms, bytes_per_s, queue_ms_max) in
            [(0, 200e6, 15), (0, 20e6, 12), (50, 40e6, 60), (50, 2e6, 200), (1, 2e6, 600), (1, 50e3, 1_500)]
        {
            let (share, queue) = fill(Duration::from_millis(latency_ms), bytes_per_s);
            assert!(share > 0.5 && queue.as_millis() <= queue_ms_max, "{bytes_per_s}: {share}, {queue:?}");
        }
    }
}
