//! Parses an item's metadata and the tags in it.

use std::borrow::Cow;

use ringhold_model::key::{METADATA_BYTES_MAX, TAGS_MAX, TAGS_TOTAL_BYTES_MAX};

use super::{key, scalar};
use crate::{
    error::{FieldFault, Location, Step, capital},
    json::{self, Fields, JsonKind, kind},
};

/// The metadata of an item whose request has none.
const EMPTY: &[u8] = b"{}";

/// An item's metadata as a compact JSON object (`None` for null), and the tags in it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Metadata<'a> {
    pub(crate) text: Option<Cow<'a, [u8]>>,
    pub(crate) tags: Vec<Cow<'a, str>>,
}

impl Default for Metadata<'_> {
    fn default() -> Self {
        Self { text: Some(Cow::Borrowed(EMPTY)), tags: Vec::new() }
    }
}

/// Parses the field `metadata`, and appends any validation errors to `faults`.
pub(crate) fn metadata<'a>(
    value: json::Value<'a>,
    location: &Location<'_>,
    faults: &mut Vec<FieldFault>,
) -> Metadata<'a> {
    const PATH: &[&str] = &["metadata"];
    let raw = value.raw;
    match kind(raw) {
        JsonKind::Null => return Metadata { text: None, tags: Vec::new() },
        JsonKind::Object => {}
        _ => {
            faults.push(location.fault("dict_type", PATH, "Input should be a valid dictionary").with_raw(raw));
            return Metadata::default();
        }
    }
    let text = match value.compact() {
        Ok(text) => text,
        Err(fault) => {
            faults.push(location.fault("value_error", PATH, capital(&fault.to_string())).with_raw(raw));
            return Metadata::default();
        }
    };
    if text.len() > METADATA_BYTES_MAX {
        let msg = format!("The metadata is {} bytes long; at most {METADATA_BYTES_MAX} are allowed", text.len());
        faults.push(location.fault("too_long", PATH, msg).with_raw(raw));
    }
    let tags = tags_in(raw, location, faults);
    Metadata { text: Some(text), tags }
}

fn tags_in<'a>(raw: &'a str, location: &Location<'_>, faults: &mut Vec<FieldFault>) -> Vec<Cow<'a, str>> {
    // `raw` is already known to be a valid object, so this pattern fails only if there is no `tags` field.
    let Ok(Fields { values: [Some(tags)], repeated: [is_repeated], .. }) = json::object(raw, &["tags"], 0) else {
        return Vec::new();
    };
    if is_repeated {
        faults.push(scalar::repeated(tags.raw, location, &["metadata", "tags"]));
    }
    tag_list(tags.raw, location, &["metadata", "tags"], faults)
}

/// Parses a list of tags without its duplicates, and appends any validation errors to `faults`.
pub(super) fn tag_list<'a>(
    raw: &'a str,
    location: &Location<'_>,
    path: &[&str],
    faults: &mut Vec<FieldFault>,
) -> Vec<Cow<'a, str>> {
    let Ok((items, total)) = json::list(raw, TAGS_MAX) else {
        faults.push(location.fault("list_type", path, "Input should be a valid list").with_raw(raw));
        return Vec::new();
    };
    if total > TAGS_MAX {
        let msg = format!("List should have at most {TAGS_MAX} items after validation, not {total}");
        faults.push(location.fault("too_long", path, msg).with_raw(raw));
    }
    let mut tags: Vec<Cow<'a, str>> = Vec::with_capacity(items.len());
    for (index, item) in items.iter().enumerate() {
        let tag = scalar::string(item.raw, location, path).and_then(|tag| key::tag(&tag, location, path).map(|()| tag));
        match tag {
            Ok(tag) if tags.contains(&tag) => {}
            Ok(tag) => tags.push(tag),
            Err(mut fault) => {
                fault.loc.push(Step::Index(index));
                faults.push(fault);
            }
        }
    }
    let bytes: usize = tags.iter().map(|tag| tag.len()).sum();
    if total <= TAGS_MAX && bytes > TAGS_TOTAL_BYTES_MAX {
        let msg = format!("The tags are {bytes} bytes long together; at most {TAGS_TOTAL_BYTES_MAX} are allowed");
        faults.push(location.fault("too_long", path, msg).with_raw(raw));
    }
    tags
}
