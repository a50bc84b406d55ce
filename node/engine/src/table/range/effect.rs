//! What happened to one record, as the range's history keeps it and copies are told: whole records, never commands.

use bytes::Bytes;
use ringhold_model::{Generation, NamespaceId, Version, config::Backend};

use super::{
    delta::{Delta, Unapplied},
    record::Record,
};
use crate::{
    records::{Block, Charge, Reason, charge},
    replica::{
        KeptReply, Keyed, OpResult,
        message::{ChangeRef, EffectRef, OpRecord, RepliedChange},
    },
    table::stored_replies::StoredReplies,
};

/// About how many bytes an effect takes on its way, besides the record or key.
const HEAD_BYTES: usize = 160;

/// One effect. Its version is kept beside it, by the range.
#[derive(Clone, Debug)]
pub(crate) struct Effect {
    pub namespace: NamespaceId,
    pub backend: Backend,
    /// The generation that it was made in; in a newer one it is invisible.
    pub generation: Generation,
    pub hash: u64,
    pub change: Change,
    /// Of a structure that it stores, what changed in it.
    pub delta: Option<Box<Delta>>,
    /// The operation that it is the outcome of; evictions and expiries have none.
    pub op: Option<OpRecord>,
    /// The sealed reply of that operation, if its result has no room for it.
    pub reply: Option<Box<Bytes>>,
    /// What is shown until it is committed, at the primary that made it; `None`: nothing.
    pub before: Option<Record>,
}

/// What it does.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    /// The record is this now.
    Store(Record),
    /// The same of a structure that a chunk is still to bring.
    Edit(Unapplied),
    /// A record goes.
    Remove {
        /// Names it.
        key: Name,
        /// The version that goes.
        version: Version,
        /// Why.
        reason: Reason,
    },
    /// Memory lets go of the value of a record in two tiers. What is shown does not change.
    DropCachedValue { key: Box<str>, version: Version },
    /// The backend has the row of a record that lacked it. What is shown does not change.
    Clean { key: Box<str>, version: Version },
}

/// The key of a record that went: where the record was there, its bytes, which are not copied.
#[derive(Clone, Debug)]
pub(crate) enum Name {
    Record(Block),
    Key(Box<str>),
}

impl Effect {
    /// Adds the reply that was stored for its operation, so that the replicas can answer a retry after a failover.
    #[inline(always)]
    pub(crate) fn with_reply(mut self, stored: &StoredReplies) -> Self {
        if let Some(OpRecord { id, result: OpResult::Ran { reply: KeptReply::Apart, .. }, .. }) = self.op {
            self.reply = stored.reply_of(id).map(|(_, reply)| Box::new(reply));
        }
        self
    }

    /// Whether it is the commit of a transaction on several keys.
    pub(crate) const fn is_of_transaction(&self) -> bool {
        matches!(self.op, Some(OpRecord { result: OpResult::Committed { .. }, .. }))
    }

    /// The key that it is about.
    pub(crate) fn key(&self) -> &[u8] {
        match &self.change {
            Change::Store(record) => record.block.key_bytes(),
            Change::Edit(edit) => edit.key.as_bytes(),
            Change::Remove { key, .. } => key.bytes(),
            Change::DropCachedValue { key, .. } | Change::Clean { key, .. } => key.as_bytes(),
        }
    }

    /// The record that it stores or removes, if it keeps that.
    pub(crate) fn stored(&self) -> Option<&Block> {
        match &self.change {
            Change::Store(Record { block, .. }) | Change::Remove { key: Name::Record(block), .. } => Some(block),
            _ => None,
        }
    }

    /// True when it changes what is shown of this key of this space.
    pub(crate) fn is_about(&self, namespace: NamespaceId, backend: Backend, key: &[u8]) -> bool {
        !matches!(self.change, Change::DropCachedValue { .. } | Change::Clean { .. })
            && self.namespace == namespace
            && self.backend == backend
            && self.key() == key
    }

    /// Items and bytes that it takes at a copy (negative: gives back), as far as the primary that made it knows.
    pub(crate) fn room(&self, charge: Charge) -> (i64, i64) {
        let room = |block: &Block| (charge::items(block) as i64, charge(block) as i64);
        let (new, former) = match &self.change {
            Change::Store(record) => (room(&record.block), self.before.as_ref().map(|record| room(&record.block))),
            Change::Remove { key: Name::Record(block), .. } => ((0, 0), Some(room(block))),
            Change::Edit(_) | Change::Remove { .. } | Change::DropCachedValue { .. } | Change::Clean { .. } => {
                ((0, 0), None)
            }
        };
        let former = former.unwrap_or_default();
        (new.0 - former.0, new.1 - former.1)
    }

    /// Gives a record that nobody else holds yet another version.
    pub(crate) fn stamp(&mut self, version: Version) {
        if let Change::Store(record) = &mut self.change {
            record.block.stamp(version);
        }
    }

    /// The effect as it is sent at `now_ms` (monotonic). `is_whole`: to a member that cannot build on what it has.
    pub(crate) fn to_ref(&self, version: Version, is_whole: bool, now_ms: u64) -> EffectRef<'_> {
        let mut effect = EffectRef {
            version,
            namespace: self.namespace,
            backend: self.backend,
            generation: self.generation,
            hash: self.hash,
            change: match &self.change {
                Change::Store(record) => match self.delta.as_ref().filter(|_| !is_whole) {
                    Some(delta) => ChangeRef::Edit(delta.to_ref(record, now_ms)),
                    None => ChangeRef::Store(record.to_ref(now_ms)),
                },
                Change::Edit(edit) => ChangeRef::Edit(edit.to_ref(now_ms)),
                Change::Remove { key, version, reason } => {
                    ChangeRef::Remove { key: key.text(), version: *version, reason: *reason }
                }
                Change::DropCachedValue { key, version } => ChangeRef::DropCachedValue { key, version: *version },
                Change::Clean { key, version } => ChangeRef::Clean { key, version: *version },
            },
            op: self.op,
        };
        if let Some(reply) = &self.reply {
            effect.change = effect.change.with_reply(reply);
        }
        effect
    }

    /// An effect that was received; `None`: it does not add up.
    pub(crate) fn from_ref(effect: &EffectRef<'_>, now_ms: u64) -> Option<Self> {
        let change = match &effect.change {
            ChangeRef::Replied { reply, change } => return Self::from_replied(effect, reply, change, now_ms),
            ChangeRef::Store(record) => {
                let record = Record::from_ref(record, now_ms)?;
                if record.block.version() != effect.version {
                    return None;
                }
                Change::Store(record)
            }
            ChangeRef::Edit(delta) => Change::Edit(Unapplied::from_ref(delta, now_ms)),
            &ChangeRef::Remove { key, version, reason } => {
                Change::Remove { key: Name::Key(key.into()), version, reason }
            }
            &ChangeRef::DropCachedValue { key, version } => Change::DropCachedValue { key: key.into(), version },
            &ChangeRef::Clean { key, version } => Change::Clean { key: key.into(), version },
        };
        Some(Self {
            namespace: effect.namespace,
            backend: effect.backend,
            generation: effect.generation,
            hash: effect.hash,
            change,
            delta: None,
            op: effect.op,
            reply: None,
            before: None,
        })
    }

    #[cold]
    fn from_replied(effect: &EffectRef<'_>, reply: &[u8], change: &RepliedChange<'_>, now_ms: u64) -> Option<Self> {
        let plain = Self::from_ref(&EffectRef { change: change.clone().into(), ..*effect }, now_ms)?;
        Some(Self { reply: Some(Box::new(Bytes::copy_from_slice(reply))), ..plain })
    }
}

impl Keyed for Effect {
    fn hash(&self) -> u64 {
        self.hash
    }

    fn bytes(&self) -> usize {
        let head = HEAD_BYTES + self.reply.as_ref().map_or(0, |reply| reply.len());
        if let Some(delta) = &self.delta {
            return head + self.key().len() + delta.bytes();
        }
        let payload = match &self.change {
            Change::Store(record) => record.block.payload_bytes(),
            Change::Edit(edit) => edit.key.len() + edit.delta.bytes(),
            Change::Remove { key, .. } => key.bytes().len(),
            Change::DropCachedValue { key, .. } | Change::Clean { key, .. } => key.len(),
        };
        // What is kept of the former record is in no budget; so it counts here, although it is not sent.
        head + payload + self.before.as_ref().map_or(0, |record| record.block.payload_bytes())
    }

    fn discard(self) {
        if let (Change::Store(_), Some(overwritten)) = (&self.change, self.before) {
            overwritten.block.recycle();
        }
    }
}

impl Name {
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Record(block) => block.key_bytes(),
            Self::Key(key) => key.as_bytes(),
        }
    }

    fn text(&self) -> &str {
        match self {
            Self::Record(block) => block.key(),
            Self::Key(key) => key,
        }
    }
}
