//! A position in the change feed, from which any router can resume.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ringhold_model::{
    ClusterId, NodeId,
    wire::{LogCursor, decode, encode},
};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Event;

/// The maximum size of an encoded position in bytes, which keeps its text form under 1 KiB.
const BYTES_MAX: usize = 750;

/// A position in the change feed. An event lies before the position if it has a lower feed index, or if it precedes the
/// position's cursor in its node's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// A fingerprint of the cluster and the namespace, by which a position from another change feed is recognised.
    pub(super) feed: u32,
    #[serde(rename = "stamp")]
    pub(super) feed_index: u64,
    /// The cursor in each node's log. A node without a cursor is read from the position's feed index, which may repeat
    /// events.
    pub(super) cursors: BTreeMap<NodeId, LogCursor>,
}

impl Position {
    pub(super) fn feed_id(cluster: ClusterId, namespace: &str) -> u32 {
        xxh3_64_with_seed(namespace.as_bytes(), cluster.0) as u32
    }

    /// Advances the position past `event`, which must be the next event.
    pub fn pass(&mut self, event: &Event) {
        self.feed_index = self.feed_index.max(event.feed_index);
        self.cursors.insert(event.node, event.cursor.after(1));
    }

    /// Advances the position past every event that `other` has passed.
    pub(super) fn join(&mut self, other: &Self) {
        if other.has_reached(self) {
            return self.clone_from(other);
        }
        self.feed_index = self.feed_index.max(other.feed_index);
        for (node, cursor) in &other.cursors {
            self.cursors.entry(*node).and_modify(|own| *own = (*own).max(*cursor)).or_insert(*cursor);
        }
    }

    pub(super) fn has_passed(&self, event: &Event) -> bool {
        event.feed_index < self.feed_index || self.cursors.get(&event.node).is_some_and(|own| event.cursor < *own)
    }

    /// Returns whether this position has passed every event that `other` has passed.
    pub(super) fn has_reached(&self, other: &Self) -> bool {
        let is_reached = |(node, cursor)| self.cursors.get(node).is_some_and(|own| own >= cursor);
        self.feed_index > other.feed_index
            || (self.feed_index == other.feed_index && other.cursors.iter().all(is_reached))
    }

    /// Encodes the position as URL-safe text of less than 1 KiB. In a very large cluster, some cursors are dropped to
    /// fit.
    pub fn to_text(&self) -> String {
        let bytes = encode(self).unwrap_or_default();
        if bytes.len() <= BYTES_MAX {
            return URL_SAFE_NO_PAD.encode(bytes);
        }
        let kept = self.cursors.iter().take(self.cursors.len() * 9 / 10).map(|(node, cursor)| (*node, *cursor));
        Self { cursors: kept.collect(), ..*self }.to_text()
    }

    /// Decodes the output of [`Position::to_text`]. Invalid text yields a position that belongs to no feed, so the
    /// listener starts with a reset.
    pub fn from_text(text: &str) -> Self {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok().filter(|bytes| bytes.len() <= BYTES_MAX);
        bytes.and_then(|bytes| decode(&bytes).ok()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::Incarnation;

    use super::*;

    fn position(nodes: u64) -> Position {
        let cursor = LogCursor { run: Incarnation(1 << 20), offset: 1 << 34 };
        Position {
            feed: u32::MAX,
            feed_index: 1 << 20,
            cursors: (1..=nodes).map(|node| (NodeId(node), cursor)).collect(),
        }
    }

    #[test]
    fn the_text_is_exact_for_eighty_nodes_and_stays_under_a_kibibyte_for_more() {
        assert_eq!(Position::from_text(&position(80).to_text()), position(80));
        let text = position(1_000).to_text();
        assert!(text.len() < 1_024, "{}", text.len());
        assert!(position(1_000).has_reached(&Position::from_text(&text)));
        assert_eq!(Position::from_text("not an id"), Position::default());
    }
}
