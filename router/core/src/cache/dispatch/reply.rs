//! A node's answer to operations, read where it lies.

use bytes::Bytes;
use ringhold_model::wire::{self, Fault, ItemRef, PointResult, decode_next};
use ringhold_rpc::CallError;

use crate::cache::{Failure, Item, Outcome};

/// The results that were not taken yet.
#[derive(Debug)]
pub(super) struct Reply {
    frame: Bytes,
    /// Where the next one begins.
    at: usize,
}

impl Reply {
    /// An answer to so many operations.
    #[inline]
    pub(super) fn open(frame: Bytes, operations: usize) -> Result<Self, CallError> {
        let ((_view, results), rest) = decode_next::<(u64, usize)>(&frame)?;
        let at = frame.len() - rest.len();
        if results == operations { Ok(Self { frame, at }) } else { Err(CallError::Lost) }
    }

    /// Tells the next result. False: the node did not do it, or cannot be understood; it stays the next one.
    pub(super) fn deliver(&mut self, on_outcome: impl FnOnce(Outcome<'_>)) -> bool {
        let Ok((result, rest)) = PointResult::read(&self.frame[self.at..]) else { return false };
        let outcome = match result {
            PointResult::Failed(_) => return false,
            PointResult::Hit(item) => Outcome::Hit(item),
            result => result.map(ItemRef::clone, Failure::from_fault),
        };
        self.at = self.frame.len() - rest.len();
        on_outcome(outcome);
        true
    }

    /// Takes the next result, which shares the answer.
    #[inline]
    pub(super) fn take(&mut self) -> Result<wire::Outcome<Item>, CallError> {
        let (result, rest) = PointResult::read(&self.frame[self.at..])?;
        self.at = self.frame.len() - rest.len();
        Ok(result.map(|item| item.map(|bytes| self.frame.slice_ref(bytes)), Fault::clone))
    }
}
