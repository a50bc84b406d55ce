//! Reads the rows that only earlier releases have stored.
//!
//! Two more kinds of old rows need no code here, because they only lack an optional part: a row without its namespace's
//! id, and an encrypted row without its generation. The file of saved ranges has had only one format.

use bytes::Bytes;
use ringhold_backends::Stamp;

/// Returns a row that SQLite has stored without a checksum, as all nodes did below feature level 7. Bytes that do not
/// begin like a row are damaged.
pub(crate) fn row_without_checksum(stored: Bytes) -> Option<Bytes> {
    Stamp::of(&stored).map(|_| stored)
}
