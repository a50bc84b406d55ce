//! The spaces whose records still have to move to the lists of a new policy or pool. `eviction/switch.rs` moves them.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::{Mutex, MutexGuard};

use crate::table::space::SpaceInfo;

/// The pending switches. Any thread may add one, but only one thread at a time takes them out, so that they are applied
/// in arrival order and the latest config wins.
#[derive(Debug, Default)]
pub(crate) struct SwitchQueue {
    pending: Mutex<VecDeque<Switch>>,
    /// A [`Drain`] holds this lock.
    draining: Mutex<()>,
}

/// A pending move of a space's records to the lists of a new policy or pool.
#[derive(Debug)]
pub(crate) struct Switch {
    pub info: Arc<SpaceInfo>,
    /// Whether the LFU priorities must be recomputed.
    pub aging_changed: bool,
}

/// The exclusive right to apply switches. It yields the pending ones, including those that are added meanwhile.
pub(crate) struct Drain<'a> {
    pending: &'a Mutex<VecDeque<Switch>>,
    _exclusive: MutexGuard<'a, ()>,
}

impl SwitchQueue {
    /// Adds a switch, and returns whether it is the only pending one.
    pub(crate) fn push(&self, switch: Switch) -> bool {
        let mut pending = self.pending.lock();
        pending.push_back(switch);
        pending.len() == 1
    }

    /// Adds a switch of a space's policy, unless one with the same settings is pending.
    pub(crate) fn push_if_absent(&self, info: &Arc<SpaceInfo>) {
        let mut pending = self.pending.lock();
        if !pending.iter().any(|switch| Arc::ptr_eq(&switch.info, info)) {
            pending.push_back(Switch { info: info.clone(), aging_changed: false });
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pending.lock().is_empty()
    }

    /// Waits until no other thread is applying switches.
    pub(crate) fn drain(&self) -> Drain<'_> {
        Drain { pending: &self.pending, _exclusive: self.draining.lock() }
    }

    /// Returns `None` if another thread is applying switches.
    pub(crate) fn try_drain(&self) -> Option<Drain<'_>> {
        Some(Drain { pending: &self.pending, _exclusive: self.draining.try_lock()? })
    }

    /// Returns whether a thread is applying switches. It takes no lock, so a shard may be locked.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.is_locked()
    }
}

impl Iterator for Drain<'_> {
    type Item = Switch;

    fn next(&mut self) -> Option<Switch> {
        self.pending.lock().pop_front()
    }
}
