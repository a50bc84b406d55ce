//! A record on its way between tables.

use crate::{records::Block, replica::message::RecordRef, table::now::Now};

/// A record outside the table.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub block: Block,
    /// Monotonic milliseconds at which it expires; zero: never.
    pub deadline_ms: u64,
    /// Wall clock of the last access.
    pub accessed_at_ms: u64,
    /// Reads that hit.
    pub access_count: u32,
}

impl Record {
    /// Whether its time is over. `with_stale`: and also the time for which it is kept as a stale one.
    pub(crate) fn is_due(&self, now: Now, with_stale: bool) -> bool {
        let stale_ms = if with_stale { self.block.stale_ms() } else { 0 };
        self.deadline_ms != 0 && self.deadline_ms + stale_ms <= now.mono_ms
    }

    /// The record as it is sent at `now_ms`. One that is due is sent as such: it goes by an effect of its primary only. If it is kept
    /// as a stale one, less than nothing remains of its time, so that it does not begin to be stale anew.
    pub(crate) fn to_ref(&self, now_ms: u64) -> RecordRef<'_> {
        let left_ms = self.deadline_ms as i64 - now_ms as i64;
        let left_ms = if self.block.stale_ms() > 0 { left_ms } else { left_ms.max(0) };
        RecordRef {
            head: self.block.head_words(),
            bytes: self.block.payload(),
            ttl_ms: (self.deadline_ms != 0).then_some(left_ms as u64),
            accessed_at_ms: self.accessed_at_ms,
            access_count: self.access_count,
        }
    }

    /// A record that was received; `None`: its head does not fit its bytes.
    pub(crate) fn from_ref(record: &RecordRef<'_>, now_ms: u64) -> Option<Self> {
        let mut block = Block::from_parts(record.head, &record.bytes)?;
        let deadline_ms = record.ttl_ms.map(|ttl| (now_ms as i64).saturating_add(ttl as i64));
        if let Some(deadline_ms @ ..1) = deadline_ms {
            // The record expired before this node started, which its clock cannot express. The deadline moves to the start, and the
            // stale window becomes shorter by as much.
            block = block.with_shorter_stale_window(deadline_ms.unsigned_abs() + 1);
        }
        Some(Self {
            block,
            deadline_ms: deadline_ms.map_or(0, |deadline_ms| deadline_ms.max(1) as u64),
            accessed_at_ms: record.accessed_at_ms,
            access_count: record.access_count,
        })
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        value::Kind,
        wire::{NewRecord, Ttl},
    };

    use super::*;

    #[test]
    fn a_record_is_not_stale_for_longer_at_another_node() {
        for (stale_ms, left_ms) in [(0, 0), (500, -100)] {
            let ttl = Ttl::ThenStale { ttl_ms: None, stale_ms };
            let block = Block::build("k", &NewRecord { ttl, ..NewRecord::new(b"1", Kind::Number) }, 0).unwrap();
            let record = Record { block, deadline_ms: 1_000, accessed_at_ms: 0, access_count: 0 };
            for (now_ms, left_ms) in [(400, 600), (1_100, left_ms)] {
                let there = Record::from_ref(&record.to_ref(now_ms), 70_000).unwrap();
                assert_eq!(there.deadline_ms as i64, 70_000 + left_ms);
            }
        }
    }
}
