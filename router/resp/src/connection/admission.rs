//! Admits requests by their size and their number of operations, before their arguments are built.
//!
//! While the router's memory is short, a pipeline runs in smaller batches. Only a request that needs much by itself waits.

use bytes::Bytes;
use ringhold_router_core::usage::{self, OPERATION_BYTES, OutOfMemory, Promise, Reservation};

use crate::{commands, request::Scanned};

/// The bytes that are needed before the budget is asked. A connection may always run that much.
const STEP_BYTES: usize = 8 * 1024;
/// An argument is a part of the inbox, and a slice in the list from which its command runs.
const ARGUMENT_BYTES: usize = size_of::<Bytes>() + size_of::<&[u8]>();
/// The most keys of one command that are in flight together.
const OPERATIONS_MAX: usize = commands::ROUND_TRIP_KEYS_MAX;
/// The most that the round trips of one batch need. A longer command is sent in parts, or shares its value with its frame.
const ROUND_TRIP_BYTES_MAX: usize = 16 << 20;
/// The number of arguments up to which a command counts as one operation, so that it need not be looked up.
const FEW_ARGUMENTS: usize = 4;

/// The memory of the requests that run together. Dropping it releases that memory.
#[derive(Default)]
pub(super) struct Admission {
    /// The bytes that the admitted requests need, and how many of them are reserved.
    needed: usize,
    reserved: usize,
    promise: Promise,
}

/// The bytes that one request needs beside its place in the inbox. A retry may allocate most of them at any time.
#[derive(Clone, Copy)]
pub(super) struct Need(usize);

impl Need {
    #[inline]
    pub(super) fn of(request: Scanned<'_>) -> Self {
        let of_keys = if request.args <= FEW_ARGUMENTS { OPERATION_BYTES } else { bytes_of_keys(request) };
        // The request is copied into the frames for the nodes.
        Self(request.bytes + request.args * ARGUMENT_BYTES + of_keys)
    }
}

/// Returns the memory of the operations that a request can have in flight, and of its transaction if it writes several keys. The
/// members of one structure are one operation.
#[cold]
fn bytes_of_keys(request: Scanned<'_>) -> usize {
    let spec = commands::find(request.name()).and_then(|known| known.spec());
    let count = match spec.map(|spec| spec.keys) {
        Some(keys) if keys.count_at == 0 && keys.last >= 0 => keys.last as usize,
        Some(keys) if keys.count_at == 0 => request.args / keys.step.max(1) as usize,
        _ => request.args,
    };
    let is_transaction = count > 1 && spec.is_some_and(|spec| spec.is_write());
    count.clamp(1, OPERATIONS_MAX) * OPERATION_BYTES + if is_transaction { usage::transaction_bytes(count) } else { 0 }
}

impl Admission {
    /// Admits one more request, if the budget has room for it now.
    #[inline]
    pub(super) fn try_add(&mut self, Need(bytes): Need) -> bool {
        let needed = self.needed + bytes;
        if needed > self.reserved + STEP_BYTES {
            if !usage::try_hold(needed - self.reserved) {
                return false;
            }
            self.set_reserved(needed);
        }
        self.needed = needed;
        true
    }

    /// Waits until the first request has its memory, so that [`Self::try_add`] admits it. `inbox` holds its bytes.
    pub(super) async fn wait_for(&mut self, Need(bytes): Need, inbox: &Reservation) -> Result<(), OutOfMemory> {
        usage::hold_beside(inbox.bytes(), bytes).await.map(|()| self.set_reserved(bytes))
    }

    fn set_reserved(&mut self, bytes: usize) {
        self.reserved = bytes;
        self.promise.resize(bytes.min(ROUND_TRIP_BYTES_MAX));
    }

    /// Ends the promise, because no operation is in flight while the connection is blocked.
    pub(super) fn note_blocked(&mut self) {
        self.promise.resize(0);
    }
}

impl Drop for Admission {
    #[inline]
    fn drop(&mut self) {
        if self.reserved > 0 {
            usage::release(self.reserved);
        }
    }
}
