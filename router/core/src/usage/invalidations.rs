//! Remembers each namespace's recent removals by tag or pattern, so that `why` can show what an invalidation has missed.

use std::{collections::HashMap, net::IpAddr};

use ringhold_model::NamespaceId;
use serde::{Deserialize, Serialize};

use super::{Usage, requests::with_origin};
use crate::{clock::wall_ms, identity::Payer};

/// The most invalidations of one namespace that a router keeps, and that a report shows.
const ENTRIES_MAX: usize = 20;
/// The size in bytes after which an entry keeps no further tags.
const TAGS_BYTES_MAX: usize = 512;

/// A removal by tag or pattern that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invalidation {
    /// The time of its end, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The caller, as the audit log names it.
    pub caller: String,
    /// The client's address.
    pub address: IpAddr,
    /// The first tags.
    pub tags: Vec<String>,
    /// The pattern, if there was one.
    pub pattern: Option<String>,
    /// The number of items that are known to have been removed.
    pub count: u64,
    /// Whether it has reached every range.
    pub is_complete: bool,
}

/// The invalidations of each namespace, oldest first.
pub(super) type Invalidations = HashMap<NamespaceId, Vec<Invalidation>>;

impl Usage {
    /// Records the outcome of the current request's removal by tag or pattern.
    pub fn note_invalidation(&self, namespace: NamespaceId, count: u64, is_complete: bool) {
        let entry = with_origin(|origin| {
            let (selector, mut bytes) = (origin.selector?, 0);
            let tags = selector.tags.iter().take_while(|tag| {
                bytes += tag.len();
                bytes <= TAGS_BYTES_MAX
            });
            Some(Invalidation {
                at_ms: wall_ms(),
                caller: origin.caller.map(Payer::to_string).unwrap_or_default(),
                address: origin.address.ip(),
                tags: tags.cloned().collect(),
                pattern: selector.pattern.clone(),
                count,
                is_complete,
            })
        });
        let Some(entry) = entry.flatten() else { return };
        let mut all = self.invalidations.lock();
        if !all.contains_key(&namespace) {
            let view = self.view.load();
            all.retain(|id, _| view.state.namespaces.contains_key(id));
        }
        let entries = all.entry(namespace).or_default();
        entries.push(entry);
        keep_recent(entries);
    }

    /// Returns the invalidations of a namespace, oldest first.
    pub(crate) fn invalidations(&self, namespace: NamespaceId) -> Vec<Invalidation> {
        self.invalidations.lock().get(&namespace).cloned().unwrap_or_default()
    }
}

/// Drops the oldest entries beyond the limit. Those that removed nothing may keep half of the places, because a misspelt
/// tag is among them, and the rest may keep the other half.
pub(crate) fn keep_recent(entries: &mut Vec<Invalidation>) {
    while entries.len() > ENTRIES_MAX {
        let are_most_empty = 2 * entries.iter().filter(|entry| entry.count == 0).count() > entries.len();
        let oldest = entries.iter().position(|entry| (entry.count == 0) == are_most_empty);
        entries.remove(oldest.unwrap_or_default());
    }
}
