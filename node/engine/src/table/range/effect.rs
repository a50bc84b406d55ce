//! An effect: the change to one record, as it is kept in the tail and sent to replicas. Effects carry results, never
//! commands (rule S2).

use bytes::Bytes;
use ringhold_model::{Generation, NamespaceId, Version, config::Backend, key::TRANSACTIONS_NAMESPACE};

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
    table::intent_record::INTENT_KEY,
    table::{Dictionaries, stored_replies::StoredReplies},
};

/// The estimated overhead of an effect on the wire, in bytes, on top of its record or key.
const HEAD_BYTES: usize = 160;

/// The change to one record. Its version is stored next to it, in the range's tail.
#[derive(Clone, Debug)]
pub(crate) struct Effect {
    pub namespace: NamespaceId,
    pub backend: Backend,
    /// The generation of the space in which the effect was created. After a clear, the effect changes nothing.
    pub generation: Generation,
    pub hash: u64,
    pub change: Change,
    /// The edit that produced the stored record. If present, it is sent instead of the whole record.
    pub delta: Option<Box<Delta>>,
    /// The operation that caused the effect, with its result. Evictions and expiries have none.
    pub op: Option<OpRecord>,
    /// The data that retries need in addition to the result in `op`.
    pub reply: Option<Box<ForRetries>>,
    /// The previous record, which readers see until the effect is committed (rule S5). It is `None` if the key was
    /// missing, and on every node but the primary that ordered the effect.
    pub before: Option<Record>,
}

/// An attachment to an effect.
#[derive(Clone, Debug)]
pub(crate) enum ForRetries {
    /// The operation's sealed reply, which is too large to be stored inline in the result.
    Reply(Bytes),
    /// The [encoded](crate::table::KeptResult::encode) results of all writes that share the effect.
    Results(Bytes),
}

/// The change that an effect makes.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    /// Stores this record.
    Store(Record),
    /// An edit of a structure that this replica has received but not applied. Applying it turns it into a `Store` of
    /// the resulting record. It stays an `Edit` if the fill has not reached its key yet, because a later chunk will
    /// bring the record with the edit included.
    Edit(Unapplied),
    /// Removes a record.
    Remove {
        /// The record's key.
        key: EffectKey,
        /// The version to remove.
        version: Version,
        /// The reason for the removal.
        reason: Reason,
    },
    /// Drops the cached value of a write-through or write-behind record from memory. Readers see no change.
    DropCachedValue { key: Box<str>, version: Version },
    /// Marks a write-behind record as flushed to its backend. Readers see no change.
    Clean { key: Box<str>, version: Version },
}

/// A key, held either in a record's shared block, which avoids a copy, or as a string.
#[derive(Clone, Debug)]
pub(crate) enum EffectKey {
    Record(Block),
    Key(Box<str>),
}

impl Effect {
    /// Adds the `results` of the writes that share the effect, or else the reply that was stored for its operation, so that
    /// the replicas can answer a retry after a failover.
    #[inline(always)]
    pub(crate) fn with_reply(mut self, stored: &StoredReplies, results: &Option<Bytes>) -> Self {
        if let (Some(results), Some(_)) = (results, &self.op) {
            self.reply = Some(Box::new(ForRetries::Results(results.clone())));
        } else if let Some(OpRecord { id, result: OpResult::Ran { reply: KeptReply::Apart, .. }, .. }) = self.op {
            self.reply = stored.reply_of(id).map(|(_, reply)| Box::new(ForRetries::Reply(reply)));
        }
        self
    }

    /// Returns whether the effect stores or removes an intent.
    pub(crate) fn is_of_intent(&self) -> bool {
        self.namespace == TRANSACTIONS_NAMESPACE && self.key() == INTENT_KEY.as_bytes()
    }

    /// Returns whether the effect prepares, decides or commits a multi-key transaction.
    pub(crate) fn is_of_transaction(&self) -> bool {
        matches!(self.op, Some(OpRecord { result: OpResult::Committed { .. }, .. })) || self.is_of_intent()
    }

    /// Returns the key that the effect changes.
    pub(crate) fn key(&self) -> &[u8] {
        match &self.change {
            Change::Store(record) => record.block.key_bytes(),
            Change::Edit(edit) => edit.key.as_bytes(),
            Change::Remove { key, .. } => key.bytes(),
            Change::DropCachedValue { key, .. } | Change::Clean { key, .. } => key.as_bytes(),
        }
    }

    /// Returns the block of the record that the effect stores or removes, if the effect holds it.
    pub(crate) fn stored(&self) -> Option<&Block> {
        match &self.change {
            Change::Store(Record { block, .. }) | Change::Remove { key: EffectKey::Record(block), .. } => Some(block),
            _ => None,
        }
    }

    /// Returns whether the effect changes what readers see for this key.
    pub(crate) fn changes_key(&self, namespace: NamespaceId, backend: Backend, key: &[u8]) -> bool {
        !matches!(self.change, Change::DropCachedValue { .. } | Change::Clean { .. })
            && self.namespace == namespace
            && self.backend == backend
            && self.key() == key
    }

    /// Returns the net items and bytes that the effect needs at a replica, as far as its primary knows. Negative
    /// numbers free room.
    pub(crate) fn room(&self, charge: Charge) -> (i64, i64) {
        let room = |block: &Block| (charge::items(block) as i64, charge(block) as i64);
        let (new, former) = match &self.change {
            Change::Store(record) => (room(&record.block), self.before.as_ref().map(|record| room(&record.block))),
            Change::Remove { key: EffectKey::Record(block), .. } => ((0, 0), Some(room(block))),
            Change::Edit(_) | Change::Remove { .. } | Change::DropCachedValue { .. } | Change::Clean { .. } => {
                ((0, 0), None)
            }
        };
        let former = former.unwrap_or_default();
        (new.0 - former.0, new.1 - former.1)
    }

    /// Overwrites the stored record's version. Its block must not be shared yet.
    pub(crate) fn set_version(&mut self, version: Version) {
        if let Change::Store(record) = &mut self.change {
            record.block.set_version(version);
        }
    }

    /// Decompresses the stored record if it has a dictionary, for a receiver that may lack that dictionary.
    pub(crate) fn detach_dictionary(&mut self) {
        if let Change::Store(record) = &mut self.change
            && let Some(block) = record.block.without_dictionary()
        {
            record.block = block;
        }
    }

    /// Returns the effect's wire form at the monotonic time `now_ms`. With `is_whole`, it has the whole record instead
    /// of an edit.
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
        if let Some(attached) = self.reply.as_deref() {
            effect.change = effect.change.within(|change| match attached {
                ForRetries::Reply(reply) => ChangeRef::Replied { reply, change },
                ForRetries::Results(results) => ChangeRef::Shared { results, change },
            });
        }
        effect
    }

    /// Copies an effect from its wire form. Returns `None` if it is inconsistent, or if this node lacks its dictionary.
    pub(crate) fn from_ref(effect: &EffectRef<'_>, dictionaries: &Dictionaries, now_ms: u64) -> Option<Self> {
        let change = match &effect.change {
            ChangeRef::Replied { reply, change } => {
                let reply = ForRetries::Reply(Bytes::copy_from_slice(reply));
                return Self::from_replied(effect, reply, change, dictionaries, now_ms);
            }
            ChangeRef::Shared { results, change } => {
                let results = ForRetries::Results(Bytes::copy_from_slice(results));
                return Self::from_replied(effect, results, change, dictionaries, now_ms);
            }
            ChangeRef::Store(record) => {
                let record = Record::from_ref(record, effect.namespace, dictionaries, now_ms)?;
                if record.block.version() != effect.version {
                    return None;
                }
                Change::Store(record)
            }
            ChangeRef::Edit(delta) => Change::Edit(Unapplied::from_ref(delta, now_ms)),
            &ChangeRef::Remove { key, version, reason } => {
                Change::Remove { key: EffectKey::Key(key.into()), version, reason }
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
    fn from_replied(
        effect: &EffectRef<'_>,
        reply: ForRetries,
        change: &RepliedChange<'_>,
        dictionaries: &Dictionaries,
        now_ms: u64,
    ) -> Option<Self> {
        let plain = Self::from_ref(&EffectRef { change: change.clone().into(), ..*effect }, dictionaries, now_ms)?;
        Some(Self { reply: Some(Box::new(reply)), ..plain })
    }
}

impl Keyed for Effect {
    fn hash(&self) -> u64 {
        self.hash
    }

    fn bytes(&self) -> usize {
        let head = HEAD_BYTES
            + self.reply.as_deref().map_or(0, |(ForRetries::Reply(bytes) | ForRetries::Results(bytes))| bytes.len());
        // An edited string that shares nothing with its previous version counts in full.
        let former = self.before.as_ref().map(|record| &record.block);
        let is_copy = |block: &Block| block.structure().is_none() && !block.shares_bytes_with(former);
        if let Some(delta) = self.delta.as_ref().filter(|_| !self.stored().is_some_and(is_copy)) {
            return head + self.key().len() + delta.bytes();
        }
        let payload = match &self.change {
            Change::Store(record) => record.block.payload_bytes(),
            Change::Edit(edit) => edit.key.len() + edit.delta.bytes(),
            Change::Remove { key, .. } => key.bytes().len(),
            Change::DropCachedValue { key, .. } | Change::Clean { key, .. } => key.len(),
        };
        // Count the previous record too, although it is never sent. The effect keeps it in memory, and only the tail's
        // byte limit bounds that memory.
        head + payload + self.before.as_ref().map_or(0, |record| record.block.payload_bytes())
    }

    fn discard(self) {
        if let (Change::Store(_), Some(overwritten)) = (&self.change, self.before) {
            overwritten.block.recycle();
        }
    }
}

impl EffectKey {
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
