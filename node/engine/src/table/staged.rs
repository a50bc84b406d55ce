//! A private copy of a record, on which a program or a transaction collects its changes until they become one effect.

use std::ops::Range;

use ringhold_model::{
    Version,
    events::EventNames,
    members::{self, Member},
    wire::Edit,
};

use super::range::record::Record;

/// How a staged record differs from the one that it was copied from.
#[derive(Clone, Debug, Default)]
pub(crate) enum Difference {
    /// The record is unchanged.
    #[default]
    None,
    /// Only its TTL and the members with these names may differ. The names are packed as members without values.
    Members(Vec<u8>),
    /// Only its TTL and this span of its string may differ, apart from zeros before the span. The array is the span's
    /// start, encoded as the name of a member.
    Span(Range<usize>, [u8; 8]),
    /// The record is the same item with a different value.
    Value,
    /// The item has been replaced or removed.
    Whole,
}

/// A record with its staged changes. Cloning shares the record's bytes.
#[derive(Clone, Debug)]
pub(crate) struct Staged {
    /// The version of the live record that it was copied from; `None` if the key was missing.
    pub base: Option<Version>,
    /// The record with the changes so far, or `None` if the key is missing.
    pub record: Option<Record>,
    pub difference: Difference,
    /// The event names of the changes, for the change feed, if programs have given any.
    pub names: EventNames,
    /// Whether the last write deleted a key that did not exist. Such a write adds no event names for the change feed.
    pub is_missed: bool,
    /// Whether the record that it was copied from is written through or behind. The copy has no stub.
    pub is_in_tiers: bool,
}

impl Staged {
    pub(crate) fn of(record: Option<Record>) -> Self {
        let base = record.as_ref().map(|record| record.block.version());
        Self {
            base,
            record,
            difference: Difference::None,
            names: EventNames::default(),
            is_missed: false,
            is_in_tiers: false,
        }
    }

    /// Returns whether committing the staged record would create an effect.
    pub(crate) fn has_effect(&self) -> bool {
        !matches!(self.difference, Difference::None) && (self.base.is_some() || self.record.is_some())
    }

    /// Returns whether the record's own strategy is write-through or write-behind.
    pub(crate) fn names_tiers(&self) -> bool {
        self.record.as_ref().and_then(|record| record.block.strategy()).is_some_and(|strategy| strategy.is_in_tiers())
    }

    /// Returns the version that conditions are checked against. A staged write has no version yet, so it gets one that
    /// no client can have seen.
    pub(crate) fn version(&self) -> Option<Version> {
        let is_unchanged = matches!(self.difference, Difference::None);
        self.record.as_ref().map(|_| self.base.filter(|_| is_unchanged).unwrap_or_default())
    }

    /// Replaces the item, or removes it.
    pub(crate) fn replace(&mut self, record: Option<Record>) {
        self.is_missed = self.record.is_none() && record.is_none();
        (self.record, self.difference) = (record, Difference::Whole);
    }

    /// Adds the event names of the last write, unless that write changed nothing.
    pub(crate) fn add_names(&mut self, names: EventNames) {
        if !std::mem::take(&mut self.is_missed) {
            self.names = self.names.then(names);
        }
    }

    /// Notes that the value was changed in place.
    pub(crate) fn note_value(&mut self) {
        if !matches!(self.difference, Difference::Whole) {
            self.difference = Difference::Value;
        }
    }

    /// Notes that this span of a string was overwritten.
    pub(crate) fn note_span(&mut self, span: Range<usize>) {
        let span = match &self.difference {
            Difference::None | Difference::Members(_) => span,
            Difference::Span(before, _) => before.start.min(span.start)..before.end.max(span.end),
            Difference::Value | Difference::Whole => return,
        };
        self.difference = Difference::Span(span.clone(), (span.start as u64).to_le_bytes());
    }

    /// Notes that the TTL and these members may have changed.
    pub(crate) fn note_members<'a>(&mut self, names: impl IntoIterator<Item = &'a [u8]>) {
        if matches!(self.difference, Difference::None) {
            self.difference = Difference::Members(Vec::new());
        }
        if let Difference::Members(packed) = &mut self.difference {
            names.into_iter().for_each(|name| members::append(packed, Member { name, value: &[] }));
        }
    }

    /// Returns a single edit that turns the base into the staged record, or `None` if the replicas need the whole
    /// record. The edit of a string has one member, whose name is an offset. With `edits_ttls`, it has none if only the
    /// TTL has changed.
    pub(crate) fn edit(&self, edits_ttls: bool) -> Option<Edit<'_>> {
        if let (Difference::Span(span, name), Some(Record { block, .. })) = (&self.difference, &self.record) {
            let put = vec![Member { name, value: block.value().get(span.clone())? }];
            return Some(Edit { put, ..Edit::new(block.data_type()) });
        }
        let (Difference::Members(packed), Some(record)) = (&self.difference, &self.record) else { return None };
        let mut edit = Edit::new(record.block.data_type());
        let Some(structure) = record.block.structure() else {
            return (edits_ttls && !edit.kind.is_structure()).then_some(edit);
        };
        for Member { name, .. } in members::members(packed).flatten() {
            match structure.get(name) {
                Some(value) => edit.put.push(Member { name, value }),
                None => edit.remove.push(name),
            }
        }
        Some(edit)
    }
}
