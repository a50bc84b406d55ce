//! The compiled pattern of a walk.

use ringhold_model::{pattern::Pattern, wire::Fault};

use crate::table::{Now, Shard};

/// Selects keys by a pattern.
#[derive(Debug)]
pub(crate) struct KeyFilter {
    /// The pattern, unless all keys match.
    pub pattern: Option<Pattern>,
    /// Each matching key begins with one of these texts. There are none if the pattern begins with a wildcard.
    pub prefixes: Vec<String>,
}

impl KeyFilter {
    /// Compiles a pattern. Without one, all keys match.
    pub(crate) fn parse(pattern: Option<&str>) -> Result<Self, Fault> {
        let pattern = pattern.map(Pattern::parse).transpose().map_err(|_| Fault::Malformed)?;
        let pattern = pattern.filter(|pattern| !pattern.matches_all());
        Ok(Self { prefixes: pattern.as_ref().map_or_else(|| vec![String::new()], Pattern::stored_prefixes), pattern })
    }

    /// Returns whether a space's prefix index shows that none of its keys in the shard can match.
    pub(crate) fn is_ruled_out(&self, shard: &mut Shard, space: u16, now: Now) -> bool {
        let has_prefix = self.pattern.is_some() && !self.prefixes.is_empty();
        let Some((index, slots)) = shard.prefix_index(space).filter(|(index, _)| has_prefix && index.is_built()) else {
            return false;
        };
        index.wanted_at_ms = now.mono_ms;
        !self
            .prefixes
            .iter()
            .any(|prefix| index.may_have(prefix) && index.tree.may_have_prefix(slots, prefix.as_bytes()))
    }

    pub(crate) fn matches(&self, key: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.matches(key))
    }
}
