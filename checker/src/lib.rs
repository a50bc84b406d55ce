//! An explicit-state model checker for Ringhold's replication protocol. It visits every interleaving of small
//! scenarios, breadth-first.
//!
//! The model has one range, one or two keys, two or three nodes and a few operations. The network delays, reorders and
//! loses messages; nodes crash and lose their memory, or stop and save it; leases expire at any time; and Raft entries are committed
//! immediately but applied late. In every state, the checker reads from every node that would serve the read, and
//! requires that none returns anything older than what was acknowledged or read before. A
//! [`Mutation`](mutation::Mutation) breaks one rule of the protocol, and the checker must then find a counterexample.
//!
//! The correct protocol must also satisfy invariants that clients cannot observe: a replica without a value knows of
//! the last removal, in-sync members hold prefixes of one history and have equal tables at equal positions, and a
//! filled replica's digest matches the primary's. A mutation counts as caught only if a client can observe the
//! violation.
//!
//! Assumptions and simplifications:
//! - Raft is correct, so entries are committed in one order. Entries that revoke roles are proposed and committed in
//!   separate steps, and the leader may change or restart in between.
//! - A message waits only until its receiver has applied the entry for its epoch and membership. Real messages wait for
//!   the sender's whole view, which is stricter, so the results carry over.
//! - A handover does not wait for the former primary to drain. The new primary needs its promise anyway, and draining
//!   only spares clients an unknown outcome.
//! - Scenarios whose names begin with `pause` or `two pauses` follow rule L9. All others follow rule L7, as real nodes
//!   do for a member that is not expected back, such as one that was unreachable for too long.
//! - Nodes retain records (rule C9) only in the scenarios whose names contain `return`.
//!
//! Not modelled: time (a lease may expire at any step), liveness other than the dead ends of rule L9, expiry, backends
//! and batches. `docs/internals/safety-rules.md` lists the rules, and `checker/README.md` shows what goes wrong without
//! each.
//!
//! Reading order: `model` → `state` (`range`, `node`, `primary`, `message`, `leader`) → `steps` → `observe` →
//! `explore`.
//!
//! Transactions on several keys have their own model in [`holds`], which shares only the search with this one.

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
