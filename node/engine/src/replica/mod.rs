//! The replication state machine of one range on one node: its role, its tail of effects, the progress of its members,
//! and the results of recent writes.
//!
//! The code has no IO, clock or locks. The engine calls it under the shard's lock and carries out the [`Output`]s that
//! it returns. The type of an effect is a parameter, so nothing here knows about tables or connections. Decision 5
//! explains the protocol.
//!
//! Invariants, by their numbers in `docs/internals/safety-rules.md`:
//! - S1: effects are numbered without gaps across epochs. A replica applies them in order, once, and only within one
//!   membership.
//! - S4: operation ids and results are replicated, so a retried write is applied once.
//! - S5: an effect is committed only when every member that must acknowledge it has done so.
//! - C1: a pending member is promoted only when it already has to acknowledge writes and has every committed effect.
//! - C2: a new primary serves only after every in-sync member has promised and holds the longest tail.
//! - C3: a replica is removed only after it has confirmed that it no longer serves.
//! - C9: the records of an ended membership may be retained, but only a fill makes them part of a replica again.
//! - L9: an unresponsive member is excluded only when a request has to wait for it.
//!
//! Reading order: `range` → `message` → `follow` (the replica's side) → `lead` (the primary's side) → `operations` →
//! `retention` → `direct`.

mod direct;
mod follow;
mod lead;
pub mod message;
mod operations;
mod range;
mod retention;

pub use follow::{Disposition, Refusal};
pub use lead::{Addressee, MembershipProposal, Next, Silences};
pub use operations::{Admission, KeptReply, Members, OpResult, Operations};
pub use range::{Entry, Keyed, Output, Range, Role, Submitted, TAIL_MAX};
