//! The sandbox that runs Redis Lua scripts on Luau.
//!
//! This crate has no keyspace, IO or clock. A [`Run`] is a coroutine that yields each `redis.call` to its caller, the
//! *driver*, and is resumed with the encoded reply. A node drives it synchronously under a shard lock, and a router
//! drives it across awaits.
//!
//! ```text
//!  Pool::compile ─▶ Script ─▶ Pool::start ─▶ Step::Call ─▶ Run::resume ─▶ … ─▶ Step::Done or Step::Exceeded
//! ```
//!
//! Scripts are untrusted. They see a frozen copy of a few libraries (`prelude.luau`), and their work is charged to a
//! [`Budget`].
//!
//! Reading order: `script` → `pool` → `run` → `interpreter` → `budget`, `hook` → `convert`, `libraries`.

mod budget;
mod convert;
mod hook;
mod interpreter;
mod libraries;
mod pool;
mod run;
mod script;
#[cfg(test)]
mod tests;

pub use budget::{Budget, Limit, Pace};
pub use pool::Pool;
pub use run::{Call, Invocation, Run, Step};
pub use script::{Script, Sha1, TEXT_BYTES_MAX};
