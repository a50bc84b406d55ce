//! Heads of requests that can mean only one thing.
//!
//! The first line names a call about items by a target without any character that somebody could read in another way. Then come fields
//! as everybody writes them: `name: value`, visible text, each line with its proper end. None of them but one length and one host says
//! where the request ends or whom it is for. Whatever else a head may hold, or hold twice, is not for here, so that nobody before or behind
//! this router sees another request than it does.
//!
//! A client's requests mostly have the same fields, but for the length of the body. They are read once, and then only compared.

use std::ops::Range;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use ringhold_model::text::utf8;
use ringhold_router_core::cache::Permission;

use crate::{
    api::{ItemCall, frequent_call},
    http::is_valid_host,
};

/// Longest head that is looked at, in bytes. Parts of longer ones are not waited for.
const BYTES_MAX: usize = 8 * 1024;
/// Most fields.
const FIELDS_MAX: usize = 32;
/// How plain requests begin.
const STARTS: [&[u8]; 2] = [b"GET /api/cache/get/", b"POST /api/cache/"];
/// Most digits of a length.
const DIGITS_MAX: usize = 10;

/// The result of parsing the start of a connection's inbox.
#[derive(Debug)]
pub(super) enum Found {
    /// The head of a plain request.
    Plain(Plain),
    /// A part of a head that may become one, or nothing.
    Part,
    /// Anything else.
    Other,
}

/// The head of a plain request, but for its fields.
#[derive(Debug)]
pub(super) struct Plain {
    pub(super) call: (ItemCall, Permission),
    pub(super) method: Method,
    /// Where the target ends; and its path, which begins after the method.
    path_end: usize,
    target_end: usize,
    pub(super) head_bytes: usize,
    pub(super) body_bytes: usize,
}

impl Plain {
    /// Path and query, in the head that they came with.
    pub(super) fn target<'h>(&self, head: &'h [u8]) -> (&'h str, Option<&'h str>) {
        let text = |part| utf8(part).unwrap_or_default();
        let path = text(&head[self.method.as_str().len() + 1..self.path_end]);
        (path, (self.path_end < self.target_end).then(|| text(&head[self.path_end + 1..self.target_end])))
    }
}

/// The fields of the last head.
#[derive(Default)]
pub(super) struct Heads {
    /// As they came, with the empty line after them.
    text: Bytes,
    /// Where the digits of the body's length are in it.
    digits: Option<Range<usize>>,
    fields: HeaderMap,
    body_bytes: usize,
    /// Whether they are others than before.
    pub(super) are_new: bool,
}

impl Heads {
    /// The fields of the head that was found last.
    pub(super) const fn fields(&self) -> &HeaderMap {
        &self.fields
    }

    /// Looks at what has come.
    pub(super) fn find(&mut self, inbox: &[u8]) -> Found {
        let part = if inbox.len() < BYTES_MAX { Found::Part } else { Found::Other };
        let Some(line_end) = memchr::memchr2(b'\r', b'\n', inbox) else {
            let may_become_one = |start: &&[u8]| start.starts_with(inbox) || inbox.starts_with(start);
            return if STARTS.iter().any(may_become_one) { part } else { Found::Other };
        };
        let Some(plain) = first_line(&inbox[..line_end]) else { return Found::Other };
        match inbox[line_end..] {
            [b'\r', b'\n', ..] => {}
            [b'\r'] => return part,
            _ => return Found::Other,
        }
        let fields = &inbox[line_end + 2..];
        let fields_bytes = match self.recognise(fields) {
            Some(bytes) => bytes,
            None => match self.read(fields) {
                Some(true) => self.text.len(),
                Some(false) => return part,
                None => return Found::Other,
            },
        };
        let (head_bytes, body_bytes) = (line_end + 2 + fields_bytes, self.body_bytes);
        // A body that nobody asks for.
        if body_bytes > 0 && plain.method == Method::GET {
            return Found::Other;
        }
        Found::Plain(Plain { head_bytes, body_bytes, ..plain })
    }

    /// How many bytes the fields have, if they are the known ones; their length of the body is taken, whatever it is.
    fn recognise(&mut self, text: &[u8]) -> Option<usize> {
        if self.text.is_empty() {
            return None;
        }
        let Some(known) = &self.digits else { return text.starts_with(&self.text).then_some(self.text.len()) };
        let rest = text.strip_prefix(&self.text[..known.start])?;
        let (digits, rest) =
            rest.split_at(rest.iter().take(DIGITS_MAX).take_while(|byte| byte.is_ascii_digit()).count());
        rest.starts_with(&self.text[known.end..]).then_some(())?;
        self.body_bytes = length_of(digits)?;
        let field = self.fields.get_mut(header::CONTENT_LENGTH)?;
        if field != digits {
            *field = HeaderValue::from_bytes(digits).ok()?;
        }
        Some(self.text.len() - known.len() + digits.len())
    }

    /// Takes new fields. False: there are more to come. `None`: they are not plain.
    fn read(&mut self, text: &[u8]) -> Option<bool> {
        self.text.clear();
        let mut lines = [httparse::EMPTY_HEADER; FIELDS_MAX];
        let (length, lines) = match httparse::parse_headers(text, &mut lines).ok()? {
            httparse::Status::Complete(found) => found,
            httparse::Status::Partial => return Some(false),
        };
        let (kept, mut rest) = (Bytes::copy_from_slice(&text[..length]), text);
        self.fields.clear();
        (self.digits, self.body_bytes) = (None, 0);
        for line in lines {
            // As everybody writes it, to the byte.
            rest = rest.strip_prefix(line.name.as_bytes())?.strip_prefix(b": ")?;
            let at = text.len() - rest.len();
            rest = rest.strip_prefix(line.value)?.strip_prefix(b"\r\n")?;
            let name = HeaderName::from_bytes(line.name.as_bytes()).ok()?;
            self.judge(&name, line.value)?;
            if name == header::CONTENT_LENGTH {
                (self.digits, self.body_bytes) = (Some(at..at + line.value.len()), length_of(line.value)?);
            }
            let value = HeaderValue::from_maybe_shared(kept.slice(at..at + line.value.len())).ok()?;
            self.fields.append(name, value);
        }
        let is_whole = rest.starts_with(b"\r\n") && text.len() - rest.len() + 2 == length;
        if !is_whole || !self.fields.contains_key(header::HOST) {
            return None;
        }
        (self.text, self.are_new) = (kept, true);
        Some(true)
    }

    /// `None`: the field, or another one of this name, may mean something that is not for here.
    fn judge(&self, name: &HeaderName, value: &[u8]) -> Option<()> {
        let is_fit = match *name {
            header::CONTENT_LENGTH => !self.fields.contains_key(name),
            header::HOST => !self.fields.contains_key(name) && is_valid_host(value),
            header::CONNECTION => value.eq_ignore_ascii_case(b"keep-alive"),
            header::TRANSFER_ENCODING | header::EXPECT | header::UPGRADE | header::TE | header::TRAILER => false,
            // Pages are told what their browsers may do with the answer.
            header::ORIGIN => false,
            _ => true,
        };
        (is_fit && value.iter().all(|byte| matches!(byte, b' '..=b'~'))).then_some(())
    }
}

/// The length of a body, if it is nothing but digits.
fn length_of(digits: &[u8]) -> Option<usize> {
    let is_number = (1..=DIGITS_MAX).contains(&digits.len()) && digits.iter().all(u8::is_ascii_digit);
    is_number.then(|| digits.iter().fold(0, |length, digit| length * 10 + u64::from(digit - b'0')))?.try_into().ok()
}

/// Reads a line without its end, if it names a call about items.
fn first_line(line: &[u8]) -> Option<Plain> {
    let target = line.strip_suffix(b" HTTP/1.1")?;
    let (method, start) = match target {
        [b'G', b'E', b'T', b' ', ..] => (Method::GET, 4),
        [b'P', b'O', b'S', b'T', b' ', ..] => (Method::POST, 5),
        _ => return None,
    };
    let target_end = target.len();
    let path_end = memchr::memchr(b'?', target).unwrap_or(target_end);
    let is_plain = |byte: &u8| PLAIN[usize::from(*byte)];
    if !target[start..path_end].iter().all(is_plain) || !target[path_end..].iter().skip(1).all(is_plain) {
        return None;
    }
    let call = frequent_call(&method, utf8(&target[start..path_end])?)?;
    Some(Plain { call, method, path_end, target_end, head_bytes: 0, body_bytes: 0 })
}

/// Characters that stand for themselves in a path and a query (RFC 3986, section 3.3), and percent signs.
static PLAIN: [bool; 256] = {
    let mut plain = [false; 256];
    let mut at = 0;
    while at < 128 {
        plain[at] = (at as u8).is_ascii_alphanumeric();
        at += 1;
    }
    let others = b"-._~!$&'()*+,;=:@/%";
    at = 0;
    while at < others.len() {
        plain[others[at] as usize] = true;
        at += 1;
    }
    plain
};
