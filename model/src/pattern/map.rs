//! A map of many patterns, indexed by their literal prefixes.

use std::{borrow::Cow, collections::BTreeMap, ops::Bound};

use super::{Pattern, characters};
use crate::key::{is_escaped, key_bytes};

/// A collection of patterns, each with a name and a value. A lookup tests only the patterns whose literal prefix
/// matches the key.
#[derive(Debug)]
pub struct PatternMap<K, V> {
    by_prefix: BTreeMap<Vec<u8>, BTreeMap<K, (Pattern, V)>>,
}

impl<K, V> Default for PatternMap<K, V> {
    fn default() -> Self {
        Self { by_prefix: BTreeMap::new() }
    }
}

impl<K: Ord, V> PatternMap<K, V> {
    /// Adds a pattern under a name, or replaces its value.
    pub fn insert(&mut self, pattern: Pattern, name: K, value: V) {
        self.by_prefix.entry(pattern.prefix.clone().into_bytes()).or_default().insert(name, (pattern, value));
    }

    /// Removes a pattern that was added under this name.
    pub fn remove(&mut self, pattern: &Pattern, name: &K) {
        let prefix = pattern.prefix.as_bytes();
        if self.by_prefix.get_mut(prefix).is_some_and(|named| named.remove(name).is_some() && named.is_empty()) {
            self.by_prefix.remove(prefix);
        }
    }

    /// Returns whether the map has no patterns.
    pub fn is_empty(&self) -> bool {
        self.by_prefix.is_empty()
    }

    /// Returns the names and values of all patterns.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.by_prefix.values().flatten().map(|(name, (_, value))| (name, value))
    }

    /// Returns the names and values of the patterns that match `key`.
    pub fn matching(&self, key: &str) -> Vec<(&K, &V)> {
        let text = if is_escaped(key) { Cow::Owned(characters(&key_bytes(key))) } else { Cow::Borrowed(key) };
        let matching =
            self.candidates(text.as_bytes()).filter(|(_, (pattern, _))| pattern.matches_counting(&text, || ()));
        matching.map(|(name, (_, value))| (name, value)).collect()
    }

    /// Returns the patterns whose literal prefix matches `text`, longest prefix first.
    fn candidates<'m>(&'m self, text: &[u8]) -> impl Iterator<Item = (&'m K, &'m (Pattern, V))> {
        let mut rest = Some(text);
        let next_prefix = move || loop {
            let text = rest?;
            let (prefix, named) =
                self.by_prefix.range::<[u8], _>((Bound::Unbounded, Bound::Included(text))).next_back()?;
            let common = prefix.iter().zip(text).take_while(|(one, other)| one == other).count();
            if common == prefix.len() {
                rest = common.checked_sub(1).map(|shorter| &text[..shorter]);
                return Some(named);
            }
            rest = Some(&text[..common]);
        };
        std::iter::from_fn(next_prefix).flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::key_text;

    fn map_of(texts: impl IntoIterator<Item = String>) -> PatternMap<String, ()> {
        let mut map = PatternMap::default();
        texts.into_iter().for_each(|text| map.insert(Pattern::parse(&text).unwrap(), text, ()));
        map
    }

    #[test]
    fn it_finds_exactly_the_patterns_that_match() {
        let texts = ["*", "*b", "a", "a*", "a?", "aa*", "ab", "ab*", "abc*", "ac*", "b*", "ä*", "ö*", "a\u{fffd}*"];
        let mut map = map_of(texts.map(String::from));
        for key in [&b"a"[..], b"ab", b"abd", b"ad", b"b", b"c", "öb".as_bytes(), b"a\xffb"].map(key_text) {
            let mut found: Vec<&str> = map.matching(&key).into_iter().map(|(name, ())| name.as_str()).collect();
            let mut expected = texts.to_vec();
            expected.retain(|text| Pattern::parse(text).unwrap().matches(&key));
            found.sort_unstable();
            expected.sort_unstable();
            assert_eq!(found, expected, "{key}");
        }
        for text in texts {
            map.remove(&Pattern::parse(text).unwrap(), &text.to_owned());
        }
        assert!(map.is_empty());
    }

    #[test]
    fn patterns_with_another_prefix_are_not_tried() {
        let map = map_of((0..1_000).map(|user| format!("user:{user}:*")));
        assert_eq!(map.candidates(b"user:77:inbox").count(), 1);
    }
}
