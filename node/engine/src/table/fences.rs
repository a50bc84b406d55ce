//! The fences on this node, which keep transactions from carrying data past a clear or an invalidation (rule O3).
//!
//! A clear or an invalidation reaches the nodes at different moments. Without a fence, a transaction could read an item
//! on a node that the clear has not reached yet, and store it on one that the clear has passed. So the router first
//! raises a fence on all nodes, and waits until no item that the fence covers is held. From then on, a transaction can
//! hold such a key only after its item has been removed, or for a purpose that carries no data.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;
use ringhold_model::{
    NamespaceId, RouterId,
    config::Backend,
    pattern::Pattern,
    wire::{Fault, FenceRequest, HOLD_MS, SELECTORS_MAX, SharedFenceRequest},
};

use super::{Engine, Hold, Now, Shard};
use crate::records::Block;

/// The most fences of one namespace. Each belongs to a clear or to some invalidations in progress.
const NAMESPACE_FENCES_MAX: usize = 1_024;

/// The fences of all namespaces.
#[derive(Debug, Default)]
pub(crate) struct Fences(RwLock<BTreeMap<NamespaceId, Vec<Arc<Fence>>>>);

#[derive(Debug)]
struct Fence {
    id: (RouterId, u64),
    /// The items of each removal that shares the fence.
    covers: Vec<Cover>,
    ends_at_ms: u64,
}

#[derive(Debug)]
struct Cover {
    pattern: Option<Pattern>,
    tags: Vec<Box<str>>,
}

impl Fence {
    fn covers(&self, item: &Block) -> bool {
        self.covers.iter().any(|cover| cover.has(item))
    }
}

impl Cover {
    fn new(pattern: Option<&str>, tags: &[&str]) -> Result<Self, Fault> {
        let pattern = pattern.map(Pattern::parse).transpose().map_err(|_| Fault::Malformed)?;
        Ok(Self { pattern, tags: tags.iter().copied().map(Box::from).collect() })
    }

    fn has(&self, item: &Block) -> bool {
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

    /// Adds a fence to a namespace, in place of one with the same id.
    fn raise(&self, namespace: NamespaceId, fence: &Arc<Fence>) -> Result<(), Fault> {
        let mut all = self.0.write();
        let fences = all.entry(namespace).or_default();
        fences.retain(|other| other.id != fence.id);
        if fences.len() >= NAMESPACE_FENCES_MAX {
            return Err(Fault::Overloaded);
        }
        fences.push(fence.clone());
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
        if *lifts {
            namespaces.iter().for_each(|namespace| _ = self.lift_fence(*namespace, *id, now));
            return Ok(true);
        }
        Ok(!self.raise_fence(*id, namespaces, vec![Cover::new(*pattern, tags)?], now)?.contains(&true))
    }

    /// Raises one fence for several selectors. Returns for each whether an item that it covers is held.
    ///
    /// # Errors
    /// The request is malformed, or the namespace has too many fences.
    pub fn shared_fence(&self, request: &SharedFenceRequest<'_>, now: Now) -> Result<Vec<bool>, Fault> {
        if request.selectors.len() > SELECTORS_MAX {
            return Err(Fault::Malformed);
        }
        let covers = request.selectors.iter().map(|selector| Cover::new(selector.pattern, &selector.tags));
        self.raise_fence(request.id, &[request.namespace], covers.collect::<Result<_, _>>()?, now)
    }

    /// Lifts a fence. Returns whether it was still up.
    pub fn lift_fence(&self, namespace: NamespaceId, id: (RouterId, u64), now: Now) -> bool {
        let mut all = self.shared.fences.0.write();
        let lifted = all.get_mut(&namespace).and_then(|fences| fences.extract_if(.., |fence| fence.id == id).next());
        lifted.is_some_and(|fence| now.mono_ms < fence.ends_at_ms)
    }

    /// Returns for each cover whether one of its items is held.
    fn raise_fence(
        &self,
        id: (RouterId, u64),
        namespaces: &[NamespaceId],
        covers: Vec<Cover>,
        now: Now,
    ) -> Result<Vec<bool>, Fault> {
        let mut is_held = vec![false; covers.len()];
        let fence = Arc::new(Fence { id, covers, ends_at_ms: now.mono_ms + HOLD_MS });
        namespaces.iter().try_for_each(|namespace| self.shared.fences.raise(*namespace, &fence))?;
        let view = self.view.load();
        let keys = namespaces.iter().flat_map(|namespace| Backend::ALL.iter().map(|backend| (*namespace, *backend)));
        let spaces: Vec<u16> =
            keys.filter_map(|(namespace, backend)| Some(view.space(namespace, backend)?.number)).collect();
        self.shards.iter().for_each(|shard| shard.lock().stop_renewals(&fence, &spaces, now.mono_ms, &mut is_held));
        Ok(is_held)
    }
}

impl Shard {
    /// Keeps the holds on covered items from being renewed, which bounds the wait for them. Marks their covers in `is_held`.
    fn stop_renewals(&mut self, fence: &Fence, spaces: &[u16], now_ms: u64, is_held: &mut [bool]) {
        let mut covered = Vec::new();
        let may_carry =
            |hold: &Hold| spaces.contains(&hold.space) && hold.purpose.may_carry_data() && !hold.is_over(now_ms);
        for (hash, hold) in self.holds.iter().filter(|(_, hold)| may_carry(hold)) {
            let item = self.find(hold.space, hash, hold.key.as_bytes()).filter(|_| hold.staged.base.is_some());
            let Some(item) = item.map(|at| self.slots.get(at).block()).filter(|item| fence.covers(item)) else {
                continue;
            };
            fence.covers.iter().zip(&mut *is_held).for_each(|(cover, is_held)| *is_held |= cover.has(item));
            covered.push(hash);
        }
        for hash in covered {
            self.holds.get_mut(hash).into_iter().for_each(|hold| hold.is_fenced = true);
        }
    }
}
