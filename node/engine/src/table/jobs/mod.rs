//! The state that the background jobs keep between their steps.
//!
//! Each type keeps its locks and flags private. A job that evicts or moves records needs higher layers, so its steps are
//! a second type there, which borrows the engine. `ARCHITECTURE.md` lists both types of each job.

pub(super) mod adviser;
pub(super) mod dictionary_charges;
pub(super) mod dictionary_schedule;
mod pacing;
pub(super) mod relisting;
pub(super) mod switch_queue;
mod usage_history;

use self::{
    adviser::Adviser, dictionary_charges::DictionaryCharges, pacing::Pacing, switch_queue::SwitchQueue,
    usage_history::UsageHistory,
};

/// The node-wide state of the jobs. It is not part of `Shared`, so that a shard's methods cannot take these locks out of
/// [order](super#lock-order).
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    pub switches: SwitchQueue,
    pub adviser: Adviser,
    pub dictionary_charges: DictionaryCharges,
    pub usage_history: UsageHistory,
    pub pacing: Pacing,
}
