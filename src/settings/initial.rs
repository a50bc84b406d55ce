//! The settings that only configure a new cluster, and warnings for those that differ from what a running cluster uses.
//!
//! The replicated configuration always wins: nodes may be started with different settings, and a restart must not undo
//! `ringhold config set`. Only explicitly set values are compared, because a default says nothing about the
//! user's intent. Neither is a value reported that the cluster once had: it did its job, and was replaced on purpose. So
//! the limits that the Compose file and the packages supply need no editing after a `config set`.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Difference, Owner},
    config::{Backend, CacheConfig},
    key::DEFAULT_NAMESPACE,
};
use ringhold_node::Founding;
use serde_json::Value;

use super::read::Reader;

/// The values of a configuration as text, by the name of their field in the API.
pub(crate) type FieldValues = BTreeMap<String, String>;

pub(crate) const DEFAULT_BACKEND: &str = "default_backend";
pub(crate) const RANGES: &str = "ranges";

/// Each setting with the field that it initialises.
const FIELDS: [(&str, &str); 9] = [
    ("CACHE_BACKEND", DEFAULT_BACKEND),
    ("CACHE_STRATEGY", "strategy"),
    ("CACHE_MAX_MEMORY", "max_memory"),
    ("CACHE_MAX_ITEMS", "max_items"),
    ("CACHE_DEFAULT_TTL", "default_ttl"),
    ("CACHE_CLEANUP_INTERVAL", "cleanup_interval"),
    ("CACHE_COMPRESSION_ENABLED", "compression_enabled"),
    ("CACHE_ENCRYPTION_ENABLED", "encryption_enabled"),
    ("RINGHOLD_RANGES", RANGES),
];

/// The values that the revisions in a cluster's history have replaced, each with its field's path in a document.
#[derive(Debug, Default)]
pub(crate) struct FormerValues(BTreeSet<(String, String)>);

impl FormerValues {
    /// Records that the field at `path` once had `value`, which is in the form that the API uses.
    pub(crate) fn insert(&mut self, path: String, value: &Value) {
        self.0.insert((path, value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
    }

    /// Collects those of the cluster itself and of the namespace `default`, which are all that settings initialise.
    fn of(state: &ClusterState) -> Self {
        let is_relevant = |change: &&Difference| match &change.setting.owner {
            Owner::Space(namespace, _) => namespace == DEFAULT_NAMESPACE,
            owner => *owner == Owner::Cluster,
        };
        let changes = state.history.newest_first().flat_map(|revision| &revision.differences);
        let mut former = Self::default();
        for Difference { setting, before, .. } in changes.filter(is_relevant) {
            if let Some(value) = setting.resolved(*before) {
                former.insert(setting.to_string(), &setting.field.plain(value));
            }
        }
        former
    }

    fn contains(&self, backend: Backend, field: &str, value: &str) -> bool {
        let path = match field {
            DEFAULT_BACKEND => format!("cluster.{field}"),
            _ => format!("namespaces.{DEFAULT_NAMESPACE}.backends.{backend}.{field}"),
        };
        self.0.contains(&(path, value.to_owned()))
    }
}

/// The explicitly set values that the cluster's state can override.
#[derive(Clone, Debug)]
pub(crate) struct InitialSettings {
    /// The backend whose configuration these settings describe.
    pub(crate) backend: Backend,
    /// The values of those [`FIELDS`] that were set explicitly.
    wanted: FieldValues,
    /// `RINGHOLD_WEIGHT`, if it was given. `ringhold cluster weight` overrides it.
    weight: Option<u32>,
}

impl InitialSettings {
    pub(super) fn new(reader: &Reader<'_>, founding: &Founding, weight: u32) -> Self {
        let mut wanted = field_values(&founding.config, founding.default_backend, founding.range_bits);
        wanted.retain(|name, _| FIELDS.iter().any(|(setting, field)| field == name && reader.is_given(setting)));
        Self { backend: founding.config.backend, wanted, weight: reader.is_given("RINGHOLD_WEIGHT").then_some(weight) }
    }

    /// Returns whether the user has set any setting that only configures a new cluster.
    pub(crate) fn configures_cluster(&self) -> bool {
        !self.wanted.is_empty()
    }

    /// Returns a warning for each setting of `node` that has no effect in a cluster with this state.
    pub(crate) fn ignored_in(&self, state: &ClusterState, node: NodeId) -> Vec<String> {
        let (Some(namespace), Some(default_backend)) = (state.namespace_id(DEFAULT_NAMESPACE), state.default_backend)
        else {
            return Vec::new();
        };
        let (config, _) = state.config_of(namespace, self.backend);
        let in_force = field_values(&config, default_backend, state.range_bits);
        let mut warnings = self.ignored(&in_force, &FormerValues::of(state));
        let weights = self.weight.zip(state.nodes.get(&node).and_then(|node| node.set_weight));
        warnings.extend(weights.filter(|(wanted, actual)| wanted != actual).map(|(wanted, actual)| {
            format!(
                "RINGHOLD_WEIGHT={wanted} has no effect, because the weight of node {node} was set to {actual}. To apply it, run \
                 `ringhold cluster weight {node} default`"
            )
        }));
        warnings
    }

    /// Returns a warning for each setting that is neither `in_force` nor among the `former` values, with the command
    /// that applies it.
    pub(crate) fn ignored(&self, in_force: &FieldValues, former: &FormerValues) -> Vec<String> {
        let is_default_backend = in_force.get(DEFAULT_BACKEND).is_some_and(|name| name == self.backend.as_str());
        let warning = |(setting, field): (&str, &str)| {
            let (wanted, actual) = (self.wanted.get(field)?, in_force.get(field)?);
            let command = format!("ringhold config set {field}={wanted}");
            let remedy = match field {
                RANGES => "The number of ranges cannot change, except by moving the items to a new cluster".to_owned(),
                _ if is_default_backend || field == DEFAULT_BACKEND => format!("To apply it, run `{command}`"),
                _ => format!("To apply it, run `{command} --backend {}`", self.backend),
            };
            (wanted != actual && !former.contains(self.backend, field, wanted)).then(|| {
                format!(
                    "{setting}={wanted} has no effect, because it only configures a new cluster, and this one has {field}={actual}. \
                     {remedy}. To keep the present value, set {setting}={actual}"
                )
            })
        };
        FIELDS.into_iter().filter_map(warning).collect()
    }
}

fn field_values(config: &CacheConfig, default_backend: Backend, range_bits: u8) -> FieldValues {
    let values = [
        (DEFAULT_BACKEND, default_backend.to_string()),
        ("strategy", config.strategy.to_string()),
        ("max_memory", config.max_memory.to_string()),
        ("max_items", config.max_items.to_string()),
        ("default_ttl", config.default_ttl.to_string()),
        ("cleanup_interval", config.cleanup_interval.to_string()),
        ("compression_enabled", config.compression_enabled.to_string()),
        ("encryption_enabled", config.encryption_enabled.to_string()),
        (RANGES, (1_u32 << range_bits).to_string()),
    ];
    values.into_iter().map(|(field, value)| (field.to_owned(), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Given, build};

    /// Returns the warnings that these settings cause in a cluster that was formed with the defaults.
    fn warnings(settings: &[(&'static str, &str)]) -> Vec<String> {
        warnings_after(settings, &FormerValues::default())
    }

    /// Like [`warnings`], for a cluster that had the `former` values before it was given the defaults.
    fn warnings_after(settings: &[(&'static str, &str)], former: &FormerValues) -> Vec<String> {
        let mut given = Given::default();
        given.add_flags(&settings.iter().map(|(name, value)| (*name, (*value).to_owned())).collect());
        given.add_flags(&[("CACHE_ENCRYPTION_KEY", "07".repeat(32))].into());
        let defaults = field_values(&CacheConfig::default(), Backend::Memory, 10);
        build(&given).unwrap().node.initial.ignored(&defaults, former)
    }

    #[test]
    fn each_setting_that_differs_is_named_with_both_values() {
        let values = ["file", "lfu", "1", "2", "3", "4", "true", "true", "64"];
        let defaults = ["memory", "lru", "104857600", "10000", "3600", "300", "false", "false", "1024"];
        for (((setting, field), value), default) in FIELDS.into_iter().zip(values).zip(defaults) {
            let [warning] = &warnings(&[(setting, value)])[..] else { panic!("not one warning about {setting}") };
            assert!(warning.starts_with(&format!("{setting}={value} ")), "{warning}");
            assert!(warning.contains(&format!("has {field}={default}.")), "{warning}");
            let has_command = warning.contains(&format!("`ringhold config set {field}={value}`"));
            assert_eq!(has_command, field != RANGES, "{warning}");
        }
    }

    #[test]
    fn equal_values_in_another_spelling_and_settings_that_were_not_given_are_no_difference() {
        let same = [("CACHE_MAX_MEMORY", "100mb"), ("CACHE_STRATEGY", "LRU"), ("CACHE_COMPRESSION_ENABLED", "off")];
        assert_eq!(warnings(&same), [""; 0]);
        // `CACHE_MAX_TTL` also lowers a new cluster's default TTL. The user did not set the default TTL itself, so
        // there is no warning about it.
        assert_eq!(warnings(&[("CACHE_MAX_TTL", "60")]), [""; 0]);
    }

    #[test]
    fn only_a_value_that_the_same_field_once_had_is_no_difference() {
        let mut former = FormerValues::default();
        former.insert("namespaces.default.backends.memory.max_items".into(), &5.into());
        former.insert("namespaces.default.backends.memory.strategy".into(), &"lfu".into());
        former.insert("namespaces.default.backends.file.max_memory".into(), &5.into());
        former.insert("namespaces.shop.backends.memory.default_ttl".into(), &5.into());
        former.insert("cluster.default_backend".into(), &"file".into());
        for (setting, value, count) in [
            ("CACHE_MAX_ITEMS", "5", 0),
            ("CACHE_STRATEGY", "LFU", 0),
            ("CACHE_BACKEND", "file", 0),
            ("CACHE_MAX_ITEMS", "6", 1),
            ("CACHE_MAX_MEMORY", "5", 1),
            ("CACHE_DEFAULT_TTL", "5", 1),
        ] {
            assert_eq!(warnings_after(&[(setting, value)], &former).len(), count, "{setting}={value}");
        }
    }

    #[test]
    fn the_command_names_the_backend_if_it_is_not_the_default() {
        let warnings = warnings(&[("CACHE_BACKEND", "file"), ("CACHE_MAX_ITEMS", "5")]);
        assert!(warnings[1].contains("`ringhold config set max_items=5 --backend file`"), "{warnings:?}");
    }
}
