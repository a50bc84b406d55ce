//! Cuts a stream into raw items with flat memory: lines of an export in ndjson, the members of `data` in the JSON form, wherever
//! `data` stands among the other members, the items of a list, or the members of an object of keys and values.
//!
//! ```text
//! feed(bytes) -> [ window: at most one item and one chunk ] -> next() -> Piece, Piece, ... None: feed more, or end()
//! ```
//!
//! Structure is checked only as far as it must be to find the items; each item's own syntax is for whoever reads it. An
//! item that is too large is skipped and reported; it does not stop the others.

mod document;
mod lines;
mod rows;
mod scan;
mod sniff;
mod values;
mod window;

use thiserror::Error;

pub use sniff::Layout;

use document::Document;
use lines::Lines;
use values::Values;
use window::{Cut, Window};

/// How the stream is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Whichever it turns out to be.
    Auto,
    /// `{..., "data": {"key": item, ...}, ...}`.
    Json,
    /// One item a line, unless the first line is no item.
    Ndjson,
}

/// Why a stream cannot be cut (further).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SplitFault {
    /// The stream is not JSON.
    #[error("malformed JSON in line {line}")]
    Malformed {
        /// Where, from 1.
        line: usize,
    },
    /// The stream ended before its JSON did: items are missing.
    #[error("the stream ended before its JSON did")]
    Truncated,
    /// The stream is JSON, but no object.
    #[error("an object is needed")]
    NotObject,
    /// The object has no member `data`.
    #[error("the object has no member `data`")]
    NoData,
    /// The member `data` is no object or came twice.
    #[error("the member `data` must be one object")]
    BadData,
    /// Objects that follow each other have a name in common, so they are rows of a table and not keys with values.
    #[error("the object in line {line} repeats a name of the one before it")]
    Rows {
        /// The line of the repeated name, from 1.
        line: usize,
    },
}

/// What was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// The raw text of an item.
    Item {
        /// Its place in the stream, from 1: the line, or the place in `data`.
        at: u64,
        /// The raw JSON string that names it in `data`; `None` for lines.
        name: Option<&'a [u8]>,
        /// What should be a JSON object.
        text: &'a [u8],
    },
    /// A value by its key, without anything else.
    Plain {
        /// Its place in the stream, from 1.
        at: u64,
        /// The raw JSON string that is its key.
        name: &'a [u8],
        /// The raw value.
        text: &'a [u8],
    },
    /// An item that is larger than allowed; it was skipped.
    TooLarge {
        /// Its place in the stream, from 1.
        at: u64,
    },
}

/// Cuts one stream.
pub struct Splitter {
    window: Window,
    mode: Mode,
    item_bytes_max: usize,
    /// The limit for items proper, as opposed to plain values and to the look at the stream's beginning.
    large_bytes_max: usize,
}

enum Mode {
    Undecided {
        format: Format,
        /// Bytes that did not tell the layout.
        looked_at: usize,
    },
    Document(Document),
    Lines(Lines),
    Values(Values),
}

impl Splitter {
    /// A splitter for a stream whose items have at most `item_bytes_max` bytes.
    pub fn new(format: Format, item_bytes_max: usize) -> Self {
        let mode = Mode::Undecided { format, looked_at: 0 };
        Self { window: Window::default(), mode, item_bytes_max, large_bytes_max: item_bytes_max }
    }

    /// Lets items, but not the values of an object of keys and values, have up to `bytes_max` bytes.
    #[must_use]
    pub fn with_large_items(self, bytes_max: usize) -> Self {
        Self { large_bytes_max: bytes_max, ..self }
    }

    /// The bytes that are buffered of the item whose end has not arrived yet.
    pub fn unfinished_bytes(&self) -> usize {
        self.window.marked()
    }

    /// Frees the memory of the pieces that were returned, if they were large.
    pub fn release(&mut self) {
        self.window.shrink(self.item_bytes_max);
    }

    /// The raw name of the first member beside `data` that no export has.
    pub fn ignored(&self) -> Option<&[u8]> {
        match &self.mode {
            Mode::Document(document) => document.ignored(),
            _ => None,
        }
    }

    /// Takes the next bytes of the stream. Call `next` until it returns `None` before feeding more.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.window.feed(bytes);
    }

    /// Says that the stream is over. Then `next` returns what is left, or what is wrong.
    pub fn end(&mut self) {
        self.window.end();
    }

    /// The raw time at which the items were exported, as a JSON string, where it came before them.
    pub fn exported_at(&self) -> Option<&[u8]> {
        match &self.mode {
            Mode::Document(document) => document.exported_at(),
            _ => None,
        }
    }

    /// How the items are laid out; `None`: it is not known yet.
    pub fn layout(&self) -> Option<Layout> {
        match &self.mode {
            Mode::Undecided { .. } => None,
            Mode::Lines(_) => Some(Layout::Lines),
            Mode::Values(values) => Some(Layout::Values { is_list: values.is_list() }),
            Mode::Document(document) if document.is_plain() => Some(Layout::Plain),
            Mode::Document(_) => Some(Layout::Document),
        }
    }

    /// The next piece; `None`: feed more, or, after `end`, that was all.
    #[expect(clippy::should_implement_trait, reason = "a piece borrows from the splitter, which no iterator can give")]
    pub fn next(&mut self) -> Result<Option<Piece<'_>>, SplitFault> {
        if let Mode::Undecided { format, looked_at } = self.mode {
            let (rest, is_ended) = (self.window.rest(), self.window.is_ended());
            // Twice as much each time, so that a long first item is not looked through again with each of its parts.
            if !is_ended && rest.len() < (2 * looked_at).min(self.item_bytes_max + 1) {
                return Ok(None);
            }
            self.mode = match sniff::layout(format, rest, is_ended, self.item_bytes_max) {
                None => Mode::Undecided { format, looked_at: rest.len() },
                Some(Layout::Lines) => Mode::Lines(Lines::default()),
                Some(Layout::Document) => Mode::Document(Document::default()),
                Some(Layout::Plain) => Mode::Document(Document::plain()),
                Some(Layout::Values { is_list }) => Mode::Values(Values::new(is_list)),
            };
        }
        let cut = match &mut self.mode {
            Mode::Lines(lines) => lines.next(&mut self.window, self.large_bytes_max),
            Mode::Document(document) if document.is_plain() => document.next(&mut self.window, self.item_bytes_max)?,
            Mode::Document(document) => document.next(&mut self.window, self.large_bytes_max)?,
            Mode::Values(values) => values.next(&mut self.window, self.large_bytes_max)?,
            Mode::Undecided { .. } => None,
        };
        Ok(cut.map(|(at, cut)| match (cut, &self.mode) {
            (Cut::TooLarge, _) => Piece::TooLarge { at },
            (Cut::Whole(range), Mode::Document(document)) => {
                let (name, text) = (document.name(), self.window.slice(range));
                if document.is_plain() {
                    Piece::Plain { at, name, text }
                } else {
                    Piece::Item { at, name: Some(name), text }
                }
            }
            (Cut::Whole(range), _) => Piece::Item { at, name: None, text: self.window.slice(range) },
        }))
    }
}

#[cfg(test)]
mod tests;
