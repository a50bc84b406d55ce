//! The stored state of an item, and the one function that decides what each event does to its value and its rows (rules R1 to
//! R3). `table/rows` carries the decisions out.

use ringhold_model::fail_point::FailPoint;

use crate::records::{Block, Reason};

/// Where an item's value is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Residence {
    /// In memory, without a stub. An item of a local backend has this form until its row is written, and for good if it is short.
    Whole,
    /// In its backend alone.
    Stub,
    /// In the write store alone. The item is written through or behind.
    Uncached,
    /// In memory and in the write store.
    Cached,
    /// In memory and in the journal. The shared write store does not have it yet.
    Dirty,
}

/// The state of one item's storage on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredState {
    pub residence: Residence,
    /// Whether the item's store is on this node's disk. The journal does not count.
    pub is_local: bool,
    /// Whether this node's disk may lack the item's row, in its store or in the journal.
    pub is_unwritten: bool,
}

/// Something that happens to an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoredEvent {
    /// The record enters the table. With `has_row`, its row is known to be in its store.
    Stored { has_row: bool },
    /// An eviction considers the record.
    Considered,
    /// The write store has taken the value, or a record that is not dirty has replaced it.
    Flushed,
    /// The record leaves the table. A cleared record has no reason.
    Removed { reason: Option<Reason>, is_primary: bool },
}

/// How much depends on the deletion of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Deletion {
    /// It only frees space. The row has expired, or names an ended generation or membership.
    Optional,
    /// A restart would restore the row, but no client was told that the item is gone.
    Owed,
    /// A client is told that the item is gone, so the acknowledgement waits for it.
    Awaited,
}

/// The consequences of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowActions {
    /// The value must stay in memory.
    pub is_pinned: bool,
    /// The row must be written to this node's disk, in the item's store or in the journal.
    pub writes_row: bool,
    /// The range's primary must write the row to the shared store.
    pub flushes: bool,
    /// This node deletes the row in the item's store.
    pub deletes_row: Option<Deletion>,
    /// This node deletes the row in the journal, once the one in the store is gone.
    pub deletes_journal_row: bool,
    /// The journal needs an expired row, which hides the store's older one from a restart.
    pub hides_row: bool,
}

impl Residence {
    pub(crate) fn of(block: &Block) -> Self {
        match block {
            _ if !block.has_row() => Self::Whole,
            _ if !block.is_in_tiers() => Self::Stub,
            _ if block.is_dirty() => Self::Dirty,
            _ if block.is_uncached() => Self::Uncached,
            _ => Self::Cached,
        }
    }
}

impl StoredState {
    /// Returns what follows from an event in this state.
    #[inline]
    pub(crate) fn on(self, event: StoredEvent) -> RowActions {
        let (none, is_dirty) = (RowActions::default(), self.residence == Residence::Dirty);
        match event {
            StoredEvent::Stored { has_row } => {
                let writes_row = match self.residence {
                    Residence::Whole | Residence::Stub => self.is_local,
                    Residence::Cached => self.is_local && !has_row,
                    // The value must be fetched first; see `Engine::valueless`.
                    Residence::Uncached => false,
                    Residence::Dirty => true,
                };
                RowActions { writes_row, flushes: is_dirty, ..none }
            }
            StoredEvent::Considered => {
                let lacks_row = self.residence == Residence::Cached && self.is_unwritten;
                RowActions { is_pinned: is_dirty || (lacks_row && !FailPoint::DropUnwrittenValues.is_set()), ..none }
            }
            StoredEvent::Flushed => RowActions { deletes_journal_row: is_dirty, ..none },
            StoredEvent::Removed { reason, is_primary } => {
                let deletion = match reason {
                    // The key's previous row is still there, and does not expire with this record.
                    Some(Reason::Expired) if is_dirty || self.is_unwritten => Deletion::Awaited,
                    None | Some(Reason::Expired | Reason::Wiped) => Deletion::Optional,
                    Some(Reason::Evicted) => Deletion::Owed,
                    Some(Reason::Deleted | Reason::Invalidated) => Deletion::Awaited,
                };
                // A delete removes a shared row first, but an invalidation or an eviction only queues it. The replicas queue it
                // too, because no later removal would find a row that the primary's death has left behind.
                let is_invalidated = reason == Some(Reason::Invalidated);
                let is_for_replicas =
                    is_invalidated || reason == Some(Reason::Evicted) || (is_dirty && deletion != Deletion::Optional);
                let deletes_shared_row = self.residence != Residence::Whole
                    && reason != Some(Reason::Wiped)
                    && (is_primary || is_for_replicas);
                let lacks_journal = is_invalidated && is_dirty && self.is_unwritten;
                RowActions {
                    deletes_row: (self.is_local || deletes_shared_row).then_some(deletion),
                    deletes_journal_row: is_dirty,
                    hides_row: lacks_journal && !FailPoint::ForgetInvalidatedWrites.is_set(),
                    ..none
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Reason::*, Residence::*, *};

    const EVENTS: [StoredEvent; 4] = [
        StoredEvent::Stored { has_row: false },
        StoredEvent::Stored { has_row: true },
        StoredEvent::Considered,
        StoredEvent::Flushed,
    ];
    const REASONS: [Option<Reason>; 6] =
        [None, Some(Expired), Some(Wiped), Some(Evicted), Some(Deleted), Some(Invalidated)];

    /// Each state, whether it is local and unwritten, the actions for [`EVENTS`], and those for [`REASONS`] at a primary and at a
    /// replica. The letters are those of [`letters`].
    #[rustfmt::skip]
    const TABLE: [(Residence, bool, bool, &str, &str, &str); 20] = [
        (Whole,    false, false, "- - - -",   "- - - - - -",        "- - - - - -"),
        (Whole,    false, true,  "- - - -",   "- - - - - -",        "- - - - - -"),
        (Whole,    true,  false, "w w - -",   "o o o d A A",        "o o o d A A"),
        (Whole,    true,  true,  "w w - -",   "o A o d A A",        "o A o d A A"),
        (Stub,     false, false, "- - - -",   "o o - d A A",        "- - - d - A"),
        (Stub,     false, true,  "- - - -",   "o A - d A A",        "- - - d - A"),
        (Stub,     true,  false, "w w - -",   "o o o d A A",        "o o o d A A"),
        (Stub,     true,  true,  "w w - -",   "o A o d A A",        "o A o d A A"),
        (Uncached, false, false, "- - - -",   "o o - d A A",        "- - - d - A"),
        (Uncached, false, true,  "- - - -",   "o A - d A A",        "- - - d - A"),
        (Uncached, true,  false, "- - - -",   "o o o d A A",        "o o o d A A"),
        (Uncached, true,  true,  "- - - -",   "o A o d A A",        "o A o d A A"),
        (Cached,   false, false, "- - - -",   "o o - d A A",        "- - - d - A"),
        (Cached,   false, true,  "- - p -",   "o A - d A A",        "- - - d - A"),
        (Cached,   true,  false, "w - - -",   "o o o d A A",        "o o o d A A"),
        (Cached,   true,  true,  "w - p -",   "o A o d A A",        "o A o d A A"),
        (Dirty,    false, false, "wf wf p j", "oj Aj j dj Aj Aj",   "j Aj j dj Aj Aj"),
        (Dirty,    false, true,  "wf wf p j", "oj Aj j dj Aj Ajh",  "j Aj j dj Aj Ajh"),
        (Dirty,    true,  false, "wf wf p j", "oj Aj oj dj Aj Aj",  "oj Aj oj dj Aj Aj"),
        (Dirty,    true,  true,  "wf wf p j", "oj Aj oj dj Aj Ajh", "oj Aj oj dj Aj Ajh"),
    ];

    fn letters(actions: RowActions) -> String {
        let deletes = |deletion| actions.deletes_row == Some(deletion);
        let flags = [
            ('p', actions.is_pinned),
            ('w', actions.writes_row),
            ('f', actions.flushes),
            ('o', deletes(Deletion::Optional)),
            ('d', deletes(Deletion::Owed)),
            ('A', deletes(Deletion::Awaited)),
            ('j', actions.deletes_journal_row),
            ('h', actions.hides_row),
            ('-', actions == RowActions::default()),
        ];
        flags.into_iter().filter_map(|(letter, is_set)| is_set.then_some(letter)).collect()
    }

    #[test]
    fn every_event_in_every_state_has_the_listed_consequences() {
        for (residence, is_local, is_unwritten, others, at_primary, at_replica) in TABLE {
            let state = StoredState { residence, is_local, is_unwritten };
            let removals =
                |is_primary| REASONS.map(|reason| letters(state.on(StoredEvent::Removed { reason, is_primary })));
            assert_eq!(EVENTS.map(|event| letters(state.on(event))).join(" "), others, "{state:?}");
            assert_eq!(removals(true).join(" "), at_primary, "{state:?} at its primary");
            assert_eq!(removals(false).join(" "), at_replica, "{state:?} at a replica");
        }
    }
}
