//! Splits a JSON list of items, or items that are concatenated with any whitespace.

use super::{
    SplitFault,
    scan::Value,
    window::{Cut, Window},
};

/// The splitter's state within a list or sequence of items.
pub(super) struct Values {
    is_list: bool,
    state: State,
    value: Value,
    /// The number of items found so far.
    items: u64,
}

#[derive(Clone, Copy)]
enum State {
    /// Before the list's `[`.
    Start,
    /// After `[`, or between concatenated items, expecting an item or the end.
    ItemOrEnd,
    /// After `,`, expecting an item.
    Item,
    /// Inside an item.
    InItem,
    /// After an item of a list, expecting `,` or `]`.
    CommaOrEnd,
    /// After the list's `]`.
    Done,
}

impl Values {
    /// Creates the state for a list, or for concatenated items if `is_list` is false.
    pub(super) fn new(is_list: bool) -> Self {
        let state = if is_list { State::Start } else { State::ItemOrEnd };
        Self { is_list, state, value: Value::default(), items: 0 }
    }

    pub(super) fn is_list(&self) -> bool {
        self.is_list
    }

    pub(super) fn next(
        &mut self,
        window: &mut Window,
        item_bytes_max: usize,
    ) -> Result<Option<(u64, Cut)>, SplitFault> {
        loop {
            if let State::InItem = self.state {
                let Some(cut) = self.value.run(window, item_bytes_max) else { return self.pause(window) };
                self.state = if self.is_list { State::CommaOrEnd } else { State::ItemOrEnd };
                return Ok(Some((self.items, cut)));
            }
            let Some(byte) = window.peek() else { return self.pause(window) };
            self.state = match (self.state, byte) {
                (State::Start, b'[') => State::ItemOrEnd,
                (State::ItemOrEnd | State::CommaOrEnd, b']') if self.is_list => State::Done,
                (State::CommaOrEnd, b',') => State::Item,
                (State::ItemOrEnd | State::Item, byte) if !b",:]}".contains(&byte) => {
                    self.items += 1;
                    self.value = Value::default();
                    window.mark();
                    State::InItem
                }
                _ => return Err(SplitFault::Malformed { line: window.line() }),
            };
            if !matches!(self.state, State::InItem) {
                window.advance(1);
            }
        }
    }

    /// Handles running out of buffered bytes. Returns an error if the stream is truncated.
    fn pause(&self, window: &Window) -> Result<Option<(u64, Cut)>, SplitFault> {
        let is_at_end = matches!(self.state, State::Done) || (!self.is_list && matches!(self.state, State::ItemOrEnd));
        if is_at_end || !window.is_ended() { Ok(None) } else { Err(SplitFault::Truncated) }
    }
}
