//! Decodes a node's response to a batch of operations without copying it.

use bytes::Bytes;
use ringhold_model::{
    config::Backend,
    wire::{self, Fault, ItemRef, PointResult, decode, decode_next},
};
use ringhold_rpc::CallError;

use crate::{
    cache::{Failure, Item, Outcome, Request},
    usage,
};

/// A response frame, with a cursor over its results.
#[derive(Debug)]
pub(super) struct Response {
    frame: Bytes,
    /// The byte offset of the next result.
    at: usize,
}

impl Response {
    /// Decodes the frame's header, and checks that the frame has one result for each operation.
    #[inline]
    pub(super) fn open(frame: Bytes, operations: usize) -> Result<Self, CallError> {
        let ((_view, results), rest) = decode_next::<(u64, usize)>(&frame)?;
        let at = frame.len() - rest.len();
        usage::note_response(frame.len(), operations);
        if results == operations { Ok(Self { frame, at }) } else { Err(CallError::Lost) }
    }

    pub(super) const fn frame(&self) -> &Bytes {
        &self.frame
    }

    /// Passes on what follows the remaining `results`, if `request` has asked for it.
    #[inline]
    pub(super) fn note_trailer(&self, results: usize, request: &Request<'_>) {
        if let Some(age) = request.commit_age {
            age.note(self.frame.last_chunk().copied().map_or(0, u32::from_le_bytes));
        }
        let Some(others) = request.other_backends else { return };
        let skip = |rest, _| PointResult::read(rest).ok().map(|(_, rest)| rest);
        let trailer = (0..results).try_fold(&self.frame[self.at..], skip).filter(|trailer| !trailer.is_empty());
        for (key, backend) in
            trailer.and_then(|trailer| decode::<Vec<(&str, Backend)>>(trailer).ok()).unwrap_or_default()
        {
            others.note(key, backend);
        }
    }

    /// Passes the next result to `on_outcome`. Returns `false` without advancing if the operation failed or its result
    /// cannot be decoded.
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

    /// Returns the next result. Its values share the frame's buffer.
    #[inline]
    pub(super) fn take(&mut self) -> Result<wire::Outcome<Item>, CallError> {
        let (result, rest) = PointResult::read(&self.frame[self.at..])?;
        self.at = self.frame.len() - rest.len();
        Ok(result.map(|item| item.map(|bytes| self.frame.slice_ref(bytes)), Fault::clone))
    }
}
