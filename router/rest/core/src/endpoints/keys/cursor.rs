//! The opaque cursor that continues a key scan.
//!
//! A cursor holds a position in hash order, which stays valid when ranges move, and a digest of the scan's parameters.
//! A checksum rejects any cursor that this cluster did not issue for the same scan.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ringhold_model::{Generation, NamespaceId, config::Backend};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const FORMAT: u8 = 1;
const BYTES: usize = 1 + 8 + 8 + 8 + 8;

/// The parameters that identify a scan. A cursor is valid only for the scan that issued it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Walk<'a> {
    /// The cluster's hash seed, which invalidates the cursors of other clusters.
    pub cluster_seed: u64,
    /// The namespace.
    pub namespace: NamespaceId,
    /// The backend.
    pub backend: Backend,
    /// The key pattern, if any.
    pub pattern: Option<&'a str>,
}

/// A position in a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The generation of the scanned space when the scan began.
    pub generation: Generation,
    /// The lowest key hash that has not been returned yet.
    pub from_hash: u64,
}

impl Cursor {
    /// Encodes the cursor as URL-safe text.
    pub fn encode(&self, walk: &Walk<'_>) -> String {
        let mut bytes = Vec::with_capacity(BYTES);
        bytes.push(FORMAT);
        bytes.extend_from_slice(&self.generation.0.to_be_bytes());
        bytes.extend_from_slice(&self.from_hash.to_be_bytes());
        bytes.extend_from_slice(&walk.digest().to_be_bytes());
        let sum = xxh3_64_with_seed(&bytes, walk.cluster_seed);
        bytes.extend_from_slice(&sum.to_be_bytes());
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Decodes a client's cursor. Returns `None` if it is malformed or belongs to another scan.
    pub fn decode(text: &str, walk: &Walk<'_>) -> Option<Self> {
        let mut bytes = [0; BYTES + 2];
        let length = URL_SAFE_NO_PAD.decode_slice(text, &mut bytes).ok()?;
        let (body, sum) = bytes.get(..length)?.split_at_checked(BYTES - 8)?;
        let number = |at: usize| Some(u64::from_be_bytes(body.get(at..at + 8)?.try_into().ok()?));
        let is_ours = length == BYTES
            && body[0] == FORMAT
            && sum == xxh3_64_with_seed(body, walk.cluster_seed).to_be_bytes()
            && number(17)? == walk.digest();
        is_ours.then_some(Self { generation: Generation(number(1)?), from_hash: number(9)? })
    }
}

impl Walk<'_> {
    fn digest(&self) -> u64 {
        let mut text = format!("{} {} ", self.namespace, self.backend);
        if let Some(pattern) = self.pattern {
            text.push('p');
            text.push_str(pattern);
        }
        xxh3_64_with_seed(text.as_bytes(), self.cluster_seed)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const WALK: Walk<'static> =
        Walk { cluster_seed: 7, namespace: NamespaceId(3), backend: Backend::Memory, pattern: Some("a*") };

    proptest! {
        #[test]
        fn a_cursor_is_read_back_by_its_own_walk_only(generation: u64, from_hash: u64) {
            let cursor = Cursor { generation: Generation(generation), from_hash };
            let text = cursor.encode(&WALK);
            prop_assert_eq!(Cursor::decode(&text, &WALK), Some(cursor));
            for other in [
                Walk { cluster_seed: 8, ..WALK },
                Walk { namespace: NamespaceId(4), ..WALK },
                Walk { backend: Backend::File, ..WALK },
                Walk { pattern: None, ..WALK },
                Walk { pattern: Some("a"), ..WALK },
            ] {
                prop_assert_eq!(Cursor::decode(&text, &other), None);
            }
        }

        #[test]
        fn garbage_is_refused(text in ".{0,80}") {
            prop_assert_eq!(Cursor::decode(&text, &WALK), None);
        }
    }
}
