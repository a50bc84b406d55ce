//! Rows of backends outside that no record names any more, on their way to whoever removes them there.

use crate::{
    records::{DroppedRow, RecordLocation, Rows},
    table::Engine,
};

impl Engine {
    /// Rows of a backend outside that no record names any more and no reader is shown, at most `max`. The caller removes them, and
    /// says [when they are gone](Engine::rows_gone).
    pub fn take_dropped(&self, of: impl Into<Rows>, max: usize) -> Vec<DroppedRow> {
        let of = of.into();
        let rows: Vec<DroppedRow> = {
            let mut queue = self.shared.dropped.of(of);
            let count = queue.rows.len().min(max);
            queue.rows.drain(..count).collect()
        };
        let (gone, shown): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| {
            let is_committed = || {
                let shard = self.shard_of(row.location.hash).lock();
                let range = &shard.parts[shard.part_index(&self.shared, row.location.hash)].range;
                !range.is_primary() || range.committed() >= row.after
            };
            row.after == 0 || is_committed()
        });
        self.shared.dropped.of(of).rows.extend(shown);
        gone
    }

    /// These rows are in the backend no more.
    pub fn rows_gone(&self, of: impl Into<Rows>, rows: &[DroppedRow]) {
        let mut queue = self.shared.dropped.of(of);
        for row in rows {
            queue.open.remove(&row.number);
            queue.locations.remove(&(row.location, row.number));
        }
    }

    /// The number that the next dropped row of a backend gets.
    pub fn next_dropped(&self, of: impl Into<Rows>) -> u64 {
        self.shared.dropped.of(of).next
    }

    /// Whether all dropped rows of a backend with numbers below this one are gone, but for those that would count no more anyway.
    pub fn are_rows_gone(&self, of: impl Into<Rows>, before: u64) -> bool {
        let queue = self.shared.dropped.of(of);
        queue.lost == queue.swept && queue.open.first().is_none_or(|first| *first >= before)
    }

    /// How many such rows were too many to be kept in mind; `None`: a sweep has looked for all of them.
    pub fn lost_rows(&self, of: impl Into<Rows>) -> Option<u64> {
        let queue = self.shared.dropped.of(of);
        (queue.lost != queue.swept).then_some(queue.lost)
    }

    /// A sweep went through all rows that began when so many were lost.
    pub fn rows_swept(&self, of: impl Into<Rows>, lost: u64) {
        self.shared.dropped.of(of).swept = lost;
    }

    /// Whether a backend may still have the row of a record that went from this location.
    pub fn has_dropped(&self, of: impl Into<Rows>, location: RecordLocation) -> bool {
        self.shared.dropped.has(of, location)
    }
}
