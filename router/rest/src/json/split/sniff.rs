//! Tells the forms of an import apart by their first object.

use memchr::memchr;

use super::{
    Format,
    document::{is_data, is_of_export},
    scan::ValueScan,
};

/// How items are laid out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// In the member `data` of an object; also what is nothing of all this, because that says what is wrong.
    Document,
    /// One a line.
    Lines,
    /// In a list, or one after the other.
    Values {
        /// In a list.
        is_list: bool,
    },
    /// As keys and values, without anything else.
    Plain,
}

/// The layout of a stream that begins with `bytes`; `None`: more are needed. At most one item is looked at.
///
/// The first object tells: an export has `data` with items in it, or with nothing foreign beside it. An item has `key` or `value`, and everything else is keys and values, unless it is
/// an answer of the API, such as the error that somebody saved in the place of an export.
pub(super) fn layout(format: Format, bytes: &[u8], is_ended: bool, item_bytes_max: usize) -> Option<Layout> {
    // Never beyond these bytes, so that the answer does not depend on how many came at once.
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
        _ if names.has_data && (names.has_items || names.is_answer) => Some(Layout::Document),
        End::Later if !is_all => None,
        _ if names.is_export() => Some(Layout::Document),
        End::Later if names.is_item => Some(if is_ended { Layout::Document } else { Layout::Lines }),
        End::Later if !is_ended && !names.is_answer => Some(Layout::Plain),
        End::At(end) if names.is_item && memchr(b'\n', &text[..end]).is_some() => {
            Some(Layout::Values { is_list: false })
        }
        End::At(_) if names.is_item || names.is_tail() => Some(Layout::Lines),
        End::At(_) if names.count > 0 && !names.is_answer => Some(Layout::Plain),
        _ => Some(Layout::Document),
    }
}

/// Lines are said to be lines: only a whole object that is certainly something else is taken for that.
fn of_line(line: &[u8]) -> Layout {
    let mut names = Names::default();
    match names.read(line) {
        End::At(_) if names.is_item || names.is_tail() => Layout::Lines,
        End::At(_) | End::Later if names.is_export() && !names.is_item => Layout::Document,
        End::At(_) if names.count > 0 && !names.is_answer => Layout::Plain,
        _ => Layout::Lines,
    }
}

/// What the names of an object's members tell.
#[derive(Default)]
struct Names {
    count: usize,
    /// `key` or `value`.
    is_item: bool,
    has_data: bool,
    /// `data` holds at least one object with a `value`.
    has_items: bool,
    /// There is a member that no export has.
    has_foreign: bool,
    /// What answers of the API have.
    is_answer: bool,
    /// Those of the last line of an export.
    ends: usize,
}

enum End {
    /// So many bytes long.
    At(usize),
    /// It is not all there.
    Later,
    /// It is no object.
    Never,
}

/// Passes the raw name and value of each member of the object that `text` begins with to `visit`. The last value may be incomplete.
fn members(text: &[u8], visit: &mut dyn FnMut(&[u8], &[u8])) -> End {
    let Some(mut rest) = text.strip_prefix(b"{").map(<[u8]>::trim_ascii_start) else { return End::Never };
    loop {
        match rest.first() {
            None => return End::Later,
            Some(b'}') => return End::At(text.len() - rest.len() + 1),
            Some(b'"') => {}
            Some(_) => return End::Never,
        }
        let Some(end) = ValueScan::default().run(rest) else { return End::Later };
        let (name, after) = rest.split_at(end);
        rest = match after.trim_ascii_start() {
            [b':', value @ ..] => value.trim_ascii_start(),
            other => {
                visit(name, &[]);
                return if other.is_empty() { End::Later } else { End::Never };
            }
        };
        let end = ValueScan::default().run(rest);
        visit(name, &rest[..end.unwrap_or(rest.len())]);
        let Some(end) = end else { return End::Later };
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
            b"\"success\"" | b"\"request_id\"" => self.is_answer = true,
            b"\"coverage\"" | b"\"total_items\"" => self.ends += 1,
            _ => {}
        }
    }

    /// Whether `data` stands for the items of an export. Otherwise it is a key like any other.
    fn is_export(&self) -> bool {
        self.has_data && (self.has_items || self.is_answer || !self.has_foreign)
    }

    fn is_tail(&self) -> bool {
        self.ends == 2
    }
}
