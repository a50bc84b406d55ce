//! What only the leader does: it brings the Raft membership, the plan, and who holds which range in line with the replicated
//! state and with who lives.
//!
//! ```text
//! members  one step of the Raft membership at a time ── voters
//! work     the commands that are due ── duties ── plan, copies, evacuation, loss, silences, bursts
//! urgent   those that ranges wait for ── duties ── primaries, loss, evacuation
//! ```
//!
//! Both `work` and `urgent` pass their commands through `handovers`, which holds back planned handovers until no transaction is in the way.
//!
//! Plain functions look at the facts and say what is next; loops do it under a timeout and look again. Nothing is
//! remembered but for how long something has been so, so a new leader simply goes on.

mod bursts;
mod copies;
mod duties;
mod evacuation;
mod facts;
mod handovers;
mod level;
mod loss;
mod members;
mod plan;
mod primaries;
mod silences;
#[cfg(test)]
mod tests;
mod urgent;
mod voters;
mod work;

pub use duties::{Duties, urgent};
pub use facts::Facts;
pub use handovers::Handovers;
pub(crate) use members::run as keep_members;
pub(crate) use urgent::run as do_urgent;
pub(crate) use work::run as do_duties;
