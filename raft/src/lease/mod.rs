//! The lease rules: which nodes may serve, and until when. This module has no clock, IO or openraft; `leasing` runs it
//! on a real node.
//!
//! A lease is a node's right to serve the ranges that the cluster state assigns to it. The node counts 98 % of the
//! lease from the moment it sent the request, and the leader counts 102 % from the moment the request arrived. So a
//! lease that has expired for the leader has also expired for the node. Only then does the leader remove the node from
//! a range without its consent.
//!
//! ```text
//! node:    Holder     until when this node may serve, by its own clock
//! leader:  LeaseBook  who holds a lease, and who may get one ──→ Leases, the input of the leader's duties
//! voter:   Followed   how long ago this voter last heard the leader of an earlier term
//! ```
//!
//! | rule | invariant | enforced in |
//! | --- | --- | --- |
//! | L1 | A node serves only under a lease, and is removed only after that lease has ended. | `holder`, `margin`, [`LeaseBook::take_from`] |
//! | L2 | A grant needs a majority's confirmation of the leader, in a round that began after the request arrived. | [`LeaseBook::renew`] |
//! | L3 | A leader grants and proposes nothing until it has applied the log that it started with. | [`LeaseBook::is_caught_up`] |
//! | L4 | A node gets no lease while an entry that removes it is in flight. | [`LeaseBook::take_from`], `taking` |
//! | L5 | A node gets no new lease until it has applied the last entry that concerns it. | [`LeaseBook::admit`] |
//! | L6 | A new leader removes no node until the leases of earlier leaders have expired. | `succession`, `followed` |
//! | L7 | A node keeps its data if it was only unreachable, so a leader that was paused counts no lease as expired. | [`LeaseBook::look`] |
//! | L10 | A lease that the node gives up ends on both sides, and later leases are not affected. | [`Holder::give_up`], [`LeaseBook::take_word`] |
//!
//! The rules are listed in `docs/internals/safety-rules.md`. Reading order: `margin` → `holder` → `account` → `book` →
//! `taking` → `followed`, `succession` → `partition_arbiter` → `standing`.

mod account;
mod book;
mod followed;
mod holder;
mod margin;
mod partition_arbiter;
mod replacement;
mod standing;
mod succession;
mod taking;
#[cfg(test)]
mod tests;

pub use book::{Admission, Beginning, LeaseBook, Taking};
pub use followed::Followed;
pub use holder::{Asked, Holder};
pub(crate) use replacement::{Replacement, check_replacement};
pub use standing::{Leases, Standing};
pub use taking::taken_from;
