//! The metadata of a stored item: a JSON object that may list the item's tags.

use std::{borrow::Cow, collections::BTreeMap};

use serde_json::value::RawValue;

use crate::{
    json_text::unescape,
    key::{TAG_BYTES_MAX, TAGS_MAX},
};

/// Returns the tags in metadata that was validated when it was stored. Invalid and duplicate tags are skipped.
pub fn known_tags(metadata: Option<&[u8]>) -> Vec<Cow<'_, str>> {
    let mut tags = Vec::new();
    let entries = metadata.and_then(tag_entries).unwrap_or_default();
    let strings = entries.into_iter().take(TAGS_MAX).map(RawValue::get).filter(|raw| raw.starts_with('"'));
    for tag in strings.filter_map(unescape) {
        if (1..=TAG_BYTES_MAX).contains(&tag.len()) && !tags.contains(&tag) {
            tags.push(tag);
        }
    }
    tags
}

/// Returns the elements of the array in the field `tags`, if there is one.
fn tag_entries(metadata: &[u8]) -> Option<Vec<&RawValue>> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(metadata).ok()?;
    serde_json::from_str(fields.get("tags")?.get()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_tags_are_read_and_each_once() {
        let metadata = br#"{"x":{"tags":["inner"]},"tags":["a",1,"","b\n","a","\ud800"]}"#;
        assert_eq!(known_tags(Some(metadata)), ["a", "b\n"]);
        for other in ["{}", "null", r#"{"tags":"a"}"#, r#"[["a"]]"#, "{"] {
            assert!(known_tags(Some(other.as_bytes())).is_empty(), "{other}");
        }
    }
}
