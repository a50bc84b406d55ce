//! The administration endpoints, one module per topic.
//!
//! A topic keeps its routes, request and response types and handlers together. A small topic is one file.

mod analytics;
mod api_keys;
mod audit;
mod backup;
pub(crate) mod cluster;
pub(crate) mod config;
mod health;
mod namespaces;
mod notifications;
pub(crate) mod pages;
pub(crate) mod stats;
mod whoami;
mod write_behind;

use crate::{definition::Call, parse::Limits};

/// Returns the definitions of all administration endpoints except the pages.
pub(crate) fn calls(limits: &Limits) -> impl Iterator<Item = Call> {
    let groups: [Vec<Call>; _] = [
        stats::calls().into(),
        config::calls(limits).into(),
        analytics::calls().into(),
        write_behind::calls().into(),
        namespaces::calls().into(),
        notifications::calls().into(),
        api_keys::calls().into(),
        audit::calls().into(),
        whoami::calls().into(),
        cluster::calls().collect(),
        backup::calls().into(),
        health::calls().into(),
    ];
    groups.into_iter().flatten()
}
