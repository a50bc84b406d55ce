//! The fences on this node, which keep transactions from carrying data past a clear or an invalidation (rule O3).
//!
//! A clear or an invalidation reaches the nodes at different moments. Without a fence, a transaction could read an item
//! on a node that the clear has not reached yet, and store it on one that the clear has passed. So the router first
//! raises a fence on all nodes, and waits until no item that the fence covers is held. From then on, a transaction can
//! hold such a key only after its item has been removed.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;
use ringhold_model::{
    NamespaceId, RouterId,
    config::Backend,
    pattern::Pattern,
    wire::{Fault, FenceRequest, HOLD_MS},
};

use super::{Engine, Now, Shard};
use crate::records::Block;

/// The most fences of one namespace. Each belongs to a clear or an invalidation in progress.
const NAMESPACE_FENCES_MAX: usize = 1_024;

/// The fences of all namespaces. The lock may be taken while a shard is locked, but not the other way round.
#[derive(Debug, Default)]
pub(crate) struct Fences(RwLock<BTreeMap<NamespaceId, Vec<Arc<Fence>>>>);

#[derive(Debug)]
struct Fence {
    id: (RouterId, u64),
    pattern: Option<Pattern>,
    tags: Vec<Box<str>>,
    ends_at_ms: u64,
}

impl Fence {
    fn covers(&self, item: &Block) -> bool {
        self.pattern.as_ref().is_some_and(|pattern| pattern.matches(item.key()))
            || item.tags().any(|tag| self.tags.iter().any(|own| **own == *tag))
    }
}

impl Fences {
    /// Returns whether a fence covers this item of a namespace.
    pub(crate) fn covers(&self, namespace: NamespaceId, item: &Block, now_ms: u64) -> bool {
        let all = self.0.read();
        all.get(&namespace).into_iter().flatten().any(|fence| now_ms < fence.ends_at_ms && fence.covers(item))
    }

    /// Removes the fences that their routers have neither renewed nor lifted in time.
    pub(crate) fn expire(&self, now_ms: u64) {
        self.0.write().retain(|_, fences| {
            fences.retain(|fence| now_ms < fence.ends_at_ms);
            !fences.is_empty()
        });
    }

    /// Removes the fence with this id from a namespace, and adds `new` in its place.
    fn replace(&self, namespace: NamespaceId, id: (RouterId, u64), new: Option<&Arc<Fence>>) -> Result<(), Fault> {
        let mut all = self.0.write();
        let fences = all.entry(namespace).or_default();
        fences.retain(|fence| fence.id != id);
        if new.is_some() && fences.len() >= NAMESPACE_FENCES_MAX {
            return Err(Fault::Overloaded);
        }
        fences.extend(new.cloned());
        Ok(())
    }
}

impl Engine {
    /// Raises, renews or lifts a fence. Returns whether no item that it covers is held.
    ///
    /// # Errors
    /// The pattern is malformed, or a namespace has too many fences.
    pub fn fence(&self, request: &FenceRequest<'_>, now: Now) -> Result<bool, Fault> {
        let FenceRequest { id, namespaces, pattern, tags, lifts } = request;
        let fences = &self.shared.fences;
        if *lifts {
            return namespaces.iter().try_for_each(|namespace| fences.replace(*namespace, *id, None)).map(|()| true);
        }
        let pattern = pattern.map(Pattern::parse).transpose().map_err(|_| Fault::Malformed)?;
        let tags = tags.iter().copied().map(Box::from).collect();
        let fence = Arc::new(Fence { id: *id, pattern, tags, ends_at_ms: now.mono_ms + HOLD_MS });
        namespaces.iter().try_for_each(|namespace| fences.replace(*namespace, *id, Some(&fence)))?;
        let view = self.view.load();
        let spaces = namespaces.iter().filter_map(|namespace| view.space(*namespace, Backend::Memory));
        let spaces: Vec<u16> = spaces.map(|info| info.number).collect();
        let held = self.shards.iter().filter(|shard| shard.lock().stop_renewals(&fence, &spaces, now.mono_ms));
        Ok(held.count() == 0)
    }
}

impl Shard {
    /// Keeps the holds on covered items from being renewed, which bounds the wait for them. Returns whether there are any.
    fn stop_renewals(&mut self, fence: &Fence, spaces: &[u16], now_ms: u64) -> bool {
        let open = self.holds.iter().filter(|(_, hold)| spaces.contains(&hold.space) && !hold.is_over(now_ms));
        let covered: Vec<u64> = open
            .filter(|(hash, hold)| {
                let item = self.find(hold.space, *hash, hold.key.as_bytes()).filter(|_| hold.staged.base.is_some());
                item.is_some_and(|at| fence.covers(self.slots.get(at).block()))
            })
            .map(|(hash, _)| hash)
            .collect();
        for hash in &covered {
            self.holds.get_mut(*hash).into_iter().for_each(|hold| hold.is_fenced = true);
        }
        !covered.is_empty()
    }
}
