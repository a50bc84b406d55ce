//! Every replicated state satisfies the state machine's own invariants.

use crate::{determinism::now_ms, world::World};

/// The applied index of the last state that was checked.
#[derive(Default)]
pub(super) struct Invariant(u64);

impl Invariant {
    pub(super) fn check(&mut self, world: &World) -> Vec<String> {
        let state = world.state();
        if state.applied == self.0 {
            return Vec::new();
        }
        self.0 = state.applied;
        state.broken_invariants().into_iter().map(|broken| format!("{} {broken}", now_ms())).collect()
    }
}
