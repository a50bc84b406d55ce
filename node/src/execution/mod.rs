//! Executes requests in the engine without keeping a worker for long, and charges their time to their namespaces. It
//! knows neither the calls of the data channel nor the backends.
//!
//! Reading order: `executor` → `job` → `slices`, `threads` → `waiting` → `walks` → `writing`, `accounts`,
//! `assignments` → `active_workers`, `warm_ups`.

pub(crate) mod accounts;
pub(crate) mod active_workers;
pub(crate) mod assignments;
mod executor;
mod job;
pub(crate) mod slices;
pub(crate) mod threads;
pub(crate) mod waiting;
mod walks;
mod warm_ups;
mod writing;

pub(crate) use executor::Executor;
pub(crate) use job::{Job, Terms};
