//! Replies exactly as they were sent.
//!
//! Nothing is converted: two values are equal only if their bytes were, so the three kinds of null and the four kinds
//! of aggregate stay distinct.

use std::fmt::{self, Display};

/// The [text](Value::text) that stands in for a reply when the connection was closed.
pub const CLOSED: &str = "closed";

/// One reply in RESP2 or RESP3.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// A simple string, such as `OK`.
    Status(Vec<u8>),
    /// An error, without its leading `-`.
    Error(Vec<u8>),
    /// An integer.
    Integer(i64),
    /// A bulk string.
    Bulk(Vec<u8>),
    /// A verbatim string, including its format prefix.
    Verbatim(Vec<u8>),
    /// A double, in the digits that the server sent.
    Double(Vec<u8>),
    /// A null, a boolean or a big number: the whole line, such as `$-1`, `*-1`, `_` or `#t`.
    Other(String),
    /// The type byte and the elements. The keys and values of a map alternate.
    Aggregate(u8, Vec<Value>),
    /// The server closed the connection instead of replying.
    Closed,
    /// No reply arrived in time.
    Late,
}

impl Value {
    /// Parses a series of complete replies. Panics if one is malformed.
    pub fn parse_all(mut bytes: &[u8]) -> Vec<Self> {
        std::iter::from_fn(|| (!bytes.is_empty()).then(|| Self::parse(&mut bytes))).collect()
    }

    /// Parses the reply at the start of `bytes` and advances past it. Panics if it is malformed or incomplete.
    pub(super) fn parse(bytes: &mut &[u8]) -> Self {
        let length = bytes.iter().position(|byte| *byte == b'\n').expect("a line has an end") - 1;
        let line = take_line(bytes, length);
        let (kind, rest) = line.split_first().expect("a line has a type");
        let number = || {
            let number = String::from_utf8_lossy(rest).parse::<i64>().ok();
            number.filter(|number| number.to_string().as_bytes() == rest).expect("a plain decimal number")
        };
        match kind {
            b'+' => Self::Status(rest.to_vec()),
            b'-' => Self::Error(rest.to_vec()),
            b',' => Self::Double(rest.to_vec()),
            b':' => Self::Integer(number()),
            b'$' if number() >= 0 => Self::Bulk(take_line(bytes, number() as usize).to_vec()),
            b'=' => Self::Verbatim(take_line(bytes, number() as usize).to_vec()),
            b'%' => Self::Aggregate(*kind, (0..2 * number()).map(|_| Self::parse(bytes)).collect()),
            b'*' | b'~' | b'>' if number() >= 0 => {
                Self::Aggregate(*kind, (0..number()).map(|_| Self::parse(bytes)).collect())
            }
            b'$' | b'*' | b'_' | b'#' | b'(' => Self::Other(line.escape_ascii().to_string()),
            _ => panic!("not a reply: {}", line.escape_ascii()),
        }
    }

    /// Renders the reply without its RESP types, as `-ERR text`, `nil`, `[one two]` or a plain value.
    pub fn text(&self) -> String {
        match self {
            Self::Error(text) => format!("-{}", String::from_utf8_lossy(text)),
            Self::Integer(number) => number.to_string(),
            Self::Other(line) if line.starts_with(['#', '(']) => line[1..].to_owned(),
            Self::Other(_) => "nil".to_owned(),
            Self::Aggregate(_, elements) => {
                format!("[{}]", elements.iter().map(Self::text).collect::<Vec<_>>().join(" "))
            }
            Self::Closed => CLOSED.to_owned(),
            Self::Late => self.to_string(),
            string => String::from_utf8_lossy(string.bytes()).into_owned(),
        }
    }

    /// Returns the elements of an aggregate, or an empty slice for any other value.
    pub fn elements(&self) -> &[Self] {
        if let Self::Aggregate(_, elements) = self { elements } else { &[] }
    }

    /// Returns the bytes of a string, an error or a double, or an empty slice for any other value.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Status(bytes) | Self::Error(bytes) | Self::Bulk(bytes) => bytes,
            Self::Verbatim(bytes) | Self::Double(bytes) => bytes,
            _ => &[],
        }
    }

    /// Returns whether this is an error whose text contains `part`.
    pub fn is_error_with(&self, part: &str) -> bool {
        matches!(self, Self::Error(text) if String::from_utf8_lossy(text).contains(part))
    }

    /// Returns all nested values that are not aggregates, in the order in which they were sent.
    pub fn leaves(&self) -> Vec<&Self> {
        match self {
            Self::Aggregate(_, elements) => elements.iter().flat_map(Self::leaves).collect(),
            leaf => vec![leaf],
        }
    }
}

impl Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(text) => write!(f, "+{}", text.escape_ascii()),
            Self::Error(text) => write!(f, "-{}", text.escape_ascii().to_string().replace("\\'", "'")),
            Self::Integer(number) => write!(f, ":{number}"),
            Self::Bulk(bytes) => f.write_str(&quoted(bytes)),
            Self::Verbatim(bytes) => write!(f, "={}", quoted(bytes)),
            Self::Double(text) => write!(f, ",{}", text.escape_ascii()),
            Self::Other(line) => f.write_str(line),
            Self::Aggregate(kind, elements) => {
                let elements: Vec<String> = elements.iter().map(ToString::to_string).collect();
                write!(f, "{}[{}]", char::from(*kind), elements.join(" "))
            }
            Self::Closed => f.write_str("(closed)"),
            Self::Late => f.write_str("(no reply)"),
        }
    }
}

/// Formats the bytes in double quotes, with escapes.
pub fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii().to_string().replace("\\'", "'"))
}

/// Returns the first `length` bytes, and advances past them and the CRLF that must follow.
fn take_line<'a>(bytes: &mut &'a [u8], length: usize) -> &'a [u8] {
    let (line, rest) = bytes.split_at_checked(length).expect("the string is complete");
    *bytes = rest.strip_prefix(b"\r\n").expect("a line ends with CRLF");
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reply_has_an_exact_and_a_plain_rendering() {
        for (bytes, exact, plain) in [
            ("+OK\r\n", "+OK", "OK"),
            ("-ERR it's wrong\r\n", "-ERR it's wrong", "-ERR it's wrong"),
            (":-7\r\n", ":-7", "-7"),
            (",1.50\r\n", ",1.50", "1.50"),
            ("$4\r\na\r\nb\r\n", r#""a\r\nb""#, "a\r\nb"),
            ("=6\r\ntxt:hi\r\n", r#"="txt:hi""#, "txt:hi"),
            ("#t\r\n", "#t", "t"),
            ("*3\r\n$-1\r\n*-1\r\n_\r\n", "*[$-1 *-1 _]", "[nil nil nil]"),
            ("%1\r\n$0\r\n\r\n~0\r\n", r#"%["" ~[]]"#, "[ []]"),
        ] {
            let rendered: Vec<_> =
                Value::parse_all(bytes.as_bytes()).iter().map(|value| (value.to_string(), value.text())).collect();
            assert_eq!(rendered, [(exact.to_owned(), plain.to_owned())]);
        }
    }
}
