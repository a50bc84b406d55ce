//! Finds the end of a JSON value that arrives in parts.

use memchr::memchr2;

use super::window::{Cut, Window};

/// Collects a value as it arrives, starting at the window's mark. A value that is too large is discarded.
#[derive(Default)]
pub(super) struct Value {
    scan: ValueScan,
    is_skipping: bool,
}

impl Value {
    /// Consumes the buffered bytes of the value. Returns `None` if its end has not arrived yet.
    pub(super) fn run(&mut self, window: &mut Window, bytes_max: usize) -> Option<Cut> {
        let end = self.scan.run(window.rest());
        window.advance(end.unwrap_or(window.rest().len()));
        if window.marked() > bytes_max {
            self.is_skipping = true;
            window.forget();
        }
        end?;
        let range = window.take();
        Some(if self.is_skipping { Cut::TooLarge } else { Cut::Whole(range) })
    }
}

/// The state of a search for a value's end. It tracks only brackets and strings, and does not validate the value.
#[derive(Clone, Copy, Default)]
pub(super) struct ValueScan {
    depth: usize,
    in_string: bool,
    is_escaped: bool,
}

impl ValueScan {
    /// Scans the next bytes of the value. If the value ends within `bytes`, returns how many of them belong to it.
    pub(super) fn run(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        while let Some(&byte) = bytes.get(at) {
            if self.in_string {
                at += self.string(&bytes[at..])?;
                if self.depth == 0 {
                    return Some(at);
                }
                continue;
            }
            match byte {
                b'"' => self.in_string = true,
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' if self.depth == 0 => return Some(at),
                b'}' | b']' => {
                    self.depth -= 1;
                    if self.depth == 0 {
                        return Some(at + 1);
                    }
                }
                b',' | b':' | b' ' | b'\n' | b'\r' | b'\t' if self.depth == 0 => return Some(at),
                _ => {}
            }
            at += 1;
        }
        None
    }

    /// Returns the offset after the current string's closing quote, or `None` if that quote has not arrived yet.
    fn string(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = usize::from(self.is_escaped);
        self.is_escaped = false;
        while let Some(step) = memchr2(b'"', b'\\', bytes.get(at..)?) {
            at += step + 1;
            if bytes[at - 1] == b'"' {
                self.in_string = false;
                return Some(at);
            }
            self.is_escaped = at == bytes.len();
            at += 1;
        }
        None
    }
}
