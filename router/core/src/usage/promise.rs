//! Memory that has been granted but is not allocated yet, so that the measurement of the heap still misses it.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use bytes::Bytes;

use super::{
    Usage,
    memory_queue::{hold_in_turn, try_hold},
    meter::with_meter,
    reservation::UNIT_BYTES,
};
use crate::failure::OutOfMemory;

/// The memory that an operation may come to need after it has been sent: the state of its retries, its outcome, and its part
/// of an error response. When a node stalls, all operations in flight need it at once, and none can be refused any more.
pub const OPERATION_BYTES: usize = 512;
/// The memory that one key of a transaction comes to need beside that of its operations: its hold and its buffer entry.
pub const TRANSACTION_KEY_BYTES: usize = 1_024;
/// The most keys whose memory a transaction is promised.
pub const PROMISED_KEYS_MAX: usize = 1_000;

/// Returns the memory that a transaction on this many keys waits for, beside that of its operations. A key counts twice while it
/// is both promised and allocated. Further keys are counted as they are declared.
pub fn transaction_bytes(keys: usize) -> usize {
    2 * keys.min(PROMISED_KEYS_MAX) * TRANSACTION_KEY_BYTES
}

/// Keeps others from being granted memory that a request [holds](super::hold) and will allocate later.
#[derive(Debug, Default)]
#[must_use = "the promise ends when this is dropped"]
pub struct Promise(Option<(Arc<Usage>, usize)>);

impl Promise {
    /// Promises memory to the current request.
    #[inline]
    pub fn of(bytes: usize) -> Self {
        let mut promise = Self::default();
        promise.resize(bytes);
        promise
    }

    /// Holds and promises the memory of some operations, if the budget has room for them now.
    #[inline]
    pub fn try_operations(count: usize) -> Option<Self> {
        try_hold(count * OPERATION_BYTES).then(|| Self::of(count * OPERATION_BYTES))
    }

    /// Holds and promises the memory of some operations, [in turn](super::hold_in_turn).
    ///
    /// # Errors
    /// The budget has stayed short.
    pub async fn operations(count: usize) -> Result<Self, OutOfMemory> {
        hold_in_turn(count * OPERATION_BYTES).await?;
        Ok(Self::of(count * OPERATION_BYTES))
    }

    /// Promises as much as `bytes` has, for as long as they exist. A retry copies them into a frame again, at a time when it
    /// cannot be refused.
    #[inline]
    pub fn for_frames(bytes: Bytes) -> Bytes {
        struct Promised {
            bytes: Bytes,
            _promise: Promise,
        }

        impl AsRef<[u8]> for Promised {
            fn as_ref(&self) -> &[u8] {
                &self.bytes
            }
        }

        if bytes.len() <= UNIT_BYTES {
            bytes
        } else {
            Bytes::from_owner(Promised { _promise: Self::of(bytes.len()), bytes })
        }
    }

    /// Changes the promised bytes. A few kilobytes are not counted, so small requests touch no shared counter.
    #[inline]
    pub fn resize(&mut self, bytes: usize) {
        if bytes > UNIT_BYTES || self.0.is_some() {
            self.count(bytes);
        }
    }

    #[inline(never)]
    fn count(&mut self, bytes: usize) {
        if self.0.is_none() {
            self.0 = with_meter(|meter| (meter.holder.usage.clone(), 0));
        }
        if let Some((usage, counted)) = &mut self.0 {
            // Atomic additions wrap, so adding the wrapped difference subtracts.
            usage.budget.promised.fetch_add(bytes.wrapping_sub(*counted), SeqCst);
            *counted = bytes;
        }
    }
}

impl Drop for Promise {
    #[inline]
    fn drop(&mut self) {
        self.resize(0);
    }
}
