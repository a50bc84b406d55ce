//! The checksum of a row in SQLite. The file backend has its own.
//!
//! ```text
//! | "summed1:" | checksum 8, big endian | the row in any of its encodings |
//! ```

use bytes::Bytes;
use ringhold_backends::{Row, RowKey};
use ringhold_model::fail_point::FailPoint;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::migrations;

/// Every other encoding's prefix differs from this one in several bits.
const HEAD: &[u8] = b"summed1:";

/// Returns the row with a checksum.
pub(super) fn added(row: &Row) -> Row {
    Row { body: [HEAD, &sum(&row.key, &row.body), &row.body].concat().into(), ..row.clone() }
}

/// Returns a stored row without its checksum, or `None` if it is damaged.
pub(super) fn verified(key: &RowKey, stored: Bytes) -> Option<Bytes> {
    let Some(rest) = stored.strip_prefix(HEAD) else { return migrations::row_without_checksum(stored) };
    let (expected, body) = rest.split_first_chunk()?;
    (*expected == sum(key, body) || FailPoint::TrustDamagedRows.is_set()).then(|| stored.slice_ref(body))
}

/// The checksum covers the row's key too, so that another item's row does not pass.
fn sum(key: &RowKey, body: &[u8]) -> [u8; 8] {
    let parts = [key.namespace.as_bytes(), key.key.as_bytes(), body];
    parts.into_iter().fold(0, |seed, part| xxh3_64_with_seed(part, seed)).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringhold_backends::Stamp;
    use ringhold_model::{ClusterId, Version};

    use super::*;

    fn row() -> Row {
        let stamp = Stamp { cluster: ClusterId(1), number: Version::default() };
        Row::tombstone(RowKey { namespace: "shop".into(), key: "price".into() }, stamp, Duration::ZERO)
    }

    #[test]
    fn rows_open_with_and_without_a_checksum() {
        for stored in [added(&row()), row()] {
            assert_eq!(verified(&stored.key, stored.body), Some(row().body));
        }
    }

    #[test]
    fn every_flipped_bit_every_cut_and_another_key_are_noticed() {
        let Row { key, body, .. } = added(&row());
        for bit in 0..body.len() * 8 {
            let mut flipped = body.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(verified(&key, flipped.into()), None, "bit {bit}");
            assert_eq!(verified(&key, body.slice(..bit / 8)), None);
        }
        assert_eq!(verified(&RowKey { key: "cost".into(), ..key }, body), None);
    }
}
