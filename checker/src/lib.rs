//! Ringhold's protocol of copies as an explicit-state model: every order of events of small scenarios is visited,
//! breadth-first.
//!
//! One range, one or two keys, two or three nodes, a handful of operations; a network that delays, reorders and loses;
//! nodes that crash with their memory; leases that end at any time; a Raft log whose entries are committed at once and
//! applied late. In every state everyone who would answer is read, and nothing older may be seen than what was
//! acknowledged or read before. Each rule of the protocol can be broken by a [`Mutation`](mutation::Mutation), and the
//! model then finds what goes wrong.
//!
//! The correct protocol is held to more than clients can tell: a copy without a value knows of the last removal, in-sync members hold the
//! beginning of one history and at the same place the same table, and a copy's digest is the primary's after its last chunk. A broken one
//! counts as caught only by what a client sees.
//!
//! Raft is taken to be correct: entries are committed in one order. What takes roles is proposed and committed in two steps, and leaders
//! change or restart in between. Messages wait for the receiver's entry of their epoch and membership alone, which is less than the view
//! index of the real ones, so what holds here holds there. A handover does not wait until the former primary has drained: the next one needs
//! its promise anyway, and draining only saves clients an answer of unknown outcome. Scenarios whose names begin with `pause` or `two
//! pauses` follow rule L9, all others L7, as the data plane does beside older releases and with nodes that were away for too long.
//!
//! Deliberately absent: time (a lease ends when the adversary says so), liveness but for the dead ends of rule L9, expiry,
//! backends, batches. `docs/correctness.md` has the rules, and `checker/README.md` what goes wrong without each.
//!
//! Reading order: `model` → `state` (`range`, `node`, `primary`, `message`, `leader`) → `steps` → `observe` →
//! `explore`.
//!
//! Transactions on several keys have a model of their own in [`holds`], which shares only the search with this one.

pub mod explore;
pub mod fingerprint;
pub mod holds;
pub mod ids;
pub mod leader;
pub mod list;
pub mod message;
pub mod model;
pub mod mutation;
pub mod node;
pub mod observe;
pub mod primary;
pub mod prune;
pub mod range;
pub mod record;
pub mod report;
pub mod scenario;
mod search;
pub mod state;
pub mod step;
pub mod steps;
pub mod trace;
