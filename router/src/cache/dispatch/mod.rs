//! From operations to nodes and back: plan by owner, fan out, plan again where the layout moved on, put in order.
//!
//! Every wait is bounded by the request's deadline. Retries happen here and nowhere else. Only the cache sees a dispatcher, no front does.
//!
//! Reading order: `dispatcher` -> `first` (nearly every request) with `batch` and `reply` -> `run` (everything else that can happen to an
//! operation), with its decisions in `pending`, `plan` and `verdict` and its knowledge in `health`, `latency` and `budget` -> `fan_out`,
//! `scan` -> `ask` -> `claims` -> `propose`, `lease_holders`, `clear`.

mod ask;
mod batch;
mod budget;
mod catch_up;
mod claims;
mod clear;
mod counters;
mod coverage;
mod dispatcher;
mod fan_out;
mod first;
mod flight;
mod health;
mod latency;
mod lease_holders;
mod nodes;
mod op_window;
mod pending;
mod plan;
mod propose;
mod reply;
mod run;
mod scan;
#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) mod twin;
mod verdict;

pub(crate) use ask::Told;
pub(crate) use clear::Afterwards;
pub(crate) use counters::Counters;
pub(crate) use coverage::Coverage;
pub(crate) use dispatcher::{Dispatcher, Scope};
pub(crate) use fan_out::{Filter, Part};
pub(crate) use nodes::Nodes;
pub(crate) use pending::Reads;
pub(crate) use scan::{Entry, FirstKeys, Page, PageRequest, Tagged, Total};
