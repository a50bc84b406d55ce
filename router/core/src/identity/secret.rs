//! Generates, hashes and compares the secrets of API keys.

use std::fmt;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{
    digest::{SHA256, digest},
    rand::{SecureRandom, SystemRandom},
};
use ringhold_model::{KeyId, cluster::SecretHash};
use subtle::ConstantTimeEq;

/// The prefix of every API key, by which people and secret scanners can recognise one.
const PREFIX: &str = "rh_";
/// The number of hexadecimal digits in a key id.
const ID_DIGITS: usize = 16;
/// The number of random bytes in a secret. It is too many to guess, so an unsalted, fast hash is safe to store.
const SECRET_BYTES: usize = 32;

/// A secret string, which its `Debug` output does not reveal.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// Formats a key id as it appears in API keys and URLs: 16 lowercase hexadecimal digits.
pub fn id_text(id: KeyId) -> String {
    format!("{:016x}", id.0)
}

/// Parses a key id. Accepts only the exact format that [`id_text`] produces.
pub fn parse_id(text: &str) -> Option<KeyId> {
    let is_spelt = text.len() == ID_DIGITS && text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
    u64::from_str_radix(text, 16).ok().filter(|_| is_spelt).map(KeyId)
}

/// Generates a random key id. Returns `None` if the system's random number generator fails.
pub fn new_id() -> Option<KeyId> {
    let mut bytes = [0; 8];
    SystemRandom::new().fill(&mut bytes).ok()?;
    Some(KeyId(u64::from_le_bytes(bytes)))
}

/// Generates a new secret for the key `id`. Returns `None` if the system's random number generator fails.
pub fn new_text(id: KeyId) -> Option<Secret> {
    let mut bytes = [0; SECRET_BYTES];
    SystemRandom::new().fill(&mut bytes).ok()?;
    Some(Secret(format!("{PREFIX}{}_{}", id_text(id), URL_SAFE_NO_PAD.encode(bytes))))
}

/// Returns the id inside an API key, or `None` if the text does not have the format of one.
pub(crate) fn id_in(text: &str) -> Option<KeyId> {
    let (id, secret) = text.strip_prefix(PREFIX)?.split_once('_')?;
    parse_id(id).filter(|_| !secret.is_empty())
}

/// Returns the SHA-256 hash under which a secret is stored.
pub fn hash(text: &str) -> SecretHash {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest(&SHA256, text.as_bytes()).as_ref());
    SecretHash(bytes)
}

/// Compares two hashes in constant time.
pub(crate) fn is_same(one: &SecretHash, other: &SecretHash) -> bool {
    one.0.ct_eq(&other.0).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_secret_contains_its_id_and_is_unique() {
        let id = new_id().unwrap();
        let (one, other) = (new_text(id).unwrap(), new_text(id).unwrap());
        assert_ne!(one, other);
        assert_eq!((id_in(&one.0), one.0.len()), (Some(id), 3 + 16 + 1 + 43));
        assert!(is_same(&hash(&one.0), &hash(&one.0)) && !is_same(&hash(&one.0), &hash(&other.0)));
        assert!(!format!("{one:?}").contains(&one.0));
    }

    #[test]
    fn an_id_has_one_spelling() {
        assert_eq!(parse_id(&id_text(KeyId(0xab))), Some(KeyId(0xab)));
        for text in ["", "ab", "00000000000000AB", "+0000000000000ab", "00000000000000ab0", "00000000000000a\u{e9}"] {
            assert_eq!(parse_id(text), None, "{text}");
        }
        for text in ["", "rh_", "rh_00000000000000ab", "rh_00000000000000ab_", "xx_00000000000000ab_s"] {
            assert_eq!(id_in(text), None, "{text}");
        }
    }

    #[test]
    fn the_hash_is_sha_256() {
        let hex: String = hash("abc").0.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    }
}
