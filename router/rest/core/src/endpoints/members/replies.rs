//! Decodes the RESP2 replies of commands.

use crate::error::ApiError;

/// One decoded RESP2 reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value<'a> {
    Error(&'a [u8]),
    Integer(i64),
    /// A simple or bulk string.
    Bytes(&'a [u8]),
    Null,
    Array(Vec<Self>),
}

impl<'a> Value<'a> {
    pub(super) fn bytes(&self) -> Result<&'a [u8], ApiError> {
        if let Self::Bytes(bytes) = self { Ok(bytes) } else { Err(unexpected()) }
    }

    pub(super) fn count(&self) -> Result<u64, ApiError> {
        if let Self::Integer(count) = self {
            u64::try_from(*count).map_err(|_| unexpected())
        } else {
            Err(unexpected())
        }
    }

    pub(super) fn items(&self) -> Result<&[Self], ApiError> {
        if let Self::Array(items) = self { Ok(items) } else { Err(unexpected()) }
    }
}

/// Decodes a sequence of replies.
pub(super) fn decode(mut encoded: &[u8]) -> Result<Vec<Value<'_>>, ApiError> {
    let mut values = Vec::new();
    while !encoded.is_empty() {
        values.push(next(&mut encoded).ok_or_else(unexpected)?);
    }
    Ok(values)
}

pub(super) fn unexpected() -> ApiError {
    ApiError::Internal("A command returned an unexpected reply".into())
}

fn next<'a>(encoded: &mut &'a [u8]) -> Option<Value<'a>> {
    let end = memchr::memchr(b'\r', encoded)?;
    let (sign, line) = encoded.split_off(..end + 2)?[..end].split_first()?;
    let number = ringhold_commands::number::whole(line);
    let length = number.and_then(|number| usize::try_from(number).ok());
    Some(match (sign, length) {
        (b'+', _) => Value::Bytes(line),
        (b'-', _) => Value::Error(line),
        (b':', _) => Value::Integer(number?),
        (b'$' | b'*', None) => Value::Null,
        (b'$', Some(length)) => Value::Bytes(&encoded.split_off(..length + 2)?[..length]),
        (b'*', Some(length)) => Value::Array((0..length).map(|_| next(encoded)).collect::<Option<_>>()?),
        _ => return None,
    })
}
