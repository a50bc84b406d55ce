//! Turns the changes that a primary orders into events of the change feed.

use ringhold_model::{
    OpId, Version,
    events::{EventKind, EventName, EventNames},
    fail_point::FailPoint,
    wire::ChangeEvent,
};

use super::{
    feed::Report,
    shard::{Shard, Shared},
};
use crate::records::Reason;

/// The description of a change, apart from its key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangeDescription {
    pub kind: EventKind,
    pub names: EventNames,
    pub is_new: bool,
    pub origin: Option<OpId>,
}

impl ChangeDescription {
    /// Describes a removal that no operation on the key has requested, such as an expiry.
    pub(crate) fn removal(reason: Reason) -> Self {
        let (kind, name) = match reason {
            Reason::Expired => (EventKind::Expire, EventName::Expired),
            Reason::Evicted => (EventKind::Evict, EventName::Evicted),
            Reason::Deleted | Reason::Invalidated | Reason::Wiped => (EventKind::Delete, EventName::Del),
        };
        Self { kind, names: name.into(), is_new: false, origin: None }
    }

    /// Describes the expiry of some fields of a hash.
    pub(crate) fn field_expiry() -> Self {
        Self { kind: EventKind::Set, names: EventName::HExpired.into(), is_new: false, origin: None }
    }

    /// Describes the expiry of the last fields of a hash.
    pub(crate) fn last_field_expiry() -> Self {
        let names = EventNames::from(EventName::HExpired).and(EventName::Del);
        Self { kind: EventKind::Expire, names, is_new: false, origin: None }
    }
}

impl Shard {
    /// Queues a change of a key for the change feed, to be published once the range's last effect is committed (rule
    /// F1). The caller has checked that the feed is recording.
    #[inline(never)]
    pub(crate) fn report_change(
        &mut self,
        shared: &Shared,
        (number, hash): (u16, u64),
        key: &str,
        change: ChangeDescription,
    ) {
        let (feed, at) = (&shared.ranges.feed, self.part_index(shared, hash));
        let Some(space) = &self.spaces[usize::from(number)] else { return };
        let Some(namespace) = feed.logged_name(space.namespace) else { return };
        let part = &mut self.parts[at];
        let version = Version { epoch: part.range.epoch(), seq: part.range.applied() };
        let ChangeDescription { kind, names, is_new, origin } = change;
        let event = ChangeEvent { kind, names, is_new, backend: space.backend, key: key.into(), version, origin };
        let feed_index_min = version.epoch.0.max(space.generation.0).max(space.namespace.0);
        let unreported = part.unreported.get_or_insert_default();
        unreported.add_change(version.seq, number, Report { namespace, feed_index_min, event });
        // The event is published only when its effect commits. Mark the effect as awaited even if no client waits for
        // it, as with an expiry, so that an unresponsive replica is excluded instead of delaying the event.
        part.range.await_commit(version.seq);
        let committed = if FailPoint::ReportBeforeCommit.is_set() { version.seq } else { part.range.committed() };
        unreported.publish_committed(committed, feed);
    }
}
