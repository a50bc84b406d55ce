//! Runs Redis commands and transactions: at the key's owner in one step if there is one key, and under holds if there are several.
//!
//! ```text
//! execute ── one key ──▶ program at the owner
//!    │                        │ declined
//!    ▼                        ▼
//! Transaction: acquire ▶ stage ▶ prepare ▶ confirm ▶ decide ▶ apply
//! ```
//!
//! Decisions 22 and 63 explain the protocol, and rules S6 to S9 apply. Reading order: `command` → `execute` → `retry` → `attempt`,
//! `keys` → `runner`, `stepwise`, `listing` → `holds`, `commit`, `removals` → `buffer`, `entry`, `write` → `size`, `memory`, `send`.
//! `commit_per_key` and `conditional` serve only while nodes of release 0.6.0 remain.

mod attempt;
mod buffer;
mod command;
mod commit;
mod commit_per_key;
mod conditional;
mod entry;
mod execute;
mod holds;
mod keys;
mod listing;
mod memory;
mod removals;
mod retry;
mod runner;
mod send;
mod size;
mod stepwise;
mod write;

pub use attempt::{Abort, Isolation, Transaction};
pub use command::{Command, CommandProgram, Terms, Watched};
pub(super) use conditional::KeyLocks;
pub use keys::{ISOLATED_KEYS_MAX, KeyIndex};
pub use retry::Attempt;
