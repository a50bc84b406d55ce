//! Reads the settings for compressing and encrypting values.

use ringhold_node::seal::{Keys, Settings};

use super::{parse, read::Reader};

/// Reads the compression threshold and the encryption keys. `is_encrypted` says whether a new cluster starts with
/// encryption on, which requires a key.
pub(super) fn sealing(reader: &mut Reader<'_>, is_encrypted: bool) -> Settings {
    let threshold = reader.length("CACHE_COMPRESSION_THRESHOLD", 0..=u64::MAX);
    let text = reader.optional("CACHE_ENCRYPTION_KEY", parse::plain);
    let keys = text.as_deref().map_or_else(|| Ok(Keys::default()), Keys::parse);
    if let Err(bad) = keys {
        reader.refuse("CACHE_ENCRYPTION_KEY", &bad.to_string());
    } else if text.is_none() && is_encrypted {
        reader.refuse(
            "CACHE_ENCRYPTION_ENABLED",
            "CACHE_ENCRYPTION_KEY as well, the encryption key, which must be the same on every node",
        );
    }
    Settings { keys: keys.unwrap_or_default(), threshold }
}
