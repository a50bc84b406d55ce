//! Fields and values as people type them, in a document or on the command line.

use crate::cluster::{Field, Kind};

/// The size below which a number without a unit was probably meant as mebibytes.
const PLAUSIBLE_BYTES_MIN: u64 = 1 << 20;
/// The same for the size of a single value.
const PLAUSIBLE_VALUE_BYTES_MIN: u64 = 128;

impl Field {
    /// Returns a warning if `text` is a size without a unit, and so small that the unit was probably forgotten.
    pub fn unit_warning(self, text: &str) -> Option<String> {
        let plausible = if self == Self::QuotaValueSize { PLAUSIBLE_VALUE_BYTES_MIN } else { PLAUSIBLE_BYTES_MIN };
        let size = text.parse().ok().filter(|size| self.kind() == Kind::Bytes && (1..plausible).contains(size))?;
        Some(format!(
            "{} is only {size} bytes, because a size without a unit is in bytes; for mebibytes, write {size}MiB",
            self.name()
        ))
    }
}
