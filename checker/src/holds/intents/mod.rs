//! A model of the commit with replicated intents and one decision (`docs/adr/0063-intents-and-one-decision.md`).
//!
//! It begins where the model of holds has done its work: a router gets its holds one by one, in an order that cannot deadlock.
//! Its requests are then delayed, reordered and duplicated, and each effect is acknowledged in a step of its own. Unlike in that
//! model, the history must be strictly serializable after any fault, except that an invalidation or the loss of a whole range
//! removes keys.
//!
//! A planned handover or a saved restart is a failover that keeps all effects. A pause of a router lets its holds expire, and a
//! pause of a node leaves a former primary behind.
//!
//! Reading order: `state` → `step` → `router` and `range` → `outcome`.

mod outcome;
mod range;
mod router;
mod state;
mod step;

pub(super) use state::{Intents, State};
