//! Parses request heads (the request line and headers) that are unambiguous.
//!
//! The request line must name one of the busiest item endpoints, using only characters that all parsers treat alike.
//! Each header must be exactly `name: value` in printable ASCII, ending in CRLF. There must be one `Host`, at most one
//! `Content-Length`, and no other header that affects framing. Everything else is left to hyper. This prevents request
//! smuggling, in which a proxy and the router disagree about where a request ends.
//!
//! A client's requests usually have the same headers, apart from `Content-Length`. The headers are therefore parsed
//! once, and then only compared.

use std::ops::Range;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use ringhold_model::text::utf8;
use ringhold_rest_core::{context::host::is_valid_host, definition::ItemEndpoint};
use ringhold_router_core::cache::Permission;

use crate::routing::table::hot_endpoint;

/// The number of buffered bytes after which an incomplete head is left to hyper.
const BYTES_MAX: usize = 8 * 1024;
/// The maximum number of headers on the fast path.
const FIELDS_MAX: usize = 32;
/// The prefixes with which every fast-path request starts.
const STARTS: [&[u8]; 2] = [b"GET /api/cache/get/", b"POST /api/cache/"];
/// The maximum number of digits in `Content-Length`.
const DIGITS_MAX: usize = 10;

/// The result of parsing the start of a connection's read buffer.
#[derive(Debug)]
pub(super) enum Parsed {
    /// A complete head that the fast path can serve.
    Plain(PlainHead),
    /// An empty buffer, or an incomplete head that may still qualify for the fast path.
    Incomplete,
    /// A request that hyper must parse.
    Other,
}

/// The request line and sizes of a fast-path request. Its headers are in [`HeadParser`].
#[derive(Debug)]
pub(super) struct PlainHead {
    pub(super) endpoint: (ItemEndpoint, Permission),
    pub(super) method: Method,
    /// The offsets in the head at which the path ends, and at which the whole target, including the query, ends.
    path_end: usize,
    target_end: usize,
    pub(super) head_bytes: usize,
    pub(super) body_bytes: usize,
}

impl PlainHead {
    /// Returns the path and the query string, as slices of `head`.
    pub(super) fn target<'h>(&self, head: &'h [u8]) -> (&'h str, Option<&'h str>) {
        let text = |part| utf8(part).unwrap_or_default();
        let path = text(&head[self.method.as_str().len() + 1..self.path_end]);
        (path, (self.path_end < self.target_end).then(|| text(&head[self.path_end + 1..self.target_end])))
    }
}

/// The head parser of one connection, which caches the headers of the last request.
#[derive(Default)]
pub(super) struct HeadParser {
    /// The raw header lines, including the empty line that ends them.
    text: Bytes,
    /// The position of the `Content-Length` digits in `text`.
    digits: Option<Range<usize>>,
    fields: HeaderMap,
    body_bytes: usize,
    /// Whether the headers have changed, apart from `Content-Length`, since this flag was last reset.
    pub(super) are_new: bool,
}

impl HeadParser {
    /// Returns the headers of the last parsed request.
    pub(super) const fn fields(&self) -> &HeaderMap {
        &self.fields
    }

    /// Parses the request head at the start of `inbox`.
    pub(super) fn find(&mut self, inbox: &[u8]) -> Parsed {
        let part = if inbox.len() < BYTES_MAX { Parsed::Incomplete } else { Parsed::Other };
        let Some(line_end) = memchr::memchr2(b'\r', b'\n', inbox) else {
            let may_become_one = |start: &&[u8]| start.starts_with(inbox) || inbox.starts_with(start);
            return if STARTS.iter().any(may_become_one) { part } else { Parsed::Other };
        };
        let Some(plain) = first_line(&inbox[..line_end]) else { return Parsed::Other };
        match inbox[line_end..] {
            [b'\r', b'\n', ..] => {}
            [b'\r'] => return part,
            _ => return Parsed::Other,
        }
        let fields = &inbox[line_end + 2..];
        let fields_bytes = match self.recognise(fields) {
            Some(bytes) => bytes,
            None => match self.read(fields) {
                Some(true) => self.text.len(),
                Some(false) => return part,
                None => return Parsed::Other,
            },
        };
        let (head_bytes, body_bytes) = (line_end + 2 + fields_bytes, self.body_bytes);
        // The GET handler never reads a body, so a GET request with a body is left to hyper.
        if body_bytes > 0 && plain.method == Method::GET {
            return Parsed::Other;
        }
        Parsed::Plain(PlainHead { head_bytes, body_bytes, ..plain })
    }

    /// Returns the length of the headers in `text` if they equal the cached ones, apart from the value of
    /// `Content-Length`. In that case it also updates the cached `Content-Length`.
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

    /// Parses and caches new headers. Returns `Some(false)` if they are incomplete, and `None` if they need hyper.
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
            // httparse is lenient, so check that the line is exactly `name: value` and CRLF.
            rest = rest.strip_prefix(line.name.as_bytes())?.strip_prefix(b": ")?;
            let at = text.len() - rest.len();
            rest = rest.strip_prefix(line.value)?.strip_prefix(b"\r\n")?;
            let name = HeaderName::from_bytes(line.name.as_bytes()).ok()?;
            self.check_header(&name, line.value)?;
            if name == header::CONTENT_LENGTH {
                (self.digits, self.body_bytes) = (Some(at..at + line.value.len()), length_of(line.value)?);
            }
            let value = HeaderValue::from_maybe_shared(kept.slice(at..at + line.value.len())).ok()?;
            self.fields.append(name, value);
        }
        let is_complete = rest.starts_with(b"\r\n") && text.len() - rest.len() + 2 == length;
        if !is_complete || !self.fields.contains_key(header::HOST) {
            return None;
        }
        (self.text, self.are_new) = (kept, true);
        Some(true)
    }

    /// Returns `None` if this header, or a repetition of it, rules out the fast path.
    fn check_header(&self, name: &HeaderName, value: &[u8]) -> Option<()> {
        let is_allowed = match *name {
            header::CONTENT_LENGTH => !self.fields.contains_key(name),
            header::HOST => !self.fields.contains_key(name) && is_valid_host(value),
            header::CONNECTION => value.eq_ignore_ascii_case(b"keep-alive"),
            header::TRANSFER_ENCODING | header::EXPECT | header::UPGRADE | header::TE | header::TRAILER => false,
            // Requests from web pages need CORS headers, which only the axum routes add.
            header::ORIGIN => false,
            _ => true,
        };
        (is_allowed && value.iter().all(|byte| matches!(byte, b' '..=b'~'))).then_some(())
    }
}

/// Parses a `Content-Length` value that consists only of digits.
fn length_of(digits: &[u8]) -> Option<usize> {
    let is_number = (1..=DIGITS_MAX).contains(&digits.len()) && digits.iter().all(u8::is_ascii_digit);
    is_number.then(|| digits.iter().fold(0, |length, digit| length * 10 + u64::from(digit - b'0')))?.try_into().ok()
}

/// Parses a request line without its CRLF. Returns `None` unless it is for one of the busiest item endpoints.
fn first_line(line: &[u8]) -> Option<PlainHead> {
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
    let endpoint = hot_endpoint(&method, utf8(&target[start..path_end])?)?;
    Some(PlainHead { endpoint, method, path_end, target_end, head_bytes: 0, body_bytes: 0 })
}

/// A lookup table of the bytes that the fast path accepts in a path or query: the literal characters of RFC 3986,
/// section 3.3, and `%`.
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
