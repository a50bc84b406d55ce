//! Validation errors of bodies and parameters, in FastAPI's format.

use crate::json::{compact, unescape, write_string};

/// The maximum number of input bytes that an error echoes. Longer input is truncated and ends in `...`.
const INPUT_BYTES_MAX: usize = 256;

/// One step of the path to an invalid value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A part of the request, such as `body` or `query`, or a field name.
    Name(String),
    /// An index in a list, counted from 0.
    Index(usize),
}

/// One validation error, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldFault {
    /// The error's type, using pydantic's name where one exists.
    pub kind: &'static str,
    /// The path to the invalid value.
    pub loc: Vec<Step>,
    /// The human-readable message.
    pub msg: String,
    /// The invalid input, as JSON text.
    input: String,
}

impl FieldFault {
    /// Creates an error at the path `loc`. Its input is null until `with_raw` or `with_text` sets it.
    pub fn new(kind: &'static str, loc: &[&str], msg: impl Into<String>) -> Self {
        let loc = loc.iter().map(|name| Step::Name((*name).into())).collect();
        Self { kind, loc, msg: msg.into(), input: "null".into() }
    }

    /// Sets the echoed input to `raw`, which must be valid JSON.
    #[cold]
    pub(crate) fn with_raw(mut self, raw: &str) -> Self {
        let short = if raw.len() <= INPUT_BYTES_MAX { compact(raw).ok() } else { None };
        self.input = short.map_or_else(|| preview(raw), |text| String::from_utf8_lossy(&text).into_owned());
        self
    }

    /// Sets the echoed input to the string `text`.
    #[cold]
    pub fn with_text(mut self, text: &str) -> Self {
        self.input = preview(text);
        self
    }

    /// Appends the error as a JSON object with `type`, `loc`, `msg` and `input`.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"type\":\"");
        out.extend_from_slice(self.kind.as_bytes());
        out.extend_from_slice(b"\",\"loc\":[");
        for (n, step) in self.loc.iter().enumerate() {
            if n > 0 {
                out.push(b',');
            }
            match step {
                Step::Name(name) => write_string(out, name),
                Step::Index(index) => out.extend_from_slice(itoa::Buffer::new().format(*index).as_bytes()),
            }
        }
        out.extend_from_slice(b"],\"msg\":");
        write_string(out, &self.msg);
        out.extend_from_slice(b",\"input\":");
        out.extend_from_slice(self.input.as_bytes());
        out.push(b'}');
    }
}

/// A position in a request, which is the prefix of the `loc` of all errors found there.
#[derive(Clone, Copy, Debug)]
pub struct Location<'p> {
    /// The part of the request: `body`, `query`, `path` or `header`.
    pub part: &'static str,
    /// The index of an item in a list.
    pub index: Option<usize>,
    /// The name of a header, a path parameter or a member of an object of items.
    pub name: Option<&'p str>,
}

impl Location<'static> {
    /// The top level of the body.
    pub(crate) const BODY: Self = Self { part: "body", index: None, name: None };

    /// Returns the location of the item at `index` in a body that is a list.
    pub const fn item(index: usize) -> Self {
        Self { part: "body", index: Some(index), name: None }
    }
}

impl Location<'_> {
    /// Creates an error for the field at `path` below this location. An empty path refers to the location itself.
    pub fn fault(&self, kind: &'static str, path: &[&str], msg: impl Into<String>) -> FieldFault {
        let mut fault = FieldFault::new(kind, &[self.part], msg);
        fault.loc.extend(self.index.map(Step::Index));
        fault.loc.extend(self.name.map(|name| Step::Name(name.into())));
        fault.loc.extend(path.iter().map(|name| Step::Name((*name).into())));
        fault
    }
}

/// Capitalises the first letter of `text`, to match the style of pydantic's messages.
pub fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(chars).collect()
}

fn preview(text: &str) -> String {
    let text = unescape_whole(text);
    let mut out = Vec::new();
    let cut = floor(&text, INPUT_BYTES_MAX);
    if cut == text.len() {
        write_string(&mut out, &text);
    } else {
        write_string(&mut out, &format!("{}...", &text[..cut]));
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Returns the first `chars_max` characters of `text`.
pub(crate) fn shortened(text: &str, chars_max: usize) -> &str {
    text.char_indices().nth(chars_max).map_or(text, |(at, _)| &text[..at])
}

/// Decodes `text` if it is a JSON string, and otherwise returns it unchanged.
fn unescape_whole(text: &str) -> std::borrow::Cow<'_, str> {
    if text.len() > 2 && text.starts_with('"') && text.ends_with('"') {
        return unescape(text).unwrap_or(std::borrow::Cow::Borrowed(text));
    }
    std::borrow::Cow::Borrowed(text)
}

/// Returns the last character boundary at or before `at`.
fn floor(text: &str, at: usize) -> usize {
    (0..=at.min(text.len())).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(fault: &FieldFault) -> serde_json::Value {
        let mut out = Vec::new();
        fault.write(&mut out);
        serde_json::from_slice::<serde_json::Value>(&out).unwrap()["input"].clone()
    }

    #[test]
    fn inputs_are_echoed_and_long_or_broken_ones_are_cut() {
        let fault = || FieldFault::new("value_error", &["body"], "m");
        assert_eq!(input(&fault().with_raw("{ \"a\": 1 }")), serde_json::json!({"a": 1}));
        assert_eq!(input(&fault().with_raw(r#""\ud800""#)), serde_json::json!(r#""\ud800""#));
        let long = format!("\"{}\"", "\u{fc}".repeat(500));
        assert_eq!(input(&fault().with_raw(&long)), serde_json::json!(format!("{}...", "\u{fc}".repeat(128))));
        assert!(input(&fault().with_raw(&"[".repeat(100_000))).as_str().unwrap().ends_with("[..."));
        assert_eq!(input(&fault().with_text("a\"b")), serde_json::json!("a\"b"));
    }

    #[test]
    fn paths_lead_through_lists_and_fields() {
        let fault = Location::item(3).fault("missing", &["metadata", "tags"], "Field required");
        let mut out = Vec::new();
        fault.write(&mut out);
        let value: serde_json::Value = serde_json::from_slice(&out).unwrap();
        assert_eq!(value["loc"], serde_json::json!(["body", 3, "metadata", "tags"]));
    }
}
