//! Eviction that makes room at a replica.
//!
//! A copy cannot make room for itself, since only the primary orders the end of a range's records; why that cannot be left to chance says
//! ADR 16. Of a record that does not fit:
//!
//! ```text
//! copy      what follows in the message may make room (follow, plan)
//!           its node lets go of what it leads, while that is more than its share (request)
//! primary   waits for removals on their way, else evicts the first of all that it leads and the copy has (cross_range);
//!           where the range holds much, or that helped nobody, of the range itself (in_range)
//! ```
//!
//! A node that is full of copies and leads nothing that could go asks the primary of most of them (`request`). A large record that
//! is in use is evicted only when all of this has failed (`eviction/large.rs`).

pub(super) mod cross_range;
mod in_range;
mod request;
