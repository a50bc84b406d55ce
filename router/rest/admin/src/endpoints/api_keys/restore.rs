//! `PUT /api/keys/{id}`: restores an API key from a backup, which contains only the hashes of its secrets.

use std::sync::Arc;

use http::Method;
use ringhold_model::cluster::{AccessCommand, AccessKey, KeySecret, SecretHash};
use ringhold_rest_core::{
    context::state::ApiState,
    definition::{Endpoint, EndpointBuilder, Input, Success},
    error::{ApiError, capital},
    openapi::{example::NOW_MS, schema},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::{
    ADMIN, ApiKey, check_authentication_on, id_in, name, propose, saved_patterns, scopes_of, wanted_namespaces,
    wanted_scopes,
};
use crate::endpoints::backup::{bytes_32, decode_32};

pub(super) fn definition() -> Endpoint {
    let about = "`ringhold restore` uses this endpoint. If an API key with this id exists, it stays unchanged. The \
        response is 409 if authentication is off, if the cluster has revoked the key, if it has 1,000 API keys and none of \
        them has expired, or if the fields contradict each other.";
    let example = json!({
        "name": "shop backend",
        "scopes": ["read", "write"],
        "created_at_ms": NOW_MS,
        "secret_sha256": "ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0="
    });
    EndpointBuilder::new(Method::PUT, "/api/keys/{id}", ADMIN, restore)
        .about("restoreKey", "access", "Restore an API key", about)
        .path("id", schema::access_key_id(), "The id of the API key.")
        .required_body(example)
        .responds(
            "The API key that now has this id.",
            Success(Restored { key: ApiKey::example(false, None) }),
            &[400, 408, 4094, 413, 415, 422, 500, 503, 504],
        )
}

/// An API key as it is stored in a backup. Times are in milliseconds since the Unix epoch.
#[derive(Deserialize, ToSchema)]
#[schema(as = ApiKeyBackup)]
struct SavedKey {
    #[schema(schema_with = name)]
    name: String,
    #[schema(schema_with = wanted_scopes)]
    scopes: Vec<String>,
    #[schema(schema_with = wanted_namespaces)]
    namespaces: Option<Vec<String>>,
    #[schema(schema_with = saved_patterns)]
    key_patterns: Option<Vec<String>>,
    /// The limit of requests per minute, across all routers; 0 means no limit. If omitted, `RATE_LIMIT_PER_MINUTE` applies.
    #[schema(maximum = 4_294_967_295_u64)]
    rate_limit_per_minute: Option<u32>,
    #[schema(maximum = 253_402_300_799_999_u64)]
    created_at_ms: u64,
    /// When the API key expires. If omitted, it never expires.
    #[schema(maximum = 253_402_300_799_999_u64)]
    expires_at_ms: Option<u64>,
    #[schema(schema_with = bytes_32)]
    secret_sha256: String,
    /// The secret that a rotation replaced.
    #[schema(schema_with = bytes_32)]
    old_secret_sha256: Option<String>,
    /// When the previous secret (`old_secret_sha256`) expires. If omitted, that secret has already expired.
    #[schema(maximum = 253_402_300_799_999_u64)]
    old_secret_ends_at_ms: Option<u64>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ApiKeyRestored)]
struct Restored {
    key: ApiKey,
}

impl SavedKey {
    fn key(&self) -> Result<AccessKey, ApiError> {
        let mut secrets = Vec::new();
        if let Some(old) = &self.old_secret_sha256 {
            let hash = SecretHash(decode_32(old, "old_secret_sha256")?);
            secrets.push(KeySecret { hash, ends_at_ms: Some(self.old_secret_ends_at_ms.unwrap_or(0)) });
        }
        let hash = SecretHash(decode_32(&self.secret_sha256, "secret_sha256")?);
        secrets.push(KeySecret { hash, ends_at_ms: None });
        Ok(AccessKey {
            name: self.name.clone(),
            scopes: scopes_of(&self.scopes),
            namespaces: self.namespaces.clone().unwrap_or_default(),
            patterns: self.key_patterns.clone().unwrap_or_default(),
            created_at_ms: self.created_at_ms,
            expires_at_ms: self.expires_at_ms,
            last_used_ms: None,
            secrets,
        })
    }
}

async fn restore(api: Arc<ApiState>, input: Input<SavedKey>) -> Result<Success<Restored>, ApiError> {
    check_authentication_on(&api)?;
    let (id, key) = (id_in(input.path_parameter())?, input.body.key()?);
    key.check().map_err(|fault| ApiError::Conflict(capital(&fault)))?;
    let command = AccessCommand::Restore { id, key, per_minute: input.body.rate_limit_per_minute };
    // The key is valid, so the state machine can object only to its revocation.
    propose(&api, id, command, &input).await.map_err(|error| match error {
        ApiError::Invalid(_) => ApiError::Conflict("The key was revoked, and cannot be restored".into()),
        other => other,
    })?;
    let state = &api.shared.view.load_full().state;
    let key = state.keys.get(&id).ok_or_else(|| ApiError::Conflict("The key was revoked meanwhile".into()))?;
    Ok(Success(Restored { key: ApiKey::new(id, key, state.key_limits.get(&id).copied()) }))
}
