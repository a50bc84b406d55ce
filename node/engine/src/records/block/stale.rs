//! Changes a block's stale window: the time for which its item is kept after it has expired. The window's length is
//! stored just before the value.

use super::Block;
use crate::records::{allocation::Allocation, head::STALE_BYTES};

impl Block {
    /// Returns a copy of the record, with the same version, whose stale window ends `by_ms` earlier. The window is
    /// never shortened below one millisecond.
    pub(crate) fn with_shorter_stale_window(self, by_ms: u64) -> Self {
        let stale_ms = self.stale_ms();
        if stale_ms == 0 {
            return self;
        }
        let (bytes, end) = (self.0.bytes(), self.value_at());
        let shorter = stale_ms.saturating_sub(by_ms).max(1).to_le_bytes();
        let parts = [&bytes[..end - STALE_BYTES], &shorter[..STALE_BYTES], &bytes[end..]];
        Self(Allocation::new(self.0.head().clone(), parts)).with_dictionary_of(&self)
    }
}
