//! The unknown fields of an import's items. The response names them, because a dump of another tool may say in such a
//! field how its values are meant, as with `type`, `db` or `base64`.

use std::{collections::BTreeSet, fmt};

use crate::{
    error::field::shortened,
    json::{self, Member},
    parse::{
        body,
        names::{CHARS_MAX, UNKNOWN_NAMES_MAX},
    },
};

/// The first few distinct names of ignored fields.
#[derive(Debug, Default)]
pub(super) struct IgnoredFields(BTreeSet<String>);

impl IgnoredFields {
    /// Adds the unknown members of an item, unless they are null.
    pub(super) fn add(&mut self, members: &[Member<'_>]) {
        for (name, _) in members.iter().filter(|(_, value)| body::is_given(value.raw)) {
            let name = json::unescape(name).unwrap_or_default();
            let name = shortened(&name, CHARS_MAX);
            if self.0.len() < UNKNOWN_NAMES_MAX && !self.0.contains(name) {
                self.0.insert(name.to_owned());
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for IgnoredFields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", "))
    }
}
