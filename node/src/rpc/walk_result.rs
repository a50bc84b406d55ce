//! The results of multi-key calls, from the end of the walk until the response is encoded.

use bytes::Bytes;
use ringhold_engine::{Commit, CommitOutcome, Count, Engine, FirstKeys, Page, Purge, Removal, Surveyed};
use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{
        CountReply, Fault, FirstKeysReply, LargestKeysReply, PurgeReply, RemoveReply, ScanContent, ScanEntry,
        ScanReply, ScanRequest, Selection, SurveyReply, encode,
    },
};
use serde::Serialize;

use super::many::read;

/// Maximum total size of the keys in one response, in bytes. Cursor-based scans are not subject to it.
const KEYS_BYTES_MAX: usize = 48 * 1024 * 1024;

/// The result of a multi-key call's walk over the records. It may depend on writes that are not committed yet.
pub(super) enum WalkResult {
    /// A page of a scan, and which parts of each record to return.
    Page(Page, ScanContent),
    FirstKeys(FirstKeys),
    Count(Count),
    Removal(Removal),
    Purge(Purge),
    Survey(Box<Surveyed>),
    Largest(LargestKeysReply, Option<Commit>),
}

/// A page whose values must be loaded from an external backend.
pub(super) struct ExternalPage<'a> {
    pub(super) page: &'a mut Page,
    pub(super) namespace: NamespaceId,
    pub(super) backend: Backend,
}

impl WalkResult {
    /// Takes the commit that must complete before the result may be returned.
    pub(super) fn take_commit(&mut self) -> Option<Commit> {
        match self {
            Self::Page(page, _) => page.commit.take(),
            Self::FirstKeys(first) => first.commit.take(),
            Self::Count(count) => count.commit.take(),
            Self::Removal(removal) => removal.commit.take(),
            Self::Survey(survey) => survey.commit.take(),
            Self::Largest(_, commit) => commit.take(),
            Self::Purge(_) => None,
        }
    }

    /// Returns the page if some of its values must be loaded from a backend. `body` is the encoded request.
    pub(super) fn needs_rows(&mut self, body: &Bytes) -> Result<Option<ExternalPage<'_>>, Fault> {
        let Self::Page(page, ScanContent::Full | ScanContent::Exported) = self else { return Ok(None) };
        let Selection { namespace, backend, .. } = read::<ScanRequest<'_>>(body)?.selection;
        let needs_backend = backend != Backend::Memory || page.items.iter().any(|item| item.block.is_uncached());
        Ok(needs_backend.then_some(ExternalPage { page, namespace, backend }))
    }

    /// Removes the parts of the result that depend on writes that were not committed.
    ///
    /// # Errors
    /// `Busy` if the result is an aggregate from which those parts cannot be removed. The caller then retries.
    pub(super) fn settle(&mut self, outcome: &CommitOutcome, range_bits: u8) -> Result<(), Fault> {
        match self {
            Self::Page(page, _) => page.settle(outcome, range_bits),
            Self::Removal(removal) => removal.settle(outcome),
            Self::FirstKeys(_) | Self::Count(_) | Self::Survey(_) | Self::Largest(..) if !outcome.lost.is_empty() => {
                return Err(Fault::Busy);
            }
            Self::FirstKeys(_) | Self::Count(_) | Self::Survey(_) | Self::Largest(..) | Self::Purge(_) => {}
        }
        Ok(())
    }

    /// Unseals the values in the page. `body` is the encoded request.
    ///
    /// # Errors
    /// A value cannot be unsealed. The whole page fails, because omitting the item would hide that it exists.
    pub(super) fn open(&mut self, engine: &Engine, body: &Bytes) -> Result<(), Fault> {
        let Self::Page(page, ScanContent::Full | ScanContent::Exported) = self else { return Ok(()) };
        if !page.items.iter().any(|item| item.block.is_apart()) {
            return Ok(());
        }
        let Selection { namespace, backend, .. } = read::<ScanRequest<'_>>(body)?.selection;
        page.items.iter_mut().try_for_each(|item| engine.open((namespace, backend), item))
    }

    /// Encodes the response.
    pub(super) fn encode(self, view: u64) -> Result<Vec<u8>, Fault> {
        match self {
            Self::Page(page, content) => encode_page(view, &page, content),
            Self::FirstKeys(first) => encode_keys(view, &first),
            Self::Count(count) => write(&CountReply { view, total: count.total, done: count.done }),
            Self::Removal(removal) => write(&RemoveReply { view, removed: removal.removed, done: removal.done }),
            Self::Survey(found) => write(&SurveyReply { view, survey: found.survey, done: found.done }),
            Self::Largest(reply, _) => write(&LargestKeysReply { view, ..reply }),
            Self::Purge(Purge { removed, generation, done }) => write(&PurgeReply { view, removed, generation, done }),
        }
    }
}

fn encode_page(view: u64, page: &Page, content: ScanContent) -> Result<Vec<u8>, Fault> {
    let entries = page.items.iter().map(|item| ScanEntry {
        hash: item.hash,
        key: item.block.key(),
        item: match content {
            ScanContent::Info => item.info(),
            ScanContent::Full | ScanContent::Exported => item.full(),
            ScanContent::Described => item.described(),
        },
    });
    let reply = ScanReply { view, entries: entries.collect(), next_hash: page.next_hash, done: page.done.clone() };
    match content {
        ScanContent::Exported => {
            write(&(reply, page.items.iter().map(|item| item.block.stale_ms()).collect::<Vec<_>>()))
        }
        _ => write(&reply),
    }
}

fn encode_keys(view: u64, first: &FirstKeys) -> Result<Vec<u8>, Fault> {
    if first.keys.iter().map(|key| key.len()).sum::<usize>() > KEYS_BYTES_MAX {
        return Err(Fault::ReplyFull { max: KEYS_BYTES_MAX as u64 });
    }
    let keys = first.keys.iter().map(|key| &**key).collect();
    write(&FirstKeysReply { view, keys, total: first.total, done: first.done.clone() })
}

pub(super) fn write<T: Serialize>(message: &T) -> Result<Vec<u8>, Fault> {
    encode(message).map_err(|_| Fault::Malformed)
}
