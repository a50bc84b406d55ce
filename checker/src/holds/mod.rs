//! A model of transactions on several keys: two-phase commit on holds in the primaries' memory (`docs/adr/0022-commands-run-at-their-owners.md`).
//!
//! There are two or three keys, each in a range of its own, up to two transactions, a client that reads keys one after the other, and a
//! client that writes one key. Requests are delayed, reordered and duplicated. The replicas' acknowledgement of an effect is a step of its
//! own. A scenario may add a planned handover, an invalidation, and faults.
//!
//! The model takes from the replication model that a range has one primary at a time, and that a new primary has every committed effect
//! and some prefix of the others. It simplifies three things:
//!
//! - Staging is not a message. The commit carries the value that the transaction computed from its grants.
//! - A response reaches the router at once, or never. A late response would only delay the router's next requests, which the network does
//!   anyway, and its reply to the client, which makes the history easier to explain.
//! - A single read or write that waits for a key is a step that is not enabled, which allows every order that a queue could produce.
//!
//! Reading order: `scenario` → `state` → `step` → `router` and `owner` → `history` → `explore`. The scenarios with intents have their own
//! state and steps in `intents`.

mod explore;
mod history;
mod intents;
mod mutation;
mod owner;
mod router;
mod scenario;
mod state;
mod step;

pub use explore::{Exploration, Verdict, explore};
pub use history::Violation;
pub use mutation::Mutation;
pub use scenario::{SCENARIOS, Scenario};
