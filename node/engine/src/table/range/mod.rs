//! A shard's state for each range, apart from its records: the effects, the requests that wait for commits, and the
//! queues of messages to send.
//!
//! It connects the state machine in `crate::replica` to the table. Responses (rule S5) and change events (rule F1) are
//! held here until their effects are committed.
//!
//! Reading order: `state` → `effect`, `record`, `delta` → `commit` → `outbox`, `shortage` → `sums`, `fills`,
//! `unreported`.

pub(crate) mod commit;
pub(crate) mod delta;
pub(crate) mod effect;
pub(crate) mod fills;
pub(crate) mod outbox;
pub(crate) mod record;
pub(crate) mod shortage;
pub(crate) mod state;
pub(crate) mod sums;
pub(crate) mod unreported;

pub use self::commit::*;
pub(crate) use self::{effect::*, outbox::*, record::*, shortage::*, state::*};
