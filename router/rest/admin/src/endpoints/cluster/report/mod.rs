//! Computes the operator's responses from the reports of the nodes and the leader.
//!
//! Reading order: `node_report` -> `layout_diff` -> `transfer` -> `pace` -> `safety` -> `status`.

mod layout_diff;
mod links;
mod node_report;
mod pace;
mod safety;
mod status;
mod transfer;

pub use layout_diff::{goal, layout_diff};
pub use node_report::{Amount, Holdings, NodeReport, NodeReports};
pub use pace::Paces;
pub use safety::safety;
pub use status::ClusterView;
pub use transfer::{bytes_sent, transfers};

#[cfg(test)]
mod tests;
