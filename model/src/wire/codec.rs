//! Encodes and decodes messages with postcard.

use std::{convert::Infallible, fmt};

use postcard::{DeserializerError, SerializerError, UnexpectedEnd, ser_flavors::Flavor};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// postcard's error for a value that cannot be written to a vector.
pub(crate) type EncodeError = SerializerError<Infallible, Infallible>;

/// The reason why bytes cannot be decoded. postcard itself gives only the name of a variant, such as `Pop`.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct DecodeError(pub(crate) DeserializerError<UnexpectedEnd, Infallible>);

impl fmt::Display for DecodeError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            DeserializerError::Decode(postcard::DecodeError::Pop(_)) => out.write_str("it ends too early"),
            DeserializerError::TrailingBytes => out.write_str("more bytes follow its end"),
            other => write!(out, "it has an invalid value ({other})"),
        }
    }
}

/// The error for a message that cannot be encoded or decoded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("malformed message: {0}")]
pub enum WireError {
    /// The message cannot be encoded, which indicates a bug.
    Encode(#[from] EncodeError),
    /// The bytes are not the expected message.
    Decode(#[from] DecodeError),
}

/// Encodes a message into a new buffer.
pub fn encode<T: Serialize + ?Sized>(message: &T) -> Result<Vec<u8>, WireError> {
    Ok(postcard::to_vec(message)?)
}

/// Decodes a message from the start of `bytes`, and returns it with the remaining bytes.
pub fn decode_next<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), WireError> {
    Ok(postcard::take_from_bytes(bytes).map_err(DecodeError)?)
}

/// Decodes a message, which may borrow from `bytes`. Trailing bytes are an error.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, WireError> {
    Ok(postcard::from_bytes_exact(bytes).map_err(DecodeError)?)
}

/// Appends the encoded message to `out`. After an error, `out` may end in a partial message.
pub fn encode_onto<T: Serialize + ?Sized>(message: &T, out: &mut Vec<u8>) -> Result<(), WireError> {
    Ok(postcard::serialize_with_flavor(message, Append(out))?)
}

/// A postcard flavor that grows its vector as [`append`](super::parts::append) does, so that a large value is not copied twice.
struct Append<'a>(&'a mut Vec<u8>);

impl Flavor for Append<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_extend(&mut self, data: &[u8]) -> Result<(), Infallible> {
        super::parts::append(self.0, data);
        Ok(())
    }

    fn try_push(&mut self, data: u8) -> Result<(), Infallible> {
        self.0.push(data);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_appended_in_the_models_encoding() {
        let message = (7u8, "text", vec![1u64, 300, u64::MAX], Some(-3i32));
        let mut out = b"before".to_vec();
        encode_onto(&message, &mut out).unwrap();
        assert_eq!(&out[6..], encode(&message).unwrap());
    }

    #[test]
    fn an_error_names_its_cause_in_words() {
        let errors = [&[][..], &[1, 0], &[7]].map(|bytes| decode::<bool>(bytes).unwrap_err().to_string());
        let causes = ["it ends too early", "more bytes follow its end", "it has an invalid value (BadBool)"];
        assert_eq!(errors, causes.map(|cause| format!("malformed message: {cause}")));
    }
}
