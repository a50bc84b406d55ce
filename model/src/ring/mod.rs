//! Computes the plan, which is where each range *should* be placed. It uses consistent hashing with bounded loads,
//! zones and weights.
//!
//! ```text
//! nodes ──► Table (points on the hash ring, by weight) ──► walk clockwise from a range's start ──► replicas
//!                                                            skips: full nodes, zones already used
//! ```
//!
//! Placement is a deterministic function. Only the leader calls it; Raft stores the result, and all other processes
//! look it up. Given the previous placement, [`place`] moves as few replicas as it can. In this folder, a range's
//! *owners* are all its replicas.
//!
//! Reading order: `table` → `quota` → `place`.

mod hasher;
mod place;
mod quota;
mod table;

pub use place::{Candidate, Placement, place};
pub use quota::{Quota, quotas};
