//! Detects the layout of an import from its first object.

use memchr::memchr;

use super::{
    Format,
    document::{is_data, is_of_export},
    scan::ValueScan,
};

/// The layout of the items in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// The items are in an object's `data` member. Unrecognised input also gets this layout, whose splitter reports the
    /// error.
    Document,
    /// Each line holds one item.
    Lines,
    /// The items are in a list, or are concatenated JSON values.
    Values {
        /// Whether the items are in a list.
        is_list: bool,
    },
    /// The stream holds objects of bare keys and values.
    Plain,
}

/// Detects the layout of a stream that starts with `bytes`, examining at most one item's length. Returns `None` if more
/// bytes are needed.
///
/// The first object decides. An object with a `data` member is an export if `data` holds items, if the object also has
/// `success` or `request_id`, or if it has only members that exports have. Otherwise the object is an item if it has
/// `key` or `value`. Any other object holds keys and values, unless it is an API response, such as an error that was
/// saved in place of an export.
pub(super) fn layout(format: Format, bytes: &[u8], is_ended: bool, item_bytes_max: usize) -> Option<Layout> {
    // Examine a fixed number of bytes, so that the result does not depend on how the stream was split into chunks.
    let seen = &bytes[..bytes.len().min(item_bytes_max + 1)];
    let (text, is_ended) = (seen.trim_ascii_start(), is_ended && seen.len() == bytes.len());
    let is_all = is_ended || seen.len() > item_bytes_max;
    match (text.first(), format) {
        (None, _) if !is_all => None,
        (Some(b'['), Format::Auto | Format::Ndjson) => Some(Layout::Values { is_list: true }),
        (Some(b'{'), Format::Auto) => of_object(text, is_all, is_ended),
        (Some(b'{'), Format::Ndjson) => match memchr(b'\n', text) {
            None if !is_all => None,
            end => Some(of_line(&text[..end.unwrap_or(text.len())])),
        },
        (_, Format::Ndjson) => Some(Layout::Lines),
        _ => Some(Layout::Document),
    }
}

fn of_object(text: &[u8], is_all: bool, is_ended: bool) -> Option<Layout> {
    let mut names = Names::default();
    let end = names.read(text);
    match end {
        _ if names.has_data && (names.has_items || names.is_api_response) => Some(Layout::Document),
        End::Incomplete if !is_all => None,
        _ if names.is_export() => Some(Layout::Document),
        End::Incomplete if names.is_item => Some(if is_ended { Layout::Document } else { Layout::Lines }),
        End::Incomplete if !is_ended && !names.is_api_response => Some(Layout::Plain),
        End::At(end) if names.is_item && memchr(b'\n', &text[..end]).is_some() => {
            Some(Layout::Values { is_list: false })
        }
        End::At(_) if names.is_item || names.is_tail() => Some(Layout::Lines),
        End::At(_) if names.count > 0 && !names.is_api_response => Some(Layout::Plain),
        _ => Some(Layout::Document),
    }
}

/// Detects the layout of a stream that was declared as NDJSON. The stream is treated as NDJSON unless the first line is
/// clearly something else.
fn of_line(line: &[u8]) -> Layout {
    let mut names = Names::default();
    match names.read(line) {
        End::At(_) if names.is_item || names.is_tail() => Layout::Lines,
        End::At(_) | End::Incomplete if names.is_export() && !names.is_item => Layout::Document,
        End::At(_) if names.count > 0 && !names.is_api_response => Layout::Plain,
        _ => Layout::Lines,
    }
}

/// The evidence about the layout that the first object's member names provide.
#[derive(Default)]
struct Names {
    count: usize,
    /// Whether the object has `key` or `value`.
    is_item: bool,
    has_data: bool,
    /// Whether `data` holds at least one object with a `value`.
    has_items: bool,
    /// Whether the object has a member that exports do not have.
    has_foreign: bool,
    /// Whether the object has `success` or `request_id`, as API responses do.
    is_api_response: bool,
    /// How many of `coverage` and `total_items` the object has. An export's closing line has both.
    ends: usize,
}

enum End {
    /// The object is complete, and has this many bytes.
    At(usize),
    /// The object has not fully arrived yet.
    Incomplete,
    /// The text is not a valid object.
    Invalid,
}

/// Calls `visit` with the raw name and value of each member of the object at the start of `text`. The last value may be
/// incomplete.
fn members(text: &[u8], visit: &mut dyn FnMut(&[u8], &[u8])) -> End {
    let Some(mut rest) = text.strip_prefix(b"{").map(<[u8]>::trim_ascii_start) else { return End::Invalid };
    loop {
        match rest.first() {
            None => return End::Incomplete,
            Some(b'}') => return End::At(text.len() - rest.len() + 1),
            Some(b'"') => {}
            Some(_) => return End::Invalid,
        }
        let Some(end) = ValueScan::default().run(rest) else { return End::Incomplete };
        let (name, after) = rest.split_at(end);
        rest = match after.trim_ascii_start() {
            [b':', value @ ..] => value.trim_ascii_start(),
            other => {
                visit(name, &[]);
                return if other.is_empty() { End::Incomplete } else { End::Invalid };
            }
        };
        let end = ValueScan::default().run(rest);
        visit(name, &rest[..end.unwrap_or(rest.len())]);
        let Some(end) = end else { return End::Incomplete };
        rest = rest[end..].trim_ascii_start();
        rest = rest.strip_prefix(b",").map_or(rest, <[u8]>::trim_ascii_start);
    }
}

impl Names {
    fn read(&mut self, text: &[u8]) -> End {
        members(text, &mut |name, value| self.add(name, value))
    }

    fn add(&mut self, name: &[u8], value: &[u8]) {
        self.count += 1;
        if is_data(name) {
            self.has_data = true;
            members(value, &mut |_, item| {
                members(item, &mut |field, _| self.has_items |= field == b"\"value\"");
            });
        } else {
            self.has_foreign |= !is_of_export(name);
        }
        match name {
            b"\"key\"" | b"\"value\"" => self.is_item = true,
            b"\"success\"" | b"\"request_id\"" => self.is_api_response = true,
            b"\"coverage\"" | b"\"total_items\"" => self.ends += 1,
            _ => {}
        }
    }

    /// Returns whether `data` holds the items of an export. Otherwise it is an ordinary key.
    fn is_export(&self) -> bool {
        self.has_data && (self.has_items || self.is_api_response || !self.has_foreign)
    }

    fn is_tail(&self) -> bool {
        self.ends == 2
    }
}
