//! The replication settings, and the response to changing them.

use ringhold_model::cluster;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The replication settings of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterSettings {
    /// The number of replicas that each range should have, including the primary. Ranges have fewer if there are not enough nodes.
    pub replication_factor: u8,
    /// The minimum number of in-sync replicas, including the primary, that a range needs to accept writes.
    pub min_in_sync: u8,
    /// Whether rebalancing is paused. Lost replicas are still rebuilt.
    pub moves_paused: bool,
    /// The maximum bytes per second that each node sends to fill new replicas; 0 means no limit.
    pub fill_bytes_per_s: u64,
    /// The number of seconds that a node may be down before its replicas are rebuilt on other nodes.
    pub rehome_after_s: u32,
    /// The number of seconds that a range may have no serving replica before it is reset to empty.
    pub reset_after_s: u32,
}

impl From<&cluster::Settings> for ClusterSettings {
    fn from(settings: &cluster::Settings) -> Self {
        let cluster::Settings {
            replication_factor,
            min_in_sync,
            moves_paused,
            fill_bytes_per_s,
            rehome_after_s,
            reset_after_s,
        } = *settings;
        Self { replication_factor, min_in_sync, moves_paused, fill_bytes_per_s, rehome_after_s, reset_after_s }
    }
}

#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SettingsChangeResponse {
    /// A human-readable message; its wording may change.
    pub message: &'static str,
    pub settings: ClusterSettings,
    /// The version of the replicated state that contains these settings, as a Raft log index.
    pub version: u64,
}

impl SettingsChangeResponse {
    /// Builds the response for settings that every serving node has applied.
    pub fn new(settings: &cluster::Settings, version: u64) -> Self {
        Self { message: "The settings are in force on every serving node", settings: settings.into(), version }
    }
}
