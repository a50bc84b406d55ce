//! The compiled pattern of a walk.

use ringhold_model::{pattern::Pattern, wire::Fault};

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

    pub(crate) fn matches(&self, key: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.matches(key))
    }
}
