//! Records in two tiers: memory has the value, and a backend has it too, until its time is over.
//!
//! Where room is needed, memory drops the cached value: an effect, so that copies do the same. The record stays, and
//! names its row. A read at the primary caches the value again, which is the node's own matter: copies need what they have
//! for the day when they lead, and have no more than the primary had.
//!
//! Where rows lie on the nodes' own disks, a copy writes its own after the record came in (`local`), and lets go of the value then. Until
//! that the value counts as memory, but not as an item: else copies that pass through would push out what is used.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use ringhold_model::{
    NamespaceId,
    config::{Backend, Strategy},
    wire::{Action, Fault, NewRecord, PointRequest},
};

use crate::{
    eviction::Short,
    policy::Pool,
    records::{Block, Margin, RecordLocation, charge},
    table::{Engine, Now, SpaceInfo},
};

/// Evictions that one read may cause to have its value in memory again.
const EVICTIONS_MAX: usize = 1_024;

impl Engine {
    /// Whether there may ever have been a record in two tiers here.
    pub fn has_tiers(&self) -> bool {
        self.shared.has_tiers.load(Relaxed)
    }

    /// Whether any operation of a frame on memory has to do with a backend too, besides reads.
    pub fn writes_through(&self, request: &PointRequest<'_>) -> bool {
        let may_have = self.has_tiers();
        let own = |record: &NewRecord<'_>| record.strategy.map(|strategy| strategy.is_in_tiers());
        request.ops.iter().any(|op| match &op.action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest | Action::Claim { .. } => false,
            // The engine declines these for keys that a backend has.
            Action::Query(_) | Action::Run { .. } | Action::Transact { .. } => false,
            Action::Set { record, .. } | Action::Swap { record, .. } | Action::Increment { record, .. } => {
                may_have || own(record) == Some(true)
            }
            Action::Touch { .. } | Action::Delete { .. } | Action::Edit { .. } => may_have,
        })
    }

    /// The strategy of a space's config.
    pub fn config_strategy(&self, namespace: NamespaceId, backend: Backend) -> Option<Strategy> {
        Some(self.view.load().space(namespace, backend)?.config.strategy)
    }

    /// The strategy of a live record of a key that is in two tiers, else `None` inside; `None`: there is no record.
    pub fn in_tiers(&self, location: RecordLocation, key: &str, now: Now) -> Option<Option<Strategy>> {
        let (shard, at) = self.find(location, key.as_bytes())?;
        let slot = shard.slots.get(at);
        let block = slot.bytes();
        let strategy = block.strategy().unwrap_or(Strategy::WriteThrough);
        shard.is_live(slot, now.mono_ms).then(|| block.is_in_tiers().then_some(strategy))
    }

    /// A record with a text as its value, which was read from the row that it names.
    ///
    /// # Errors
    /// The value is to be encrypted here and cannot be.
    pub fn whole(&self, location: RecordLocation, block: &Block, text: &[u8]) -> Result<Block, Fault> {
        let stub = block.stub().filter(|_| block.is_in_tiers());
        let Some(stub) = stub else { return Ok(block.with_value(text)) };
        let view = self.view.load();
        let info = view.space(location.namespace, location.backend).ok_or(Fault::UnknownNamespace)?;
        self.holding(info, block, (stub.into(), text))
    }

    /// Brings the value of a record in two tiers back into memory, if this node leads its range and can make room for it. `whole`: the
    /// record with it, as [`Engine::whole`] makes it.
    pub fn cache_value(&self, location: RecordLocation, whole: &Block, now: Now) {
        let view = self.view.load();
        let Some(info) = view.space(location.namespace, location.backend) else { return };
        if !whole.is_cached() || self.check_fits(&info.pool, (self.shared.charge)(whole)).is_err() {
            return;
        }
        for _ in 0..EVICTIONS_MAX {
            let Err((pool, short)) = self.try_cache_value(info, location.hash, whole) else { return };
            if !self.make_room(&pool, short, Some(location.hash), now) {
                return;
            }
        }
    }

    /// The error says whose room is short.
    fn try_cache_value(&self, info: &SpaceInfo, hash: u64, block: &Block) -> Result<(), (Arc<Pool>, Short)> {
        let shared = &self.shared;
        let mut shard = self.shard_of(hash).lock();
        let Some(at) = shard.find(info.number, hash, block.key_bytes()) else { return Ok(()) };
        let slot = shard.slots.get(at);
        let (there, part) = (slot.bytes(), shard.part_index(shared, hash));
        let is_it = there.version() == block.version() && there.is_uncached() && !shard.is_stale(slot);
        if !is_it || !shard.parts[part].range.is_primary() {
            return Ok(());
        }
        let has_changed_pool = slot.has_changed_pool();
        let items = charge::items(block).saturating_sub(charge::items(there));
        let bytes = (shared.charge)(block).saturating_sub((shared.charge)(there));
        let pool = shard.space(shared, info).pool_by(has_changed_pool).clone();
        if let Err(short) = self.reserve(&pool, items, bytes, Margin::Copies) {
            return Err((pool, short));
        }
        let former = shard.exchange(shared, at, block.clone());
        drop(shard);
        drop(former);
        Ok(())
    }
}
