//! The encryption keys. The first key encrypts new values, and any of them can decrypt.

use std::fmt;

use base64::{Engine as _, engine::general_purpose::STANDARD, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use ringhold_model::cluster::{VALUE_KEY_ID_BYTES_MAX, VALUE_KEYS_MAX, ValueKey};
use thiserror::Error;

/// The size of an AES-256 key.
pub(super) const KEY_BYTES: usize = 32;

/// An error in a list of keys. It never contains key material.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum BadKeys {
    /// A key is not 32 bytes in base64 or hex, or an id is invalid.
    #[error(
        "32 random bytes as base64 or hex (`openssl rand -base64 32` makes them), or several such, separated by commas, each as \
         id:key with an id of 1 to 32 letters, digits, dots, dashes or underscores"
    )]
    Malformed,
    /// An id or a key occurs twice.
    #[error("keys that differ from each other in id and bytes")]
    Repeated,
    /// There are more than 16 keys.
    #[error("at most 16 keys")]
    TooMany,
}

/// A list of encryption keys. If it is empty, nothing can be encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys(Vec<Key>);

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Key {
    /// The name that the operator gave the key. Empty for a single unnamed key.
    pub(super) id: String,
    pub(super) secret: [u8; KEY_BYTES],
}

impl Keys {
    /// Parses `key` or `id:key,id:key`.
    ///
    /// # Errors
    /// The list is invalid. The error describes the expected format.
    pub fn parse(text: &str) -> Result<Self, BadKeys> {
        let keys: Vec<Key> =
            text.split(',').map(|part| Key::parse(part.trim())).collect::<Option<_>>().ok_or(BadKeys::Malformed)?;
        if keys.len() > VALUE_KEYS_MAX {
            return Err(BadKeys::TooMany);
        }
        for (at, key) in keys.iter().enumerate() {
            if keys[..at].iter().any(|other| other.id == key.id || other.mark() == key.mark()) {
                return Err(BadKeys::Repeated);
            }
        }
        Ok(Self(keys))
    }

    /// Whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the keys' ids and fingerprints, which are safe to share with the cluster.
    pub fn marks(&self) -> Vec<ValueKey> {
        self.0.iter().map(|key| ValueKey { id: key.id.clone(), mark: key.mark() }).collect()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Key> {
        self.0.iter()
    }
}

impl Key {
    fn parse(text: &str) -> Option<Self> {
        let (id, key) = text.split_once(':').map_or((None, text), |(id, key)| (Some(id), key));
        let is_id = |id: &str| {
            (1..=VALUE_KEY_ID_BYTES_MAX).contains(&id.len())
                && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'))
        };
        if !id.is_none_or(is_id) {
            return None;
        }
        let bytes = if key.len() == 2 * KEY_BYTES {
            let byte = |at| u8::from_str_radix(key.get(at..at + 2)?, 16).ok();
            (0..key.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>()?
        } else {
            STANDARD.decode(key).or_else(|_| URL_SAFE_NO_PAD.decode(key.trim_end_matches('='))).ok()?
        };
        Some(Self { id: id.unwrap_or_default().to_owned(), secret: bytes.try_into().ok()? })
    }

    /// Returns a fingerprint that identifies the key without revealing it. Sealed values and nodes refer to a key by
    /// it.
    pub(super) fn mark(&self) -> u32 {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.secret), b"ringhold: mark of a key for values");
        u32::from_le_bytes(tag.as_ref()[..4].try_into().expect("a tag of SHA-256 has 32 bytes"))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({:?})", self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_base64_or_hex_with_ids_where_there_are_several() {
        let (hex, base64) = ("07".repeat(32), STANDARD.encode([7; 32]));
        for text in [hex.clone(), base64.clone(), format!(" {base64} "), base64.trim_end_matches('=').to_owned()] {
            let keys = Keys::parse(&text).unwrap();
            assert!(keys.0.len() == 1 && keys.0[0].secret == [7; 32] && keys.0[0].id.is_empty(), "{text}");
        }
        let two = Keys::parse(&format!("new:{}, old:{base64}", "Ab".repeat(32))).unwrap();
        assert_eq!(two.iter().map(|key| (&*key.id, key.secret[0])).collect::<Vec<_>>(), [("new", 0xab), ("old", 7)]);
        let short = STANDARD.encode([7; 31]);
        for text in ["", "secret", &hex[..62], &short, &format!(":{hex}"), &format!("a b:{hex}"), &format!("{hex},")] {
            assert_eq!(Keys::parse(text), Err(BadKeys::Malformed), "{text}");
        }
        for text in [format!("a:{hex},b:{base64}"), format!("a:{hex},a:{}", "08".repeat(32))] {
            assert_eq!(Keys::parse(&text), Err(BadKeys::Repeated), "{text}");
        }
    }

    #[test]
    fn a_key_is_not_shown() {
        let shown = format!("{:?}", Keys::parse(&format!("a:{}", "07".repeat(32))).unwrap());
        assert_eq!(shown, "Keys([Key(\"a\")])");
    }
}
