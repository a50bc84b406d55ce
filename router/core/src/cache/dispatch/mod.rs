//! From operations to nodes and back: plan by owner, fan out, plan again where the layout moved on, put in order.
//!
//! Every wait is bounded by the request's deadline. Retries happen here and nowhere else. Only the cache sees a dispatcher, no front does.
//!
//! Reading order: `dispatcher` -> `first` (nearly every request) with `batch` and `reply` -> `run` (everything else that can happen to an
//! operation), with its decisions in `pending`, `plan` and `verdict` and its knowledge in `health`, `latency` and `budget` -> `fan_out`,
//! `scan` -> `ask` -> `claims`, `key_wait` -> `propose`, `lease_holders`, `clear`, `fence`.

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
mod fence;
mod first;
mod flight;
mod health;
mod key_wait;
mod latency;
mod lease_holders;
#[cfg(any(test, feature = "mock-cluster"))]
#[doc(hidden)]
pub mod mock_cluster;
mod nodes;
mod op_window;
mod own_writes;
mod pending;
mod plan;
mod propose;
mod reply;
mod run;
mod scan;
#[cfg(test)]
mod tests;
mod verdict;

pub(crate) use ask::Told;
pub use clear::Afterwards;
pub use counters::Counters;
pub use coverage::Coverage;
pub(crate) use dispatcher::Dispatcher;
pub(crate) use dispatcher::Scope;
pub use fan_out::Filter;
pub(crate) use fan_out::Part;
pub(crate) use nodes::Nodes;
pub use own_writes::OwnWrites;
pub use pending::Reads;
pub use scan::{Entry, Page, PageRequest, Tagged};
pub(crate) use scan::{FirstKeys, Total};
