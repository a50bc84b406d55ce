//! Splits an export in the JSON format: one object whose member `data` holds the items, and whose other members are
//! skipped. It also splits one or more bare objects of keys and values.

use super::{
    SplitFault,
    rows::RowDetector,
    scan::{Value, ValueScan},
    window::{Cut, Window},
};

/// The maximum length of a member name, in bytes of JSON. It is more than the longest key needs when fully escaped.
const NAME_BYTES_MAX: usize = 64 * 1024;
/// The raw name of the member that lists the items which an export lacks.
const OMITTED: &[u8] = b"\"omitted\"";

/// The splitter's state within an export document, or within objects of keys and values.
#[derive(Default)]
pub(super) struct Document {
    state: State,
    /// Whether the top-level objects hold keys and values directly, without a `data` member.
    is_plain: bool,
    /// Whether the splitter is inside the object that holds the items.
    is_in_data: bool,
    /// Whether the object that holds the items has been seen.
    has_data: bool,
    scan: ValueScan,
    value: Value,
    /// The raw name of the current member.
    name: Vec<u8>,
    /// The raw value of `exported_at`, once it has been seen.
    exported_at: Option<Vec<u8>>,
    /// The raw value of `omitted`, once it has been seen.
    omitted: Option<Vec<u8>>,
    /// The raw name of the first top-level member that does not belong to an export.
    ignored: Option<Vec<u8>>,
    rows: RowDetector,
    /// The number of items found so far.
    items: u64,
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Start,
    /// After `{`, expecting a name or `}`.
    NameOrEnd,
    /// After `,`, expecting a name.
    Name,
    /// Inside a name.
    InName,
    Colon,
    Value,
    /// Inside a value.
    InValue,
    /// After a value, expecting `,` or `}`.
    CommaOrEnd,
    /// After the end of the top-level object.
    Done,
}

impl Document {
    /// Creates the state for splitting objects of keys and values.
    pub(super) fn plain() -> Self {
        Self { is_plain: true, ..Self::default() }
    }

    /// Returns whether the stream consists of objects of keys and values.
    pub(super) fn is_plain(&self) -> bool {
        self.is_plain
    }

    /// Returns the export's `exported_at` as a raw JSON string, if it has been seen.
    pub(super) fn exported_at(&self) -> Option<&[u8]> {
        self.exported_at.as_deref()
    }

    /// Returns the export's `omitted` as raw JSON, if it has been seen.
    pub(super) fn omitted(&self) -> Option<&[u8]> {
        self.omitted.as_deref()
    }

    /// Returns the raw name of the first top-level member that does not belong to an export.
    pub(super) fn ignored(&self) -> Option<&[u8]> {
        self.ignored.as_deref()
    }

    /// Returns the member name of the last item, as a raw JSON string.
    pub(super) fn name(&self) -> &[u8] {
        &self.name
    }

    pub(super) fn next(
        &mut self,
        window: &mut Window,
        item_bytes_max: usize,
    ) -> Result<Option<(u64, Cut)>, SplitFault> {
        loop {
            let cut = match self.state {
                State::InName => self.in_name(window)?,
                State::InValue => self.in_value(window, item_bytes_max)?,
                _ => match window.peek() {
                    Some(byte) => {
                        self.between(byte, window)?;
                        continue;
                    }
                    None => Step::Wait,
                },
            };
            match cut {
                Step::Continue => {}
                Step::Found(cut) => return Ok(Some((self.items, cut))),
                Step::Wait => return self.pause(window),
            }
        }
    }

    /// Handles running out of buffered bytes. Returns an error if the stream is truncated or had no `data`.
    fn pause(&self, window: &Window) -> Result<Option<(u64, Cut)>, SplitFault> {
        match self.state {
            State::Done if !self.has_data => Err(SplitFault::NoData),
            State::Done => Ok(None),
            State::Start if self.is_plain && self.has_data => Ok(None),
            _ if window.is_ended() => Err(SplitFault::Truncated),
            _ => Ok(None),
        }
    }

    /// Handles one byte outside of names and values.
    fn between(&mut self, byte: u8, window: &mut Window) -> Result<(), SplitFault> {
        match (self.state, byte) {
            (State::Start, b'{') => {
                self.state = State::NameOrEnd;
                self.is_in_data = self.is_plain;
                self.has_data |= self.is_plain;
            }
            (State::Start, b'[' | b'"' | b'-' | b'0'..=b'9' | b't' | b'f' | b'n') => return Err(SplitFault::NotObject),
            (State::NameOrEnd | State::Name, b'"') => {
                window.mark();
                self.scan = ValueScan::default();
                self.state = State::InName;
                return Ok(());
            }
            (State::NameOrEnd | State::CommaOrEnd, b'}') => self.close(),
            (State::CommaOrEnd, b',') => self.state = State::Name,
            (State::Colon, b':') => self.state = State::Value,
            (State::Value, _) => return self.begin_value(byte, window),
            _ => return Err(SplitFault::Malformed { line: window.line() }),
        }
        window.advance(1);
        Ok(())
    }

    fn close(&mut self) {
        self.rows.end_object();
        self.state = match (self.is_plain, self.is_in_data) {
            (true, _) => State::Start,
            (false, true) => State::CommaOrEnd,
            (false, false) => State::Done,
        };
        self.is_in_data = false;
    }

    fn begin_value(&mut self, byte: u8, window: &mut Window) -> Result<(), SplitFault> {
        self.value = Value::default();
        self.state = State::InValue;
        if self.is_plain && self.rows.is_repeated(&self.name) {
            return Err(SplitFault::Rows { line: window.line() });
        }
        if self.is_in_data {
            self.items += 1;
            window.mark();
        } else if self.name == b"\"exported_at\"" || self.name == OMITTED {
            window.mark();
        } else if is_data(&self.name) {
            if byte != b'{' || self.has_data {
                return Err(SplitFault::BadData);
            }
            self.has_data = true;
            self.is_in_data = true;
            self.state = State::NameOrEnd;
            window.advance(1);
        } else if self.ignored.is_none() && !is_of_export(&self.name) {
            self.ignored = Some(self.name.clone());
        }
        Ok(())
    }

    fn in_name(&mut self, window: &mut Window) -> Result<Step, SplitFault> {
        let end = self.scan.run(window.rest());
        window.advance(end.unwrap_or(window.rest().len()));
        if window.marked() > NAME_BYTES_MAX {
            return Err(SplitFault::Malformed { line: window.line() });
        }
        if end.is_none() {
            return Ok(Step::Wait);
        }
        let range = window.take();
        self.name.clear();
        self.name.extend_from_slice(window.slice(range));
        self.state = State::Colon;
        Ok(Step::Continue)
    }

    fn in_value(&mut self, window: &mut Window, item_bytes_max: usize) -> Result<Step, SplitFault> {
        let Some(cut) = self.value.run(window, item_bytes_max) else { return Ok(Step::Wait) };
        self.state = State::CommaOrEnd;
        if self.is_in_data {
            return Ok(Step::Found(cut));
        }
        if let Cut::Whole(range) = cut
            && !range.is_empty()
        {
            let member = if self.name == OMITTED { &mut self.omitted } else { &mut self.exported_at };
            *member = Some(window.slice(range).to_vec());
        }
        Ok(Step::Continue)
    }
}

enum Step {
    Continue,
    Wait,
    Found(Cut),
}

/// Returns whether a raw member name is one that an export has beside `data`.
pub(super) fn is_of_export(raw: &[u8]) -> bool {
    let names = ["success", "message", "format", "namespace", "exported_at", "total_items", "coverage", "complete"];
    raw.get(1..raw.len().saturating_sub(1)).is_some_and(|name| names.iter().any(|known| known.as_bytes() == name))
}

/// Returns whether a raw member name is `data`, however it is escaped.
pub(super) fn is_data(raw: &[u8]) -> bool {
    std::str::from_utf8(raw).is_ok_and(|raw| crate::json::unescape(raw).is_ok_and(|name| name == "data"))
}
