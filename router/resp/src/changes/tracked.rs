//! The tracking table: the keys of one namespace that one worker's clients have cached.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use bytes::Bytes;
use ringhold_model::{OpId, key::key_bytes};
use ringhold_router_core::{
    cache::{Caller, OwnWrites},
    usage::Reservation,
};

use super::InvalidationQueue;

/// The maximum size of the table, in bytes. Beyond that, the connection with the most keys is told to drop its whole
/// cache.
const BYTES_MAX: usize = if cfg!(test) { 4_096 } else { 128 * 1024 * 1024 };

/// The tracking mode, which selects the keys whose invalidations a connection receives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The keys that the connection has read.
    #[default]
    Reads,
    /// The keys that the connection has read right after `CLIENT CACHING YES`.
    OptIn,
    /// The keys that the connection has read, except right after `CLIENT CACHING NO`.
    OptOut,
    /// All keys that begin with one of the connection's prefixes.
    Broadcast,
}

/// The arguments of `CLIENT TRACKING ON`.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrackingOptions {
    pub mode: Mode,
    /// The key prefixes of `BCAST` mode. That mode has at least one prefix, which may be empty.
    pub prefixes: Vec<Bytes>,
    /// With `NOLOOP`, the connection's own writes, for which it gets no invalidations.
    pub own_writes: Option<OwnWrites>,
    /// The id and the invalidation queue of the connection that gets the invalidations instead.
    pub redirect: Option<(u64, Arc<InvalidationQueue>)>,
}

/// A connection that tracks keys.
#[derive(Debug)]
pub(super) struct Tracker {
    pub options: TrackingOptions,
    pub caller: Caller,
    pub invalidations: Arc<InvalidationQueue>,
    /// The writes of the connection's scripts. Their invalidations were queued when the script made them, so a key that
    /// is still tracked has been read since.
    pub script_writes: Option<OwnWrites>,
}

impl Tracker {
    /// Returns the queue that receives this tracker's invalidations. If its `REDIRECT` target has closed, notifies the
    /// tracker of that and returns `None`.
    pub(super) fn recipient(&self) -> Option<&InvalidationQueue> {
        match &self.options.redirect {
            None => Some(&self.invalidations),
            Some((_, target)) if !target.is_closed() => Some(target),
            Some((id, _)) => {
                self.invalidations.report_broken_redirect(*id);
                None
            }
        }
    }

    pub(super) fn has_prefix_of(&self, key: &[u8]) -> bool {
        self.options.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }

    fn has_written(&self, origin: Option<OpId>) -> bool {
        self.options.own_writes.as_ref().zip(origin).is_some_and(|(own, origin)| own.contains(origin))
    }
}

#[derive(Debug, Default)]
pub(super) struct Tracked {
    /// The trackers by connection id, with the keys that each has read.
    trackers: BTreeMap<u64, (Arc<Tracker>, BTreeSet<Arc<str>>)>,
    readers: HashMap<Arc<str>, Vec<u64>>,
    /// The ids of the trackers in broadcast mode.
    broadcast: BTreeSet<u64>,
    /// An index of the broadcast trackers' ids by prefix, and the number of prefixes of each length. A key is looked up
    /// once for each length.
    by_prefix: (HashMap<Bytes, BTreeSet<u64>>, BTreeMap<usize, usize>),
    bytes: usize,
    memory: Reservation,
}

/// Returns the approximate number of bytes needed to track one key for one connection.
fn cost(key: &str) -> usize {
    128 + key.len()
}

impl Tracked {
    /// Adds a tracker, or replaces its options.
    pub(super) fn add(&mut self, id: u64, tracker: &Arc<Tracker>) {
        self.forget_prefixes_of(id);
        self.trackers.entry(id).or_insert_with(|| (tracker.clone(), BTreeSet::new())).0 = tracker.clone();
        if tracker.options.mode == Mode::Broadcast {
            self.broadcast.insert(id);
            let (ids, lengths) = &mut self.by_prefix;
            for prefix in &tracker.options.prefixes {
                *lengths.entry(prefix.len()).or_default() +=
                    usize::from(ids.entry(prefix.clone()).or_default().insert(id));
            }
        }
    }

    pub(super) fn remove(&mut self, id: u64) {
        self.forget_keys_of(id);
        self.forget_prefixes_of(id);
        self.trackers.remove(&id);
        self.broadcast.remove(&id);
    }

    fn forget_prefixes_of(&mut self, id: u64) {
        let (ids, lengths) = &mut self.by_prefix;
        for prefix in self.trackers.get(&id).into_iter().flat_map(|(tracker, _)| &tracker.options.prefixes) {
            let Some(own) = ids.get_mut(prefix) else { continue };
            *lengths.entry(prefix.len()).or_default() -= usize::from(own.remove(&id));
            if own.is_empty() {
                ids.remove(prefix);
            }
        }
        lengths.retain(|_, count| *count > 0);
    }

    /// Returns the ids of the trackers in broadcast mode that have a prefix of this key.
    fn with_prefix_of(&self, key: &[u8]) -> BTreeSet<u64> {
        let (ids, lengths) = &self.by_prefix;
        lengths.range(..=key.len()).filter_map(|(length, _)| ids.get(&key[..*length])).flatten().copied().collect()
    }

    /// Records that a connection is about to read a key.
    pub(super) fn track(&mut self, id: u64, key: &str) {
        let Some((_, keys)) = self.trackers.get_mut(&id).filter(|(_, keys)| !keys.contains(key)) else { return };
        let key: Arc<str> = self.readers.get_key_value(key).map_or_else(|| key.into(), |(known, _)| known.clone());
        self.bytes += cost(&key);
        keys.insert(key.clone());
        self.readers.entry(key).or_default().push(id);
        if (self.bytes > BYTES_MAX || self.memory.resize(self.bytes).is_err())
            && let Some((&largest, _)) = self.trackers.iter().max_by_key(|(_, (_, keys))| keys.len())
        {
            self.invalidate_all_of(largest);
        }
    }

    /// Sends an invalidation to every connection that tracks the key. Except in broadcast mode, those connections then
    /// stop tracking the key until they read it again.
    ///
    /// With `NOLOOP`, the connection that made the change gets no invalidation and keeps tracking the key, because it
    /// may have read the key again before the change event arrived.
    pub(super) fn invalidate(&mut self, key: &str, origin: Option<OpId>) {
        if !self.broadcast.is_empty() {
            let (bytes, mut shared) = (key_bytes(key), None);
            for (tracker, _) in self.with_prefix_of(&bytes).iter().filter_map(|id| self.trackers.get(id)) {
                if !tracker.has_written(origin) && tracker.caller.check_key(key).is_ok() {
                    tracker
                        .recipient()
                        .into_iter()
                        .for_each(|to| to.invalidate(shared.get_or_insert_with(|| key.into())));
                }
            }
        }
        let is_of_script =
            |tracker: &Tracker| tracker.script_writes.as_ref().zip(origin).is_some_and(|(own, id)| own.contains(id));
        self.invalidate_readers(key, |_, tracker| !tracker.has_written(origin) && !is_of_script(tracker));
    }

    /// Sends an invalidation to one connection, if it tracks the key.
    pub(super) fn invalidate_for(&mut self, id: u64, key: &str) {
        self.invalidate_readers(key, |reader, _| reader == id);
    }

    fn invalidate_readers(&mut self, key: &str, should_invalidate: impl Fn(u64, &Tracker) -> bool) {
        let Some((key, mut readers)) = self.readers.remove_entry(key) else { return };
        readers.retain(|id| {
            let Some((tracker, keys)) =
                self.trackers.get_mut(id).filter(|(tracker, _)| should_invalidate(*id, tracker))
            else {
                return true;
            };
            keys.remove(&key);
            self.bytes -= cost(&key);
            tracker.recipient().into_iter().for_each(|to| to.invalidate(&key));
            false
        });
        if !readers.is_empty() {
            self.readers.insert(key, readers);
        }
        self.memory.resize_anyway(self.bytes);
    }

    /// Tells all connections to drop their whole cache.
    pub(super) fn invalidate_all(&mut self) {
        (self.readers, self.bytes) = Default::default();
        self.memory.resize_anyway(0);
        for (tracker, keys) in self.trackers.values_mut() {
            keys.clear();
            tracker.recipient().into_iter().for_each(InvalidationQueue::invalidate_all);
        }
    }

    /// Tells the connections in broadcast mode to drop their whole cache. They may have cached values through other
    /// connections while the change feed was interrupted.
    pub(super) fn invalidate_broadcasts(&mut self) {
        self.broadcast.clone().into_iter().for_each(|id| self.invalidate_all_of(id));
    }

    fn invalidate_all_of(&mut self, id: u64) {
        self.forget_keys_of(id);
        self.trackers
            .get(&id)
            .and_then(|(tracker, _)| tracker.recipient())
            .into_iter()
            .for_each(InvalidationQueue::invalidate_all);
    }

    fn forget_keys_of(&mut self, id: u64) {
        for key in self.trackers.get_mut(&id).map(|(_, keys)| std::mem::take(keys)).unwrap_or_default() {
            self.bytes -= cost(&key);
            let Some(readers) = self.readers.get_mut(&key) else { continue };
            readers.retain(|reader| *reader != id);
            if readers.is_empty() {
                self.readers.remove(&key);
            }
        }
        self.memory.resize_anyway(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_connection_with_the_most_keys_pays_for_a_full_table() {
        let mut tracked = Tracked::default();
        let [modest, greedy] = [1, 2].map(|id| {
            let caller = Caller::anyone([127, 0, 0, 1].into());
            let tracker = Arc::new(Tracker {
                options: TrackingOptions::default(),
                caller,
                invalidations: Arc::default(),
                script_writes: None,
            });
            tracked.add(id, &tracker);
            tracker
        });
        tracked.track(1, "0");
        (0..40).for_each(|key| tracked.track(2, &key.to_string()));
        assert!(
            tracked.bytes <= BYTES_MAX && greedy.invalidations.has_pending() && !modest.invalidations.has_pending()
        );
        tracked.invalidate("0", None);
        assert!(modest.invalidations.has_pending());
        tracked.remove(2);
        assert_eq!((tracked.bytes, tracked.readers.len()), (0, 0));
    }
}
