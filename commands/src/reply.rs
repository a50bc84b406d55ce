//! Encodes replies in RESP2 and RESP3. Types that only RESP3 has are sent in RESP2 as Redis sends them: a map as a flat array, and a
//! double as a bulk string.

use std::fmt::Write;

use crate::Error;

/// A version of the Redis protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// RESP2, which every connection starts with.
    #[default]
    Resp2,
    /// RESP3, after `HELLO 3`.
    Resp3,
}

/// A buffer of encoded replies, with a limit on its size.
#[derive(Debug)]
pub struct Reply {
    /// The encoded replies.
    pub out: Vec<u8>,
    /// The protocol in which the replies are encoded.
    pub protocol: Protocol,
    /// The size of `out` beyond which bulk strings are omitted, in bytes. [`Reply::is_full`] reports that case.
    pub bytes_max: usize,
}

impl Default for Reply {
    fn default() -> Self {
        Self::new(Protocol::default(), usize::MAX)
    }
}

impl Reply {
    /// Creates an empty buffer.
    pub const fn new(protocol: Protocol, bytes_max: usize) -> Self {
        Self { out: Vec::new(), protocol, bytes_max }
    }

    /// Returns whether the size limit was exceeded. The buffer may then be incomplete, and must be truncated before it
    /// is sent.
    pub const fn is_full(&self) -> bool {
        self.out.len() > self.bytes_max
    }

    /// Discards everything after the first `length` bytes.
    pub fn truncate(&mut self, length: usize) {
        self.out.truncate(length);
    }

    /// Appends `+OK`.
    pub fn ok(&mut self) {
        self.status("OK");
    }

    /// Appends a simple string, which must not contain a line break.
    pub fn status(&mut self, text: &str) {
        self.out.push(b'+');
        self.end_with(text.as_bytes());
    }

    /// Appends an integer.
    pub fn integer(&mut self, value: i64) {
        self.line(b':', value);
    }

    /// Appends a bulk string, unless the buffer is full.
    pub fn bulk(&mut self, bytes: &[u8]) {
        if !self.is_full() {
            self.line(b'$', bytes.len() as i64);
            self.end_with(bytes);
        }
    }

    /// Appends a bulk string, or null for `None`.
    pub fn bulk_or_null(&mut self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.bulk(bytes),
            None => self.null(),
        }
    }

    /// Appends null, which in RESP2 is a null bulk string.
    pub fn null(&mut self) {
        self.by_version("$-1\r\n", "_\r\n");
    }

    /// Appends a null array, such as the reply to an aborted transaction.
    pub fn null_array(&mut self) {
        self.by_version("*-1\r\n", "_\r\n");
    }

    /// Begins an array. The caller must append `length` elements.
    pub fn array(&mut self, length: usize) {
        self.line(b'*', length as i64);
    }

    /// Begins a map. The caller must append `length` pairs of a key and a value.
    pub fn map(&mut self, length: usize) {
        match self.protocol {
            Protocol::Resp2 => self.array(2 * length),
            Protocol::Resp3 => self.line(b'%', length as i64),
        }
    }

    /// Begins a set. The caller must append `length` members.
    pub fn set(&mut self, length: usize) {
        match self.protocol {
            Protocol::Resp2 => self.array(length),
            Protocol::Resp3 => self.line(b'~', length as i64),
        }
    }

    /// Begins a push message. The caller must append `length` elements.
    pub fn push(&mut self, length: usize) {
        match self.protocol {
            Protocol::Resp2 => self.array(length),
            Protocol::Resp3 => self.line(b'>', length as i64),
        }
    }

    /// Appends a double, which in RESP2 is a bulk string.
    pub fn double(&mut self, value: f64) {
        let text = double_text(value);
        match self.protocol {
            Protocol::Resp2 => self.bulk(text.as_bytes()),
            Protocol::Resp3 => {
                self.out.push(b',');
                self.end_with(text.as_bytes());
            }
        }
    }

    /// Appends a verbatim string, which in RESP2 is a bulk string.
    pub fn verbatim(&mut self, text: &str) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text.as_bytes()),
            Protocol::Resp3 => {
                self.line(b'=', text.len() as i64 + 4);
                self.out.extend_from_slice(b"txt:");
                self.end_with(text.as_bytes());
            }
        }
    }

    /// Appends the reply of `TIME` for a Unix time in microseconds.
    pub fn time(&mut self, micros: u64) {
        self.array(2);
        self.bulk(itoa::Buffer::new().format(micros / 1_000_000).as_bytes());
        self.bulk(itoa::Buffer::new().format(micros % 1_000_000).as_bytes());
    }

    /// Appends an error reply. Line breaks in its text become spaces.
    pub fn error(&mut self, error: &Error) {
        self.out.push(b'-');
        let text = error.text().bytes().map(|byte| if byte == b'\r' || byte == b'\n' { b' ' } else { byte });
        self.out.extend(text);
        self.end_with(b"");
    }

    fn line(&mut self, sign: u8, value: i64) {
        self.out.push(sign);
        self.end_with(itoa::Buffer::new().format(value).as_bytes());
    }

    fn end_with(&mut self, bytes: &[u8]) {
        self.out.reserve(bytes.len() + 2);
        self.out.extend_from_slice(bytes);
        self.out.extend_from_slice(b"\r\n");
    }

    fn by_version(&mut self, second: &str, third: &str) {
        let text = if self.protocol == Protocol::Resp2 { second } else { third };
        self.out.extend_from_slice(text.as_bytes());
    }
}

/// Prints a double as Redis does: integers up to 2^62 as digits, and others as the shortest text that parses to the same number.
pub fn double_text(value: f64) -> String {
    if !value.is_finite() {
        let infinite = if value > 0.0 { "inf" } else { "-inf" };
        return if value.is_nan() { "nan" } else { infinite }.to_owned();
    }
    if value != 0.0 && value.fract() == 0.0 && value.abs() <= (1_u64 << 62) as f64 {
        return itoa::Buffer::new().format(value as i64).to_owned();
    }
    let text = format!("{value:e}");
    let Some((mantissa, exponent)) = text.split_once('e') else { return text };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    // `last` is the power of ten of the last significant digit.
    let last = exponent + 1 - digits;
    let is_plain = if last >= 0 { exponent.abs() < digits + 7 } else { last > -7 || exponent.abs() < 4 };
    if is_plain {
        return value.to_string();
    }
    let mut text = mantissa.to_owned();
    let _ = write!(text, "e{exponent:+}");
    text
}

/// Returns the length of the first reply in `replies`, or `None` if it is incomplete.
pub fn reply_length(replies: &[u8]) -> Option<usize> {
    let (mut at, mut missing) = (0, 1_usize);
    while missing > 0 {
        let rest = replies.get(at..)?;
        let line = &rest[..rest.iter().position(|byte| *byte == b'\r')?];
        let count = || crate::number::whole(&line[1..]).and_then(|count| usize::try_from(count).ok());
        at += line.len() + 2;
        missing -= 1;
        match line.first()? {
            b'$' | b'=' => at += count().map_or(0, |length| length + 2),
            b'*' | b'~' | b'>' => missing += count().unwrap_or(0),
            b'%' => missing += 2 * count().unwrap_or(0),
            _ => {}
        }
    }
    (at <= replies.len()).then_some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(protocol: Protocol, write: impl FnOnce(&mut Reply)) -> String {
        let mut reply = Reply { protocol, ..Reply::default() };
        write(&mut reply);
        String::from_utf8(reply.out).unwrap()
    }

    #[test]
    fn replies_are_split_where_they_end() {
        for first in ["+OK\r\n", "$-1\r\n", "*-1\r\n", "_\r\n", "$3\r\n\r\n*\r\n", "*2\r\n%1\r\n:1\r\n,2\r\n~0\r\n"] {
            assert_eq!(reply_length(format!("{first}:7\r\n").as_bytes()), Some(first.len()), "{first:?}");
            assert_eq!(reply_length(&first.as_bytes()[..first.len() - 1]), None, "{first:?}");
        }
    }

    #[test]
    fn each_version_has_its_shapes() {
        for (write, second, third) in [
            (Reply::null as fn(&mut Reply), "$-1\r\n", "_\r\n"),
            (Reply::null_array, "*-1\r\n", "_\r\n"),
            (|reply| reply.map(1), "*2\r\n", "%1\r\n"),
            (|reply| reply.set(3), "*3\r\n", "~3\r\n"),
            (|reply| reply.push(3), "*3\r\n", ">3\r\n"),
            (|reply| reply.double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n"),
            (|reply| reply.verbatim("a"), "$1\r\na\r\n", "=5\r\ntxt:a\r\n"),
            (|reply| reply.error(&Error::new("a\r\n+b")), "-ERR a  +b\r\n", "-ERR a  +b\r\n"),
        ] {
            assert_eq!([encoded(Protocol::Resp2, write), encoded(Protocol::Resp3, write)], [second, third]);
        }
    }

    #[test]
    fn doubles_are_written_as_redis_writes_them() {
        for (value, text) in [
            (0.0, "0"),
            (3.0, "3"),
            (-1.1, "-1.1"),
            (1e7, "10000000"),
            (1.8e9, "1800000000"),
            (1e17, "100000000000000000"),
            (1e19, "1e+19"),
            (0.000_001, "0.000001"),
            (1e-9, "1e-9"),
            (1.5e300, "1.5e+300"),
            (f64::NEG_INFINITY, "-inf"),
        ] {
            assert_eq!(double_text(value), text);
            assert_eq!(text.parse::<f64>().unwrap(), value);
        }
    }
}
