//! The response that holds a backup of the replicated state.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ringhold_model::cluster::ClusterState;
use serde::Serialize;
use utoipa::ToSchema;

#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct BackupResponse {
    /// A human-readable message; its wording may change.
    pub message: &'static str,
    /// The id of the cluster, as 16 hexadecimal digits.
    pub cluster: String,
    /// The version of the replicated state: the index of the last Raft log entry that was applied to it.
    pub version: u64,
    /// The replicated state and its checksum, in base64.
    pub state: String,
}

impl BackupResponse {
    /// Builds the response. `saved` is `state` in the backup format.
    pub fn new(state: &ClusterState, saved: &[u8]) -> Self {
        Self {
            message: "Configuration, namespaces and API keys; no cached values. `ringhold cluster restore` begins a cluster with it",
            cluster: format!("{:016x}", state.cluster.0),
            version: state.applied,
            state: STANDARD.encode(saved),
        }
    }
}
