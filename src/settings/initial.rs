//! The settings that found a cluster or change its configuration, and warnings for those that have no effect.
//!
//! The cluster decides which settings take effect. Only explicitly set values count, because a default says nothing about
//! the user's intent. No warning names a value that the cluster once had: it did its job, and was replaced on purpose. So
//! the limits that the Compose file and the packages supply need no editing after a `config set`.

use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::{CacheSettings, ClusterState, Field, Owner, Section, Setting},
    config::Backend,
    key::DEFAULT_NAMESPACE,
};
use ringhold_node::Founding;

use super::{read::Reader, variables::Variable};

/// The explicitly set values that the cluster's state can override.
#[derive(Clone, Debug)]
pub(crate) struct InitialSettings {
    /// The cache settings, which take effect at a restart if they have changed.
    pub(crate) cache: CacheSettings,
    /// `CACHE_BACKEND`, if it was given.
    backend: Option<Backend>,
    /// The base-2 logarithm of `RINGHOLD_RANGES`, if that was given.
    range_bits: Option<u8>,
    /// `RINGHOLD_WEIGHT`, if it was given. `ringhold cluster weight` overrides it.
    weight: Option<u32>,
}

impl InitialSettings {
    pub(super) fn new(reader: &mut Reader<'_>, founding: &Founding, weight: u32) -> Self {
        let mut cache = CacheSettings::new();
        for field in Section::Cache.fields() {
            let Some(Variable { name, .. }) = Variable::named(&field.setting_name()) else { continue };
            // A forgotten unit would evict nearly all items.
            if reader.is_given(name) && reader.parsed(name, |text| Some(field.missing_unit(text).is_none())) {
                cache.insert(field, field.in_config(&founding.config));
            }
        }
        Self {
            cache,
            backend: reader.is_given("CACHE_BACKEND").then_some(founding.default_backend),
            range_bits: reader.is_given("RINGHOLD_RANGES").then_some(founding.range_bits),
            weight: reader.is_given("RINGHOLD_WEIGHT").then_some(weight),
        }
    }

    /// Returns a warning for each setting of `node` that has no effect in a cluster with this state.
    pub(crate) fn ignored_in(&self, state: &ClusterState, node: NodeId) -> Vec<String> {
        if !state.is_formed() {
            return Vec::new();
        }
        let backend = self.backend.and_then(|backend| about_backend(state, backend));
        let cache = self.cache.iter().filter_map(|(field, value)| about_cache_setting(state, *field, *value));
        let ranges = self.range_bits.filter(|bits| *bits != state.range_bits).map(|bits| {
            format!(
                "RINGHOLD_RANGES={} has no effect, because it only configures a new cluster, and this one has {} ranges",
                1_u32 << bits,
                1_u32 << state.range_bits
            )
        });
        let weights = self.weight.zip(state.nodes.get(&node).and_then(|node| node.set_weight));
        let weight = weights.filter(|(wanted, actual)| wanted != actual).map(|(wanted, actual)| {
            format!(
                "RINGHOLD_WEIGHT={wanted} has no effect, because the weight of node {node} was set to {actual}. To apply it, run \
                 `ringhold cluster weight {node} default`"
            )
        });
        backend.into_iter().chain(cache).chain(ranges).chain(weight).collect()
    }
}

fn about_backend(state: &ClusterState, wanted: Backend) -> Option<String> {
    let (_, actual) = state.usual_space();
    (wanted != actual && !once_had(state, Field::DefaultBackend, wanted as u64)).then(|| {
        format!(
            "CACHE_BACKEND={wanted} has no effect, because it only configures a new cluster, and this one has \
             default_backend={actual}. To apply it, run `ringhold config set default_backend={wanted}`"
        )
    })
}

fn about_cache_setting(state: &ClusterState, field: Field, wanted: u64) -> Option<String> {
    let (default, usual) = state.usual_space();
    let actual = field.in_config(&state.config_of(default, usual).0);
    let (setting, name, text) = (field.setting_name(), field.name(), field.typed(wanted));
    if (field, wanted) == (Field::Encryption, 1) && state.environment.awaits_encryption {
        let obstacle = state.encryption_obstacle()?;
        return Some(format!(
            "{setting}=true is not in force yet, because {obstacle}. Values are stored in clear text until every node has the \
             same CACHE_ENCRYPTION_KEY"
        ));
    }
    let is_covered = field.covers_backends() && field.in_config(&state.inherited_config(default, usual)) == wanted;
    if wanted == actual || is_covered || once_had(state, field, wanted) {
        return None;
    }
    let reason = if state.level < FeatureLevel::NODE_SETTINGS {
        "the cluster's upgrade is not finished"
    } else if state.environment.set_through_api.contains(&field) {
        "the field was set through the API"
    } else {
        "a node's first start only records its settings, and later ones apply only valid changes"
    };
    Some(format!(
        "{setting}={text} has no effect, because {reason}. The cluster has {name}={}. To apply it, run `ringhold config set {name}={text}`",
        field.typed(actual)
    ))
}

/// Returns whether the history shows that requests without a namespace and a backend once had this value of a field.
fn once_had(state: &ClusterState, field: Field, value: u64) -> bool {
    let is_usual = |setting: &Setting| match &setting.owner {
        Owner::Cluster => true,
        Owner::Namespace(name) => name == DEFAULT_NAMESPACE,
        Owner::Space(name, backend) => name == DEFAULT_NAMESPACE && *backend == state.usual_space().1,
    };
    let changes = state.history.newest_first().flat_map(|revision| &revision.differences);
    let mut changes = changes.filter(|change| change.setting.field == field && is_usual(&change.setting));
    changes.any(|change| change.before.unwrap_or_else(|| field.built_in()) == value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Given, build};

    fn initial(settings: &[(&'static str, &str)]) -> InitialSettings {
        let mut given = Given::default();
        given.add_environment(settings.iter().map(|(name, value)| ((*name).into(), (*value).into())));
        build(&given).unwrap().node.initial
    }

    #[test]
    fn only_explicit_values_are_reported_whatever_their_spelling() {
        let given =
            initial(&[("CACHE_MAX_MEMORY", "100mb"), ("CACHE_STRATEGY", "LRU"), ("CACHE_COMPRESSION_ENABLED", "off")]);
        assert_eq!(given.cache, [(Field::MaxMemory, 100 << 20), (Field::Strategy, 0), (Field::Compression, 0)].into());
        // `CACHE_MAX_TTL` also lowers a new cluster's default TTL, but the user did not set that.
        assert_eq!(initial(&[("CACHE_MAX_TTL", "60")]).cache, [].into());
    }

    #[test]
    fn a_tiny_size_changes_a_running_cluster_only_with_its_unit() {
        assert_eq!(initial(&[("CACHE_MAX_MEMORY", "512")]).cache, [].into());
        assert_eq!(initial(&[("CACHE_MAX_MEMORY", "512B")]).cache, [(Field::MaxMemory, 512)].into());
    }
}
