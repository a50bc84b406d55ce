//! The results of multi-key calls, from the end of the walk until the response is encoded.

use bytes::Bytes;
use ringhold_engine::{Block, Commit, CommitOutcome, Count, Engine, FirstKeys, Page, Purge, Removal, Surveyed};
use ringhold_model::{
    cluster::ClusterState,
    config::Backend,
    wire::{
        CountReply, Fault, FirstKeysReply, LargestKeysReply, PurgeReply, RemoveReply, ScanContent, ScanEntry, ScanNote,
        ScanReply, Selection, SelectorResult, SharedRemoveReply, SurveyReply, encode,
    },
};
use serde::Serialize;

use super::many::read_scan;
use crate::tiering::requests::{ExternalPage, Notes};

/// Maximum total size of the keys in one response, in bytes. Cursor-based scans are not subject to it.
const KEYS_BYTES_MAX: usize = 48 * 1024 * 1024;

/// The result of a multi-key call's walk over the records. It may depend on writes that are not committed yet.
pub(super) enum WalkResult {
    /// A page of a scan, which parts of each record to return, and the notes on its records.
    Page(Page, ScanContent, Notes),
    FirstKeys(FirstKeys),
    Count(Count),
    Removal(Removal),
    /// A shared removal, the result of each selector, and whether its fence has lapsed.
    SharedRemoval(Removal, Vec<SelectorResult>, bool),
    Purge(Purge),
    Survey(Box<Surveyed>),
    Largest(LargestKeysReply, Option<Commit>),
}

impl WalkResult {
    /// Takes the commit that must complete before the result may be returned.
    pub(super) fn take_commit(&mut self) -> Option<Commit> {
        match self {
            Self::Page(page, ..) => page.commit.take(),
            Self::FirstKeys(first) => first.commit.take(),
            Self::Count(count) => count.commit.take(),
            Self::Removal(removal) | Self::SharedRemoval(removal, ..) => removal.commit.take(),
            Self::Survey(survey) => survey.commit.take(),
            Self::Largest(_, commit) => commit.take(),
            Self::Purge(_) => None,
        }
    }

    /// Returns the removal, if the call is one.
    pub(super) const fn removal(&mut self) -> Option<&mut Removal> {
        if let Self::Removal(removal) | Self::SharedRemoval(removal, ..) = self { Some(removal) } else { None }
    }

    /// Returns the page if it needs rows from a backend. `body` is the encoded request.
    pub(super) fn needs_rows(&mut self, body: &Bytes) -> Result<Option<ExternalPage<'_>>, Fault> {
        let Self::Page(page, content, notes) = self else { return Ok(None) };
        let needs_row = match content {
            ScanContent::Info | ScanContent::Described => return Ok(None),
            ScanContent::Full | ScanContent::Exported | ScanContent::Readable => Block::is_uncached,
            ScanContent::EncryptionKeys => Block::is_in_tiers,
        };
        let Selection { namespace, backend, .. } = read_scan(body)?.0.selection;
        let needs_backend = backend != Backend::Memory || page.items.iter().any(|item| needs_row(&item.block));
        Ok(needs_backend.then_some(ExternalPage { page, notes, content: *content, namespace, backend }))
    }

    /// Removes the parts of the result that depend on writes that were not committed.
    ///
    /// # Errors
    /// `Busy` if the result is an aggregate from which those parts cannot be removed. The caller then retries.
    pub(super) fn settle(&mut self, outcome: &CommitOutcome, range_bits: u8) -> Result<(), Fault> {
        match self {
            Self::Page(page, ..) => page.settle(outcome, range_bits),
            Self::Removal(removal) | Self::SharedRemoval(removal, ..) => removal.settle(outcome),
            Self::FirstKeys(_) | Self::Count(_) | Self::Survey(_) | Self::Largest(..) if !outcome.lost.is_empty() => {
                return Err(Fault::Busy);
            }
            Self::FirstKeys(_) | Self::Count(_) | Self::Survey(_) | Self::Largest(..) | Self::Purge(_) => {}
        }
        Ok(())
    }

    /// Unseals the values in the page, or notes their encryption keys. `body` is the encoded request.
    ///
    /// # Errors
    /// A value cannot be read, and the caller has not asked for notes. Omitting the item would hide that it exists.
    pub(super) fn open(&mut self, engine: &Engine, body: &Bytes) -> Result<(), Fault> {
        let Self::Page(page, content, notes) = self else { return Ok(()) };
        if *content == ScanContent::EncryptionKeys {
            note_encryption_keys(page, notes);
        }
        if !content.has_values() {
            return Ok(());
        }
        let Selection { namespace, backend, .. } = read_scan(body)?.0.selection;
        for item in page.items.iter_mut().filter(|item| item.block.is_apart()) {
            match engine.open((namespace, backend), item) {
                Err(Fault::Unreadable(why)) => {
                    notes.entry(item.block.key().into()).or_insert(ScanNote::Unreadable(why));
                }
                opened => opened?,
            }
        }
        match notes.values().next() {
            Some(ScanNote::Unreadable(why)) if *content != ScanContent::Readable => Err(Fault::Unreadable(why.clone())),
            _ => Ok(()),
        }
    }

    /// Gives each exported item without a strategy of its own the one in which an overwrite would store it. Otherwise an import
    /// would keep the items from before a switch to write-through in memory only.
    pub(super) fn inherit_strategies(&mut self, state: &ClusterState, body: &Bytes) -> Result<(), Fault> {
        let Self::Page(page, content, _) = self else { return Ok(()) };
        if content.has_values() {
            let Selection { namespace, backend, .. } = read_scan(body)?.0.selection;
            let strategy = state.config_of(namespace, backend).0.strategy;
            let inheriting =
                page.items.iter_mut().filter(|item| strategy.is_in_tiers() && item.block.strategy().is_none());
            inheriting.for_each(|item| item.strategy = strategy);
        }
        Ok(())
    }

    /// Encodes the response.
    pub(super) fn encode(self, view: u64) -> Result<Vec<u8>, Fault> {
        match self {
            Self::Page(page, content, notes) => encode_page(view, &page, content, &notes),
            Self::FirstKeys(first) => encode_keys(view, &first),
            Self::Count(count) => write(&CountReply { view, total: count.total, done: count.done }),
            Self::Removal(removal) => write(&RemoveReply { view, removed: removal.removed, done: removal.done }),
            Self::SharedRemoval(Removal { done, .. }, results, has_lapsed) => {
                write(&SharedRemoveReply { view, results, has_lapsed, done })
            }
            Self::Survey(found) => write(&SurveyReply { view, survey: found.survey, done: found.done }),
            Self::Largest(reply, _) => write(&LargestKeysReply { view, ..reply }),
            Self::Purge(Purge { removed, generation, done }) => write(&PurgeReply { view, removed, generation, done }),
        }
    }
}

/// Adds the encryption keys of the values in memory to those of the rows.
fn note_encryption_keys(page: &Page, notes: &mut Notes) {
    for item in &page.items {
        let mut fingerprints = item.key_fingerprints();
        if let Some(ScanNote::Encrypted(of_row)) = notes.get_mut(item.block.key()) {
            of_row.append(&mut fingerprints);
        } else if !fingerprints.is_empty() {
            notes.insert(item.block.key().into(), ScanNote::Encrypted(fingerprints));
        }
    }
}

fn encode_page(view: u64, page: &Page, content: ScanContent, notes: &Notes) -> Result<Vec<u8>, Fault> {
    let entries = page.items.iter().map(|item| ScanEntry {
        hash: item.hash,
        key: item.block.key(),
        item: match content {
            ScanContent::Info | ScanContent::EncryptionKeys => item.info(),
            ScanContent::Readable if notes.contains_key(item.block.key()) => item.info(),
            ScanContent::Full | ScanContent::Exported | ScanContent::Readable => item.full(),
            ScanContent::Described => item.described(),
        },
    });
    let reply = ScanReply { view, entries: entries.collect(), next_hash: page.next_hash, done: page.done.clone() };
    let stale_times = || page.items.iter().map(|item| item.block.stale_ms()).collect::<Vec<_>>();
    match content {
        ScanContent::Exported => write(&(reply, stale_times())),
        ScanContent::Readable | ScanContent::EncryptionKeys => {
            let notes: Vec<_> = page.items.iter().map(|item| notes.get(item.block.key())).collect();
            write(&(reply, stale_times(), notes))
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
