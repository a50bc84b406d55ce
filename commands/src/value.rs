//! Stored values as Redis clients see them. A value that was stored over REST is read as text: a string without its quotes, a number as
//! digits, binary data as its bytes, and anything else as JSON.

use std::borrow::Cow;

use ringhold_model::{base64, value::Kind};

use crate::{Value, number};

/// Returns the reply of `TYPE` for a kind of value.
pub const fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::String
        | Kind::Json
        | Kind::Binary
        | Kind::Number
        | Kind::Boolean
        | Kind::List
        | Kind::Dictionary
        | Kind::Text
        | Kind::Bytes => "string",
        Kind::Hash => "hash",
        Kind::Set => "set",
        Kind::SortedSet => "zset",
        Kind::Sequence => "list",
    }
}

/// The result of an increment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sum {
    /// The new number.
    pub value: i64,
    /// The text to store as the new value.
    pub stored: String,
}

/// The reason why a value cannot be incremented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotIncremented {
    /// The value is not a 64-bit integer.
    NotInteger,
    /// The sum is not a 64-bit integer.
    Overflow,
}

impl<'a> Value<'a> {
    /// Returns the bytes that a Redis client reads. Only JSON strings have to be decoded; other values are neither
    /// scanned nor copied.
    #[inline]
    pub fn bytes(self) -> Cow<'a, [u8]> {
        match self.stored {
            [b'"', inner @ .., b'"'] if matches!(self.kind, Kind::String | Kind::Binary | Kind::Json) => {
                self.decode(inner).unwrap_or(self.stored.into())
            }
            stored => stored.into(),
        }
    }

    /// Returns a copy of a string, which may be missing, with `bytes` written at `offset`. Any gap is filled with zeros.
    pub fn patched(value: Option<Self>, offset: usize, bytes: &[u8]) -> Vec<u8> {
        let (mut value, end) = (value.map(Self::bytes).unwrap_or_default().into_owned(), offset + bytes.len());
        value.resize(value.len().max(end), 0);
        value[offset..end].copy_from_slice(bytes);
        value
    }

    /// Decodes a JSON string, of which `inner` is the part between the quotes.
    fn decode(self, inner: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let text = match inner.contains(&b'\\') {
            true => Cow::Owned(serde_json::from_slice::<String>(self.stored).ok()?.into_bytes()),
            false => Cow::Borrowed(inner),
        };
        if self.kind == Kind::Binary { base64::decode(&text).map(Cow::Owned) } else { Some(text) }
    }

    /// Adds `by` to an integer. With `takes_quoted`, a JSON string of digits counts as one and stays a string, because
    /// Redis clients read it without its quotes and cannot tell it from a number.
    ///
    /// # Errors
    /// The value is not an integer, or the sum overflows.
    #[inline]
    pub fn incremented(self, by: i64, takes_quoted: bool) -> Result<Sum, NotIncremented> {
        let quoted = if takes_quoted { self.quoted_integer() } else { None };
        let current = quoted.or_else(|| self.integer()).ok_or(NotIncremented::NotInteger)?;
        let value = current.checked_add(by).ok_or(NotIncremented::Overflow)?;
        Ok(Sum { value, stored: if quoted.is_some() { format!("\"{value}\"") } else { value.to_string() } })
    }

    /// Returns the integer inside a JSON string such as `"41"`, if it is in Redis' canonical integer form.
    pub fn quoted_integer(self) -> Option<i64> {
        let json = matches!(self.kind, Kind::String | Kind::Json).then_some(self.stored)?;
        number::whole(json.strip_prefix(b"\"")?.strip_suffix(b"\"")?)
    }

    /// Parses the value as a 64-bit integer. JSON may spell it as `5`, `5.0` or `5e0`, but raw text must be in Redis'
    /// canonical form.
    pub fn integer(self) -> Option<i64> {
        let plain = number::whole(self.stored);
        if plain.is_some() || !self.kind.is_json() {
            return plain;
        }
        let text = std::str::from_utf8(self.stored).ok()?;
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = format!("{whole}{fraction}");
        let significant = digits.trim_end_matches('0');
        if significant.len() < digits.len() && matches!(significant, "" | "-") {
            return Some(0);
        }
        // `zeros` is the number of zeros after the last significant digit, which is negative if there is a fraction.
        let zeros = (digits.len() - significant.len()) as i64 - fraction.len() as i64;
        let zeros = u32::try_from(exponent.parse::<i64>().ok()?.checked_add(zeros)?).ok()?;
        significant.parse::<i64>().ok()?.checked_mul(10_i64.checked_pow(zeros)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stored_over_rest_are_read_as_bytes() {
        for (kind, stored, expected) in [
            (Kind::String, &br#""a \"b\"\n\u00fc""#[..], "a \"b\"\n\u{fc}".as_bytes()),
            (Kind::String, br#""""#, b""),
            (Kind::Number, b"-1.5", b"-1.5"),
            (Kind::Boolean, b"true", b"true"),
            (Kind::Dictionary, br#"{"a":"b"}"#, br#"{"a":"b"}"#),
            (Kind::List, b"[1]", b"[1]"),
            (Kind::Json, b"null", b"null"),
            (Kind::Binary, br#""/wA=""#, b"\xff\0"),
            (Kind::Text, br#""a""#, br#""a""#),
            (Kind::Bytes, b"\xff\0", b"\xff\0"),
        ] {
            assert_eq!(Value { kind, stored }.bytes(), expected, "{kind:?}");
        }
    }
}
