//! The content of a row's file, as the parent module shows it.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    clock::Clock,
    row::{Row, RowKey},
};

pub(super) const MAGIC: &[u8; 8] = b"RINGHOLD";
const FORMAT: u32 = 1;
const HEAD_BYTES: usize = 36;

pub(super) struct StoredRow {
    pub(super) namespace: String,
    pub(super) key: String,
    pub(super) expires_at_ms: u64,
    pub(super) body: Bytes,
}

pub(super) fn encode(row: &Row, clock: &Clock) -> Vec<u8> {
    let RowKey { namespace, key } = &row.key;
    let expires_at_ms = row.ttl_ms.map_or(0, |ttl| clock.expiry_ms(ttl));
    let mut rest = Vec::with_capacity(HEAD_BYTES + namespace.len() + key.len() + row.body.len());
    rest.extend_from_slice(&expires_at_ms.to_be_bytes());
    rest.extend_from_slice(&(namespace.len() as u32).to_be_bytes());
    rest.extend_from_slice(&(key.len() as u32).to_be_bytes());
    rest.extend_from_slice(namespace.as_bytes());
    rest.extend_from_slice(key.as_bytes());
    rest.extend_from_slice(&row.body);
    [&MAGIC[..], &FORMAT.to_be_bytes(), &xxh3_64(&rest).to_be_bytes(), &rest].concat()
}

/// Decodes a row file. Returns `None` if it is corrupt.
pub(super) fn decode(bytes: Vec<u8>) -> Option<StoredRow> {
    let rest = bytes.strip_prefix(MAGIC)?.strip_prefix(&FORMAT.to_be_bytes())?;
    let (checksum, rest) = rest.split_first_chunk::<8>()?;
    if xxh3_64(rest) != u64::from_be_bytes(*checksum) {
        return None;
    }
    let (expires, rest) = rest.split_first_chunk::<8>()?;
    let (namespace_bytes, rest) = rest.split_first_chunk::<4>()?;
    let (key_bytes, rest) = rest.split_first_chunk::<4>()?;
    let (namespace, rest) = rest.split_at_checked(u32::from_be_bytes(*namespace_bytes) as usize)?;
    let (key, body) = rest.split_at_checked(u32::from_be_bytes(*key_bytes) as usize)?;
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
    let (expires_at_ms, namespace, key) = (u64::from_be_bytes(*expires), text(namespace)?, text(key)?);
    let from = bytes.len() - body.len();
    Some(StoredRow { namespace, key, expires_at_ms, body: Bytes::from(bytes).slice(from..) })
}
