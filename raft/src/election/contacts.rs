//! Tracks when each peer last responded, and its round-trip time.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::NodeId;

/// The number of recent round trips that are kept per peer. The shortest is used, so that one slow response has no
/// effect.
const TRIPS: usize = 3;

/// The latest responses of each peer. Times are in milliseconds on the lease clock.
#[derive(Clone, Debug, Default)]
pub(super) struct Contacts(BTreeMap<NodeId, Contact>);

#[derive(Clone, Copy, Debug)]
struct Contact {
    /// The send time of the newest request to which the peer has responded.
    reached_ms: u64,
    /// The latest round-trip times, newest first.
    trips_ms: [u64; TRIPS],
}

impl Contacts {
    /// Records that `peer` responded at `now_ms` to a request that was sent at `sent_ms`.
    pub(super) fn record_response(&mut self, peer: NodeId, sent_ms: u64, now_ms: u64) {
        let trip_ms = now_ms.saturating_sub(sent_ms);
        let contact = self.0.entry(peer).or_insert(Contact { reached_ms: sent_ms, trips_ms: [trip_ms; TRIPS] });
        contact.reached_ms = contact.reached_ms.max(sent_ms);
        contact.trips_ms.rotate_right(1);
        contact.trips_ms[0] = trip_ms;
    }

    /// Returns the latest time at which `me` is known to have reached a majority of each voter set, or `None` if it
    /// never has. A sole voter gets `u64::MAX`.
    pub(super) fn reached_ms(&self, me: NodeId, voters: &[BTreeSet<NodeId>]) -> Option<u64> {
        let sets = voters.iter().map(|set| {
            let reached = others(set, me).map(|id| self.0.get(&id).map(|contact| contact.reached_ms));
            // `Reverse` sorts the latest contact first, and peers that have never responded last.
            nth(reached.map(std::cmp::Reverse).collect(), needed(set, me)).map_or(Some(u64::MAX), |found| found.0)
        });
        sets.collect::<Option<Vec<_>>>()?.into_iter().min()
    }

    /// Returns the round-trip time from `me` to the nearest majority of each voter set, leaving out the node `without`.
    /// Returns `None` if too few voters have responded.
    pub(super) fn distance_ms(&self, me: NodeId, voters: &[BTreeSet<NodeId>], without: Option<NodeId>) -> Option<u64> {
        let sets = voters.iter().map(|set| {
            let reachable = others(set, me).filter(|id| Some(*id) != without);
            let trips = reachable.map(|id| self.0.get(&id)?.trips_ms.into_iter().min());
            let trips: Vec<u64> = trips.flatten().collect();
            match needed(set, me) {
                0 => Some(0),
                count => nth(trips, count),
            }
        });
        sets.collect::<Option<Vec<_>>>()?.into_iter().max()
    }
}

fn others(set: &BTreeSet<NodeId>, me: NodeId) -> impl Iterator<Item = NodeId> {
    set.iter().copied().filter(move |id| *id != me)
}

/// Returns the number of other voters that `me` needs for a majority of `set`.
fn needed(set: &BTreeSet<NodeId>, me: NodeId) -> usize {
    set.len() / 2 + 1 - usize::from(set.contains(&me))
}

/// Returns the `count`-th smallest value, counting from 1. Returns `None` if `count` is zero or there are too few
/// values.
fn nth<T: Ord>(mut values: Vec<T>, count: usize) -> Option<T> {
    values.sort_unstable();
    values.into_iter().nth(count.checked_sub(1)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_majority_is_reached_when_enough_voters_answered() {
        let mut contacts = Contacts::default();
        let me = NodeId(1);
        assert_eq!(contacts.reached_ms(me, &[set(&[1])]), Some(u64::MAX), "alone");
        assert_eq!(contacts.reached_ms(me, &[set(&[1, 2, 3])]), None);
        contacts.record_response(NodeId(2), 100, 110);
        assert_eq!(contacts.reached_ms(me, &[set(&[1, 2, 3])]), Some(100), "two of three");
        assert_eq!(contacts.reached_ms(me, &[set(&[1, 2, 3, 4, 5])]), None, "two of five");
        contacts.record_response(NodeId(3), 300, 310);
        contacts.record_response(NodeId(4), 200, 210);
        assert_eq!(contacts.reached_ms(me, &[set(&[1, 2, 3, 4, 5])]), Some(200));
        assert_eq!(contacts.reached_ms(me, &[set(&[1, 3, 4]), set(&[1, 2, 5])]), Some(100), "both sets");
        assert_eq!(contacts.reached_ms(me, &[set(&[2, 3, 4])]), Some(200), "no voter itself");
    }

    #[test]
    fn a_reordered_response_does_not_move_the_last_contact_back() {
        let mut contacts = Contacts::default();
        contacts.record_response(NodeId(2), 300, 310);
        contacts.record_response(NodeId(2), 100, 700);
        assert_eq!(contacts.reached_ms(NodeId(1), &[set(&[1, 2])]), Some(300));
    }

    #[test]
    fn a_majoritys_distance_is_that_of_its_farthest_member() {
        let mut contacts = Contacts::default();
        let (me, voters) = (NodeId(1), [set(&[1, 2, 3, 4, 5])]);
        for (peer, trip_ms) in [(2, 600), (3, 10), (4, 30), (5, 50)] {
            for sent_ms in [0, 1_000, 2_000] {
                contacts.record_response(NodeId(peer), sent_ms, sent_ms + trip_ms);
            }
        }
        assert_eq!(contacts.distance_ms(me, &voters, None), Some(30));
        assert_eq!(contacts.distance_ms(me, &voters, Some(NodeId(3))), Some(50));
        contacts.record_response(NodeId(4), 3_000, 3_700);
        assert_eq!(contacts.distance_ms(me, &voters, None), Some(30), "one late answer says nothing");
        assert_eq!(contacts.distance_ms(me, &[set(&[1])], None), Some(0));
        assert_eq!(contacts.distance_ms(me, &[set(&[1, 8, 9])], None), None);
    }
}
