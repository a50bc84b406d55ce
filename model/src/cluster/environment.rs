//! The cache settings with which the nodes were started, and what keeps them from changing the configuration.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::configuration::Field;
use crate::ids::NodeId;

/// The cache settings that were given explicitly to a process, by the field that each sets.
pub type CacheSettings = BTreeMap<Field, u64>;

/// The cache settings of one start of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartSettings {
    /// The node's start count (`Node::boot`), which identifies the process.
    pub boot: u64,
    /// The settings.
    pub values: CacheSettings,
}

/// The nodes' recorded cache settings, and the state that decides which of them take effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Environment {
    /// The settings of each node's latest start.
    pub starts: BTreeMap<NodeId, StartSettings>,
    /// The fields that settings do not change, because they were set through the API.
    pub set_through_api: BTreeSet<Field>,
    /// Whether a node's settings ask for encryption, which waits for all nodes to have the key.
    pub awaits_encryption: bool,
}

impl StartSettings {
    /// Returns whether the settings have `CACHE_ENCRYPTION_ENABLED=true`.
    pub fn asks_for_encryption(&self) -> bool {
        self.values.get(&Field::Encryption) == Some(&1)
    }
}

impl Field {
    /// Returns the name of the setting for this cache field, such as `CACHE_MAX_ITEMS`.
    pub fn setting_name(self) -> String {
        format!("CACHE_{}", self.name().to_ascii_uppercase())
    }
}
