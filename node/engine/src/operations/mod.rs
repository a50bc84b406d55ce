//! Reads and writes of single keys, as a range's primary executes them.
//!
//! Every write takes the same steps under its shard's lock. It is admitted (`admission`), evaluated against the current
//! record, given room within the quota and the limits (`room`), and ordered as an effect (`finish`). Its response then
//! waits until the effect is committed.
//!
//! Invariants, by their numbers in docs/internals/safety-rules.md:
//!
//! - Only a node with a lease serves (L1), and a read checks the lease under the lock that it reads under (L8).
//! - A retried write is applied once and gets its original result (S4).
//! - A write is evaluated against all earlier writes, but reads see only committed ones (S5).
//! - Operations on a key that a transaction holds wait for the hold to end (S6).
//! - An intent is applied if, and only if, its transaction has a decision (S8, S9).
//!
//! Reading order: `point` and `slices` (the entry points), `work`, `actions`, `reads`, the three shared steps above, then
//! the direct writes `write`, `delete` and `edit`. Everything else works on a staged copy of the record: `stage`, `steps`,
//! `keyspace`, `run`, `transact` and `commit`. A transaction ends in `intents`, `decisions` and `transact_commit`.
//! A change of a stored item is staged (`change`), stored in its backend by the
//! node (`stored`), and committed (`change_commit`). `prepare` checks a plain set or delete of such an item in advance, and
//! `overwrite` reserves the room for a write that first removes a row.

mod actions;
mod admission;
pub(super) mod change;
mod change_commit;
pub(super) mod check;
mod claim;
mod commit;
pub(super) mod context;
pub(super) mod decisions;
pub(super) mod deferred;
mod delete;
mod draft;
mod edit;
mod finish;
mod increment;
mod intents;
pub(super) mod interrupted;
mod keep_ttl;
mod key_wait;
mod keyspace;
mod lookups;
mod members;
mod naming;
pub(super) mod overwrite;
pub(super) mod point;
pub(super) mod prepare;
mod reads;
mod room;
mod run;
mod script;
pub(super) mod slices;
mod stage;
mod steps;
pub(super) mod stored;
mod stored_copy;
mod superseded;
mod transact;
mod transact_commit;
mod transaction_step;
pub(super) mod turns;
pub(super) mod values;
pub(super) mod work;
pub(super) mod write;
