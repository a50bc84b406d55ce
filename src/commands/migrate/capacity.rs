//! Adds up the capacity that the import previews of all batches need, and compares it with the limits.

use std::collections::BTreeMap;

use ringhold_model::key::DEFAULT_NAMESPACE;
use serde::{Deserialize, Serialize};

use crate::units;

/// One limit on one node, as a preview of an import reports it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Limit {
    name: String,
    scope: String,
    /// The namespace in which the limit is set.
    #[serde(default)]
    namespace: String,
    backend: String,
    node: u64,
    setting: u64,
    usable: u64,
    used: u64,
    needed: u64,
}

impl Limit {
    pub(super) fn fits(&self) -> bool {
        self.needed == 0 || self.used + self.needed <= self.usable
    }

    fn fullness(&self) -> f64 {
        (self.used + self.needed) as f64 / self.usable.max(1) as f64
    }

    /// Describes how full the limit will be, and how to raise it if the items do not fit.
    pub(super) fn describe(&self) -> String {
        let Self { name, namespace, backend, node, .. } = self;
        let amount = |count: u64| if name == "max_memory" { units::bytes(count) } else { count.to_string() };
        let (place, flag) = match self.scope.as_str() {
            "node" => (String::new(), String::new()),
            "quota" => (format!(" in the quota of namespace {namespace}"), String::new()),
            _ => (format!(" of namespace {namespace}"), format!(" -n {namespace}")),
        };
        let (total, usable) = (amount(self.used + self.needed), amount(self.usable));
        let text = format!(
            "{name}{place} is {}: node {node} would hold {total} of the {usable} that it can",
            amount(self.setting)
        );
        // Suggest 25 % more than is needed, to allow for growth.
        let enough = (self.setting as f64 * self.fullness() * 1.25).ceil() as u64;
        let enough = if name == "max_memory" { format!("{}MiB", enough.div_ceil(1 << 20)) } else { enough.to_string() };
        let backend = if backend == "memory" { String::new() } else { format!(" --backend {backend}") };
        match self.scope.as_str() {
            _ if self.fits() => text,
            "quota" => format!("{text}. Raise the quota to {enough}"),
            _ => format!("{text}. Add nodes, or run `ringhold{flag} config set {name}={enough}{backend}`"),
        }
    }
}

/// The limits of all nodes, by setting and then by node.
#[derive(Debug, Default)]
pub(super) struct Capacity(BTreeMap<[String; 4], BTreeMap<u64, Limit>>);

impl Capacity {
    /// Adds the limits from the preview of one batch in `namespace`.
    pub(super) fn add(&mut self, namespace: &str, limits: Vec<Limit>) {
        for mut limit in limits {
            // A limit of the whole node applies to all namespaces together, so add up their needs under one name.
            limit.namespace = if limit.scope == "node" { DEFAULT_NAMESPACE } else { namespace }.to_owned();
            let setting = [&limit.scope, &limit.namespace, &limit.backend, &limit.name].map(String::clone);
            let nodes = self.0.entry(setting).or_default();
            limit.needed += nodes.get(&limit.node).map_or(0, |earlier| earlier.needed);
            nodes.insert(limit.node, limit);
        }
    }

    /// Returns each limit as it applies on its fullest node.
    pub(super) fn tightest(&self) -> Vec<&Limit> {
        let order = |one: &&Limit, other: &&Limit| {
            other.fits().cmp(&one.fits()).then(one.fullness().total_cmp(&other.fullness()))
        };
        self.0.values().filter_map(|nodes| nodes.values().max_by(order)).collect()
    }
}
