//! The data key that encrypts one backup file. The nodes wrap and unwrap it, so a backup job never needs their
//! encryption key.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::Method;
use ringhold_model::{cluster::ClusterState, key::DEFAULT_NAMESPACE, wire::DATA_KEY_BYTES};
use serde_json::json;

use super::{
    file::{DataKey, WrappedKey},
    source,
};
use crate::{
    client::{Path, Retrying},
    failure::Failure,
};

/// Returns whether a backup must be encrypted, because encryption is on for at least one namespace and backend.
pub(super) fn is_needed(state: &ClusterState) -> bool {
    state.configs.values().any(|record| record.config.encryption_enabled)
}

/// Generates a random data key, and asks the cluster to wrap it.
pub(super) async fn create(api: &Retrying) -> Result<(DataKey, WrappedKey), Failure> {
    let key: [u8; DATA_KEY_BYTES] = rand::random();
    let (path, body) = (Path::new("/api/cluster/backup/wrap-key"), json!({"data_key": STANDARD.encode(key)}));
    let response = api.call(Method::POST, DEFAULT_NAMESPACE, &path, Some(&body)).await?;
    Ok((DataKey::new(&key), serde_json::from_str(response.text()).map_err(anyhow::Error::new)?))
}

/// Asks the cluster to unwrap the data key of a backup.
pub(super) async fn unwrap(api: &Retrying, wrapped: &WrappedKey) -> Result<DataKey, Failure> {
    // Make an ordinary call first, so that a wrong URL or API key is not reported as a missing encryption key.
    source::state(api).await?;
    let (path, body) = (Path::new("/api/cluster/backup/unwrap-key"), json!({"wrapped_key": wrapped.wrapped_key}));
    let response = api.call(Method::POST, DEFAULT_NAMESPACE, &path, Some(&body)).await.map_err(|failure| {
        let id = match wrapped.encryption_key_id.as_str() {
            "" => String::new(),
            id => format!(" (id `{id}`)"),
        };
        failure.about(format!(
            "the backup is encrypted, so CACHE_ENCRYPTION_KEY on every node must include the key that the cluster had then{id}"
        ))
    })?;
    let key = response.fields().text("data_key").and_then(|key| STANDARD.decode(key).ok()?.try_into().ok());
    key.map(|key| DataKey::new(&key)).ok_or_else(|| Failure::failed("the router returned no data key"))
}
