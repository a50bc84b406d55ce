//! A record outside the table, and its conversion to and from the wire form.

use ringhold_model::NamespaceId;

use crate::{
    records::Block,
    replica::message::RecordRef,
    seal::DictionaryId,
    table::{Dictionaries, now::Now},
};

/// A record with the fields that its slot would hold, for effects, chunks and staged changes.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub block: Block,
    /// The monotonic time at which the record expires, or 0 if it does not.
    pub deadline_ms: u64,
    /// The Unix time of the last access, in milliseconds.
    pub accessed_at_ms: u64,
    /// The number of read hits.
    pub access_count: u32,
}

impl Record {
    /// Returns whether the record has expired. With `with_stale`, its stale window must have ended too.
    pub(crate) fn is_due(&self, now: Now, with_stale: bool) -> bool {
        let stale_ms = if with_stale { self.block.stale_ms() } else { 0 };
        self.deadline_ms != 0 && self.deadline_ms + stale_ms <= now.mono_ms
    }

    /// Moves the deadline earlier. What the monotonic clock cannot express is taken from the stale window.
    pub(crate) fn shorten_ttl(&mut self, by_ms: u64) {
        if self.deadline_ms > by_ms {
            self.deadline_ms -= by_ms;
        } else if self.deadline_ms != 0 {
            self.block = self.block.clone().with_shorter_stale_window(by_ms - self.deadline_ms + 1);
            self.deadline_ms = 1;
        }
    }

    /// Returns the record's wire form at `now_ms`.
    ///
    /// An expired record is sent too, because only an effect may remove it (rule E1). If it has a stale window, its TTL
    /// is sent as a negative number, so that the window does not restart at the receiver.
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

    /// Copies a record from its wire form. Returns `None` if its header does not match its bytes, or if this node
    /// lacks its dictionary (rule D1).
    pub(crate) fn from_ref(
        record: &RecordRef<'_>,
        namespace: NamespaceId,
        dictionaries: &Dictionaries,
        now_ms: u64,
    ) -> Option<Self> {
        let mut block = Block::from_parts(record.head, &record.bytes)?;
        if let Some(hash) = block.needed_dictionary() {
            block.attach(dictionaries.get(DictionaryId { namespace, hash })?);
        }
        let deadline_ms = record.ttl_ms.map(|ttl| (now_ms as i64).saturating_add(ttl as i64));
        if let Some(deadline_ms @ ..1) = deadline_ms {
            // The record expired before this node started, and the node's monotonic clock cannot express such a time.
            // So the deadline is moved forward to the start of the clock, and the stale window is shortened by the same
            // amount.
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
                let there =
                    Record::from_ref(&record.to_ref(now_ms), NamespaceId(1), &Dictionaries::default(), 70_000).unwrap();
                assert_eq!(there.deadline_ms as i64, 70_000 + left_ms);
            }
        }
    }
}
