//! The single write that combines all buffered changes to one key.

use std::borrow::Cow;

use bytes::Bytes;
use ringhold_model::{
    config::Strategy,
    members::Member,
    metadata::known_tags,
    value::Kind,
    wire::{Action, Condition, Edit, History, NewRecord, Step, Ttl},
};

/// Changes of members, by name. `None` removes the member.
pub(super) type MemberChanges = std::collections::BTreeMap<Bytes, Option<Bytes>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Write {
    Put {
        kind: Kind,
        value: Bytes,
        metadata: Option<Bytes>,
        strategy: Option<Strategy>,
        ttl: Ttl,
        history: Option<History>,
    },
    Edit {
        kind: Kind,
        members: MemberChanges,
        ttl: Option<Ttl>,
    },
    Touch(Ttl),
    Remove,
}

impl Write {
    /// Returns the tags in the metadata that this write stores. [`Write::step`] and [`Write::action`] borrow them.
    pub(super) fn tags(&self) -> Vec<Cow<'_, str>> {
        if let Self::Put { metadata, .. } = self { known_tags(metadata.as_deref()) } else { Vec::new() }
    }

    /// Returns the write as a step of a transaction under holds.
    pub(super) fn step<'a>(&'a self, tags: &'a [Cow<'a, str>]) -> Step<'a> {
        match self {
            &Self::Put { kind, ref value, ref metadata, strategy, ttl, history } => {
                let (metadata, tags) = (metadata.as_deref(), tags.iter().map(AsRef::as_ref).collect());
                Step::Set(NewRecord { metadata, tags, strategy, ttl, history, ..NewRecord::new(value, kind) })
            }
            Self::Edit { kind, members, ttl } => Step::Edit(Edit { ttl: *ttl, ..edit_of(*kind, members) }),
            Self::Touch(ttl) => Step::Touch(*ttl),
            Self::Remove => Step::Delete(Vec::new()),
        }
    }

    /// Returns the write as an operation that is applied if the conditions `when` hold.
    pub(super) fn action<'a>(&'a self, tags: &'a [Cow<'a, str>], when: Vec<Condition>) -> Action<'a> {
        match self.step(tags) {
            Step::Set(record) => Action::Set { n: 0, record: NewRecord { when, ..record } },
            Step::Edit(edit) => Action::Edit { n: 0, edit: Edit { when, ..edit } },
            Step::Touch(ttl) => Action::Touch { n: 0, ttl, when },
            _ => Action::Delete { n: 0, when },
        }
    }
}

pub(super) fn edit_of(kind: Kind, members: &MemberChanges) -> Edit<'_> {
    let mut edit = Edit::new(kind);
    for (name, value) in members {
        match value {
            Some(value) => edit.put.push(Member { name, value }),
            None => edit.remove.push(name),
        }
    }
    edit
}
