//! The administration endpoints, one module per topic.
//!
//! A topic keeps its routes, request and response types and handlers together. A small topic is one file.

mod analytics;
mod api_keys;
mod audit;
mod backup;
pub mod cluster;
mod conditions;
pub(crate) mod config;
mod diagnostics;
mod document;
mod health;
mod namespaces;
mod notifications;
pub mod pages;
pub(crate) mod stats;
mod whoami;
mod write_behind;

use ringhold_rest_core::{definition::Endpoint, parse::Limits};

/// Returns the definitions of all administration endpoints except the pages.
pub fn definitions(limits: &Limits) -> impl Iterator<Item = Endpoint> {
    let groups: [Vec<Endpoint>; _] = [
        stats::definitions().into(),
        config::definitions(limits).into(),
        document::definitions().into(),
        analytics::definitions().into(),
        diagnostics::definitions(limits).collect(),
        write_behind::definitions().into(),
        namespaces::definitions().into(),
        notifications::definitions().into(),
        api_keys::definitions().into(),
        audit::definitions().into(),
        whoami::definitions().into(),
        cluster::definitions().collect(),
        backup::definitions().into(),
        health::definitions().into(),
    ];
    groups.into_iter().flatten()
}
