//! The state of one range on one node, and how it follows the range's entry in the cluster state.
//!
//! This file has the parts that all roles share. `follow` adds the replica's side of the protocol, and `lead` the
//! primary's.

use std::collections::VecDeque;

use ringhold_model::{
    Epoch, NodeId, RangeId, Version,
    cluster::{Member, RangeRecord},
    fail_point::FailPoint,
    wire::Fault,
};

use super::{
    follow::Filling,
    lead::{Lead, Phase},
    operations::Operations,
    retention::Retention,
};

/// The most effects in a range's tail. If replicas do not acknowledge and the tail fills up, the primary refuses
/// writes.
pub const TAIL_MAX: usize = 1_024;

/// The most bytes of effects in a range's tail.
///
/// A replica that is out of memory must receive the whole tail in one message, together with the evictions that make
/// room for it. This limit keeps that message small enough.
pub(super) const TAIL_BYTES_MAX: usize = 8 << 20;

/// A node's role in a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The node orders the range's effects and serves its requests.
    Primary,
    /// The node is an in-sync replica: it has every acknowledged effect.
    Copy,
    /// The node is a replica that is still being filled.
    Pending,
    /// The node is not a member of the range.
    None,
}

impl Role {
    /// Returns whether this is the role of the primary or of an in-sync replica.
    pub const fn is_in_sync(self) -> bool {
        matches!(self, Self::Primary | Self::Copy)
    }
}

/// An action that the state machine asks the engine to carry out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// Messages for this node are ready. [`Range::next`] returns them.
    Send(NodeId),
    /// This node needs only a commit notice, which may be delayed briefly to be batched with others.
    Tell(NodeId),
    /// All effects up to this sequence number are committed, so they become visible and their writes are acknowledged.
    Committed(u64),
    /// The node's membership has ended, so it will never learn the outcome of its uncommitted effects. Their waiters
    /// fail with `Unknown`.
    Lost,
}

/// An effect with its position in the range's history.
#[derive(Clone, Debug)]
pub struct Entry<E> {
    /// The epoch in which the effect was created, and its sequence number.
    pub version: Version,
    /// The effect itself.
    pub effect: E,
}

/// The interface that a [`Range`] needs from its effects.
pub trait Keyed {
    /// Returns the hash of the key that the effect changes.
    fn hash(&self) -> u64;

    /// Returns the approximate memory use of the effect in bytes, which is at least its size on the wire.
    fn bytes(&self) -> usize;

    /// Drops an effect that has left the tail, so that its buffers can be reused.
    fn discard(self);
}

/// The result of [`Range::submit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Submitted {
    /// The effect's version, which is also the version of the record that it stores.
    pub version: Version,
    /// Whether the effect is committed already, because no other member has to acknowledge it.
    pub is_committed: bool,
}

/// The replication state of one range on one node. It has no role until [`Range::set_record`] is called.
///
/// The fields that every operation reads come first, so that they share cache lines.
#[derive(Debug)]
#[repr(C)]
pub struct Range<E> {
    id: RangeId,
    pub(super) role: Role,
    in_sync: u8,
    /// Whether this replica has declared, in the current epoch, that it no longer serves reads.
    pub(super) is_retired: bool,
    pub(super) is_wiping: bool,
    resets: u32,
    pub(super) epoch: Epoch,
    pub(super) lead: Option<Lead>,
    pub(super) me: Option<Member>,
    /// The sequence number of the last effect that was applied to the table.
    pub(super) applied: u64,
    /// The sequence number of the last effect that every in-sync member is known to have.
    pub(super) committed: u64,
    /// The sequence number of the last effect whose commit a client waits for.
    pub(super) awaited: u64,
    /// The newest effects, without gaps up to `applied`: all uncommitted ones and, at a primary, those that a pending
    /// member still needs.
    pub(super) tail: VecDeque<Entry<E>>,
    /// The total bytes of the effects in `tail`.
    pub(super) tail_bytes: usize,
    primary: Option<NodeId>,
    pub(super) filling: Option<Filling>,
    /// The number of the range's records in the table, including those of cleared generations.
    records: u64,
    pub(super) retention: Retention,
    /// The results of recent writes, for detecting retries.
    pub operations: Operations,
}

impl<E: Keyed> Range<E> {
    /// Creates a range of which this node is not a member yet.
    pub fn new(id: RangeId) -> Self {
        Self {
            id,
            epoch: Epoch(0),
            role: Role::None,
            primary: None,
            resets: 0,
            me: None,
            in_sync: 0,
            applied: 0,
            committed: 0,
            awaited: 0,
            tail: VecDeque::new(),
            tail_bytes: 0,
            lead: None,
            filling: None,
            is_retired: false,
            is_wiping: false,
            records: 0,
            retention: Retention::default(),
            operations: Operations::default(),
        }
    }

    /// Returns the range's id.
    pub fn id(&self) -> RangeId {
        self.id
    }

    /// Returns the range's current epoch.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns this node's role in the range.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns whether this node is the primary, even if its takeover is still in progress.
    pub fn is_primary(&self) -> bool {
        self.role == Role::Primary
    }

    /// Returns whether this node is the primary or an in-sync replica.
    pub fn is_in_sync(&self) -> bool {
        self.role.is_in_sync()
    }

    /// Returns the range's primary, if it has one.
    pub fn primary(&self) -> Option<NodeId> {
        self.primary
    }

    /// Returns this node's membership, if it is a member.
    pub fn member(&self) -> Option<Member> {
        self.me
    }

    /// Returns how often the range has been reset to empty after losing all its replicas (rule C6).
    pub fn resets(&self) -> u32 {
        self.resets
    }

    /// Returns the number of in-sync members, including the primary.
    pub fn copies(&self) -> u8 {
        self.in_sync
    }

    /// Returns the sequence number of the last effect that was applied to the table.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Returns the sequence number of the last effect that every in-sync member is known to have.
    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// Returns whether the range is open for clients: this node is the primary, and has finished its takeover and any
    /// wipe.
    pub fn is_open(&self) -> bool {
        self.lead.as_ref().is_some_and(|lead| lead.phase == Phase::Open) && !self.is_wiping
    }

    /// Checks that this node serves the range as its primary in `epoch`. `view` is the applied index to report in the
    /// error.
    pub fn check(&self, epoch: Epoch, view: u64) -> Result<(), Fault> {
        if self.role != Role::Primary {
            return Err(Fault::NotPrimary { primary: self.primary, view });
        }
        if self.epoch != epoch {
            return Err(Fault::WrongEpoch { epoch: self.epoch, view });
        }
        if self.is_open() { Ok(()) } else { Err(Fault::Busy) }
    }

    /// Returns whether this node serves the range as its primary in `epoch`.
    pub fn serves(&self, epoch: Epoch) -> bool {
        self.check(epoch, 0).is_ok()
    }

    /// Returns whether this node, as the primary in `epoch`, may serve scans and counts of the range.
    ///
    /// That is safe even during a takeover if the node has no uncommitted effects, because no write that is newer than
    /// its records can have been acknowledged. While a clear has suspended replica reads, callers must use
    /// [`Range::serves`] instead, because the former primary may keep serving until it applies the cluster state that
    /// replaced it.
    pub fn shows_all(&self, epoch: Epoch) -> bool {
        self.serves(epoch) || (self.is_primary() && self.epoch == epoch && !self.is_wiping && !self.is_uncommitted())
    }

    /// Checks that this node may serve a replica read. The caller must also check the key with [`Range::uncommitted`].
    pub(crate) fn check_copy(&self) -> Result<(), Fault> {
        let is_retired = self.is_retired && !FailPoint::ReadFromRetiredCopy.is_set();
        if self.is_in_sync() && !is_retired && !self.is_wiping { Ok(()) } else { Err(Fault::NotCommitted) }
    }

    /// Returns the oldest effect on a key that is not known to be committed. Readers may see only the record from
    /// before that effect (rule S5).
    pub fn uncommitted(&self, hash: u64, is_about: impl Fn(&E) -> bool) -> Option<&E> {
        let matches = |entry: &&Entry<E>| entry.effect.hash() == hash && is_about(&entry.effect);
        self.uncommitted_entries().find(matches).map(|entry| &entry.effect)
    }

    /// Returns the sequence number of the newest matching effect that is not known to be committed. A response that
    /// depends on such effects must wait for it.
    pub fn last_uncommitted(&self, matches: impl Fn(&E) -> bool) -> Option<u64> {
        let newest = self.uncommitted_entries().rev().find(|entry| matches(&entry.effect));
        newest.map(|entry| entry.version.seq)
    }

    /// Records that a client waits for effect `seq` to be committed, which allows late members to be excluded (rule
    /// L9).
    pub(crate) fn await_commit(&mut self, seq: u64) {
        self.awaited = self.awaited.max(seq);
    }

    /// Returns the effects that are not known to be committed, oldest first.
    pub(crate) fn uncommitted_entries(&self) -> impl DoubleEndedIterator<Item = &Entry<E>> {
        self.tail.range(self.index_after(self.committed)..)
    }

    /// Returns whether any applied effect is not committed yet.
    pub(crate) fn is_uncommitted(&self) -> bool {
        self.committed < self.applied
    }

    pub(super) fn append_to_tail(&mut self, entry: Entry<E>) {
        self.tail_bytes += entry.effect.bytes();
        self.tail.push_back(entry);
    }

    /// Returns the effect with this sequence number if it is still in the tail.
    pub fn entry(&self, seq: u64) -> Option<&Entry<E>> {
        let at = seq.checked_sub(self.first_in_tail())?;
        self.tail.get(usize::try_from(at).ok()?)
    }

    /// Returns the tail, oldest effect first.
    pub(crate) const fn tail(&self) -> &VecDeque<Entry<E>> {
        &self.tail
    }

    /// Returns the effects in the tail, for changes that leave their sizes as they are.
    pub(crate) fn tail_effects_mut(&mut self) -> impl Iterator<Item = &mut E> {
        self.tail.iter_mut().map(|entry| &mut entry.effect)
    }

    /// Returns the effects in the tail up to and including `seq`.
    pub(crate) fn tail_until(&self, seq: u64) -> impl Iterator<Item = &Entry<E>> {
        self.tail.range(..self.index_after(seq))
    }

    pub(super) fn first_in_tail(&self) -> u64 {
        self.applied + 1 - self.tail.len() as u64
    }

    /// Returns the index in the tail of the first effect after `seq`.
    pub(super) fn index_after(&self, seq: u64) -> usize {
        let skipped = seq.saturating_add(1).saturating_sub(self.first_in_tail());
        usize::try_from(skipped).unwrap_or(usize::MAX).min(self.tail.len())
    }

    /// Counts a record that was inserted into the table.
    pub(crate) fn record_added(&mut self) {
        self.records += 1;
    }

    /// Counts a record that was removed from the table. Removing the last record ends a wipe.
    pub(crate) fn record_removed(&mut self) {
        self.records -= 1;
        if self.records == 0 {
            self.is_wiping = false;
            self.retention.end();
        }
    }

    /// Returns the number of the range's records in the table, including those of cleared generations.
    pub fn records(&self) -> u64 {
        self.records
    }

    /// Returns whether records of an earlier membership are still being freed. The range does not serve until they are
    /// gone.
    pub fn is_wiping(&self) -> bool {
        self.is_wiping
    }

    /// Discards the range's history and stored results, and starts a wipe if the table still has records of the range.
    pub(super) fn start_over(&mut self) {
        self.start_wipe();
        self.operations = Operations::default();
        self.applied = 0;
        self.committed = 0;
        self.awaited = 0;
        self.tail.clear();
        self.tail_bytes = 0;
        self.filling = None;
    }

    /// Applies the range's entry in a new cluster state. `wanted` lists the nodes that the plan assigns to the range;
    /// if it is empty, no member is retired.
    ///
    /// The range's data is kept only if the membership id is unchanged and the range has not been reset (rule S1). A
    /// node can become in-sync without having been pending only when the range is created or reset. The range is empty
    /// then, so the node needs no fill.
    pub(crate) fn set_record(
        &mut self,
        record: &RangeRecord,
        wanted: &[NodeId],
        me: NodeId,
        outputs: &mut Vec<Output>,
    ) {
        let mine = record.in_sync.iter().find(|member| member.node == me).copied();
        let pending = record.pending.filter(|member| member.node == me);
        let member = mine.or(pending);
        let keeps = member.is_some() && member == self.me && record.resets == self.resets;
        let starts_empty = record.resets != self.resets || (mine.is_some() && !keeps);
        if starts_empty && !FailPoint::ServeRetainedRecords.is_set() {
            self.discard_records();
        }
        if member.is_none() && self.me.is_none() {
            (self.epoch, self.primary, self.resets) = (record.epoch, record.primary, record.resets);
            return;
        }
        let role = match (mine, pending) {
            (Some(_), _) if record.primary == Some(me) => Role::Primary,
            (Some(_), _) => Role::Copy,
            (None, Some(_)) => Role::Pending,
            (None, None) => Role::None,
        };
        let is_new_epoch = record.epoch != self.epoch;
        if !keeps {
            self.start_over();
            self.lead = None;
            outputs.push(Output::Lost);
        }
        if is_new_epoch || !keeps {
            self.is_retired = false;
            self.lead = None;
        }
        if mine.is_some() {
            self.filling = None;
        }
        self.epoch = record.epoch;
        self.role = role;
        self.primary = record.primary;
        self.resets = record.resets;
        self.me = member;
        self.in_sync = record.in_sync.len() as u8;
        if role == Role::Primary {
            self.update_lead(record, wanted, me, outputs);
        } else {
            self.lead = None;
        }
    }

    /// Restores the history of a saved replica. `tail` must hold the newest effects, without gaps up to `applied`.
    pub(crate) fn restore_history(&mut self, applied: u64, committed: u64, tail: Vec<Entry<E>>) {
        (self.applied, self.committed) = (applied, committed);
        tail.into_iter().for_each(|entry| self.append_to_tail(entry));
    }

    /// Advances the commit position to `committed`, but not beyond `applied`, and trims the tail.
    pub(super) fn commit(&mut self, committed: u64, outputs: &mut Vec<Output>) {
        let committed = committed.min(self.applied);
        if committed > self.committed {
            self.committed = committed;
            outputs.push(Output::Committed(committed));
        }
        self.trim();
    }

    /// Drops the effects that are committed and that no member still needs to be sent.
    fn trim(&mut self) {
        let needed = self.lead.as_ref().map_or(self.committed, |lead| lead.lowest_needed(self.committed));
        while let Some(Entry { effect, .. }) = self.tail.pop_front_if(|entry| entry.version.seq <= needed) {
            self.tail_bytes -= effect.bytes();
            effect.discard();
        }
        if self.tail.is_empty() {
            // The tail is empty already, but `clear` also moves its head back to the start of the buffer. The next
            // effects then reuse the same few cache lines.
            self.tail.clear();
        }
    }
}
