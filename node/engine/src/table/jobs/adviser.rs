//! The node's simulations. The engine's top-level `adviser.rs` advances them.

use parking_lot::Mutex;

use crate::simulation::Simulations;

/// The simulations, if they are enabled. One thread at a time works on them.
#[derive(Debug, Default)]
pub(crate) struct Adviser(Mutex<Option<Box<AdviserState>>>);

/// The simulations, with the applied index of the last view that they have followed.
#[derive(Debug)]
pub(crate) struct AdviserState {
    pub simulations: Simulations,
    pub view_index: u64,
}

impl Adviser {
    pub(crate) fn enable(&self) {
        *self.0.lock() = Some(Box::new(AdviserState { simulations: Simulations::new(), view_index: 0 }));
    }

    /// Runs `work` under the lock. Its argument is `None` if the simulations are disabled.
    pub(crate) fn with_state<T>(&self, work: impl FnOnce(Option<&mut AdviserState>) -> T) -> T {
        work(self.0.lock().as_deref_mut())
    }

    /// Runs `work` under the lock, unless the simulations are disabled or another thread is working on them.
    pub(crate) fn try_with_state<T>(&self, work: impl FnOnce(&mut AdviserState) -> T) -> Option<T> {
        self.0.try_lock()?.as_deref_mut().map(work)
    }
}
