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

pub(crate) use layout_diff::{goal, layout_diff};
pub(crate) use node_report::{Amount, Holdings, NodeReport, NodeReports};
pub(crate) use pace::Paces;
pub(crate) use safety::safety;
pub(crate) use status::ClusterView;
pub(crate) use transfer::{bytes_sent, transfers};

#[cfg(test)]
mod tests;
