//! The envelope of every value that this crate stores: a version byte, a checksum, and then the value in postcard
//! format. Sealing here does not encrypt.

use ringhold_model::wire::{decode_next, encode_onto};
use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_64;

/// The reason why a stored value cannot be encoded or decoded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{name}: {why}")]
pub struct SealError {
    name: String,
    why: String,
    /// Whether the value is intact, but has a format that this release does not know.
    pub(crate) is_newer: bool,
}

/// The explanation for a data folder that this release cannot read although it is intact.
pub(crate) const NEWER_RELEASE: &str =
    "it was written by a newer release of Ringhold; keep it as it is, and start that release again";

/// The format version of stored values. The checksum does not cover it, so another version counts as damage. Later
/// releases therefore keep it, and change the values instead.
const VERSION: u8 = 1;
/// The size of the header in bytes: the version and the checksum.
const HEADER: usize = 1 + 8;

/// Encodes a value in an envelope. `tag` is mixed into the checksum, so that a record that turns up under another key
/// is rejected.
pub(crate) fn seal<T: Serialize>(tag: u64, value: &T) -> Result<Vec<u8>, SealError> {
    let mut bytes = vec![0; HEADER];
    bytes[0] = VERSION;
    encode_onto(value, &mut bytes).map_err(|error| SealError {
        name: "a value".to_owned(),
        why: error.to_string(),
        is_newer: false,
    })?;
    Ok(write_checksum(tag, bytes))
}

/// Wraps arbitrary bytes in a valid envelope, for fuzzing.
pub(crate) fn enclose(tag: u64, body: &[u8]) -> Vec<u8> {
    write_checksum(tag, [&[VERSION; HEADER], body].concat())
}

/// Writes the checksum of the body into the header.
fn write_checksum(tag: u64, mut bytes: Vec<u8>) -> Vec<u8> {
    let sum = checksum(tag, &bytes[HEADER..]);
    bytes[1..HEADER].copy_from_slice(&sum.to_le_bytes());
    bytes
}

/// Verifies the envelope and decodes the value. `name` identifies the value in error messages.
pub(crate) fn open<T: DeserializeOwned>(tag: u64, name: &str, bytes: &[u8]) -> Result<T, SealError> {
    let corrupt = |why: &str| SealError { name: name.to_owned(), why: why.to_owned(), is_newer: false };
    let (header, body) = bytes.split_at_checked(HEADER).ok_or_else(|| corrupt("cut short"))?;
    if header[0] != VERSION {
        return Err(corrupt(&format!("format version {} is not known here", header[0])));
    }
    if header[1..] != checksum(tag, body).to_le_bytes() {
        return Err(corrupt("wrong checksum"));
    }
    // The bytes are as they were written, so a value that does not decode has a variant that a later release added.
    let (value, _) = decode_next(body).map_err(|error| SealError { is_newer: true, ..corrupt(&error.to_string()) })?;
    Ok(value)
}

fn checksum(tag: u64, body: &[u8]) -> u64 {
    xxh3_64(body) ^ tag.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_value_opens_only_whole_and_in_its_place() {
        let sealed = seal(7, &"hello".to_owned()).unwrap();
        assert_eq!(open::<String>(7, "x", &sealed).unwrap(), "hello");
        assert!(open::<String>(8, "x", &sealed).is_err());
        for cut in 0..sealed.len() {
            assert!(open::<String>(7, "x", &sealed[..cut]).is_err(), "cut at {cut}");
        }
        for at in 0..sealed.len() {
            let mut bad = sealed.clone();
            bad[at] ^= 0x10;
            assert!(open::<String>(7, "x", &bad).is_err(), "flipped at {at}");
        }
    }

    #[test]
    fn an_intact_value_with_an_unknown_variant_is_not_called_damaged() {
        let unknown = open::<ringhold_model::cluster::Command>(7, "x", &enclose(7, &[127])).unwrap_err();
        let snapshot = ringhold_model::cluster::ClusterState::from_bytes(&[127]).unwrap_err();
        for error in [unknown.into(), crate::StoreError::of_snapshot(snapshot)] {
            assert!(error.to_string().ends_with(NEWER_RELEASE) && !error.to_string().contains("damaged"), "{error}");
        }
    }
}
