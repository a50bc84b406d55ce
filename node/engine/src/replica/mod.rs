//! One range at one node: role, history of effects, what members have, remembered results. Plain code without IO, clock or
//! locks; the engine holds it under the shard's lock, and the links carry what it has to say. The protocol: docs/adr/0005.
//!
//! Knows nothing of tables, blocks and connections: an effect is whatever the engine makes it.

mod direct;
mod follow;
mod lead;
pub mod message;
mod operations;
mod range;

pub use follow::{Disposition, Refusal};
/// An alias of [`MembershipProposal`].
pub use lead::MembershipProposal as Wish;
pub use lead::{Addressee, MembershipProposal, Next, Silences};
pub use operations::{Admission, KeptReply, Members, OpResult, Operations};
pub use range::{Entry, Keyed, Output, Range, Role, Submitted, TAIL_MAX};
