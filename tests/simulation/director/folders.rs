//! Replaces one node's data folder with an earlier copy or with an empty one, while the other voters have a leader.

use rand::RngExt as _;

use super::{DOWN_MS, Director, SHORT_MS, operator::Newcomer};
use crate::{convergence::convergence_problems, determinism::now_ms, scenario::Trouble, world::World};

/// The longest wait for a healthy cluster, after which the replacement is given up.
const WAIT_MAX_MS: u64 = 15_000;

/// The step that a replacement has reached.
#[derive(Clone, Copy)]
pub(super) enum Replacement {
    Wanted {
        trouble: Trouble,
        until_ms: u64,
    },
    /// The node at this index is down, and will start on the copy.
    Crashed {
        at: usize,
        until_ms: u64,
    },
    /// The node at this index runs on the copy. It either joins or refuses the folder.
    Restored {
        at: usize,
    },
    /// A node with an empty folder is registering.
    Wiped,
}

impl Replacement {
    pub(super) fn wanted(trouble: Trouble) -> Self {
        Self::Wanted { trouble, until_ms: now_ms() + WAIT_MAX_MS }
    }
}

impl Director {
    /// Takes the next step of the running replacement, if it is due.
    pub(super) fn replace_folder(&mut self, world: &mut World, is_healed: bool) {
        let Some(step) = self.replacement.filter(|_| now_ms().is_multiple_of(10)) else { return };
        self.replacement = match step {
            Replacement::Wanted { .. } | Replacement::Crashed { .. } if is_healed => None,
            Replacement::Wanted { trouble, .. } if self.is_healthy(world) => self.lose_folder(world, trouble),
            Replacement::Wanted { until_ms, .. } => (now_ms() < until_ms).then_some(step),
            Replacement::Crashed { at, until_ms } if now_ms() >= until_ms && world.leader_host().is_some() => {
                world.trace.log(now_ms(), "restores", &world.nodes[at].id);
                world.nodes[at].restore_folder();
                world.start_node(at);
                Some(Replacement::Restored { at })
            }
            Replacement::Crashed { .. } => Some(step),
            Replacement::Restored { at } => match world.nodes[at].process.as_ref().map(|process| &process.control) {
                Some(control) if control.is_folder_outdated() => Some(self.wipe(world, at)),
                Some(control) if !control.is_ready() => Some(step),
                _ => None,
            },
            Replacement::Wiped => self.joining.is_some().then_some(step),
        };
    }

    /// Returns whether no fault is in effect, and any one node can be lost.
    fn is_healthy(&self, world: &World) -> bool {
        let has_all_voters = world.nodes.iter().all(|machine| {
            let voters = machine.process.as_ref().map(|process| process.control.status().voters).unwrap_or_default();
            voters.len() >= 3 && voters.iter().all(|id| world.place(*id).is_some())
        });
        let is_quiet = self.endings.is_empty() && !self.has_leaving_node() && self.joining.is_none();
        is_quiet && has_all_voters && convergence_problems(world, false).is_empty()
    }

    fn lose_folder(&mut self, world: &mut World, trouble: Trouble) -> Option<Replacement> {
        let at = self.random.random_range(0..world.nodes.len());
        let has_copy = world.nodes[at].copy.is_some();
        // These copies are taken while their nodes run. The others are taken after a clean stop.
        world.nodes.iter_mut().filter(|machine| machine.copy.is_none()).for_each(|machine| machine.copy_folder());
        if trouble == Trouble::Wipe {
            return Some(self.wipe(world, at));
        }
        has_copy.then(|| {
            world.crash_node(at, true);
            let down_ms = if self.random.random_bool(0.5) { DOWN_MS } else { SHORT_MS };
            Replacement::Crashed { at, until_ms: self.until(down_ms) }
        })
    }

    /// Ends a node for good, and registers a new one at its address. No index of a node is held at this time.
    fn wipe(&mut self, world: &mut World, at: usize) -> Replacement {
        world.crash_node(at, true);
        let machine = world.nodes.remove(at);
        world.trace.log(now_ms(), "wipes", &machine.id);
        self.joining = Some(Newcomer { host: machine.host, address: machine.address, birth: 1_000 + now_ms() });
        Replacement::Wiped
    }
}
