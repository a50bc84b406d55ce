//! The endpoints that `ringhold backup` and `ringhold restore` need besides export and import.
//!
//! - `POST /api/cluster/backup/wrap-key` and `unwrap-key` protect the data key of a backup file.
//! - `GET /api/cluster/backup/foreign-rows` finds the rows of another cluster that a restore would overwrite.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::Method;
use ringhold_model::{
    config::Backend,
    wire::{DATA_KEY_BYTES, DataKeyRequest, Fault},
};
use ringhold_rest_core::{
    context::state::{ApiState, namespace_name},
    definition::{Endpoint, EndpointBuilder, Input, Success},
    error::{ApiError, CallKind, FieldFault},
    openapi::schema,
    parse::shape::BYTES_32,
};
use ringhold_router_core::cache::{ADMIN, Failure, Reason};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{
    ToSchema,
    openapi::schema::{ArrayBuilder, ObjectBuilder},
};

const ERRORS: &[u16] = &[400, 408, 4093, 413, 415, 422, 500, 503, 504];

pub(super) fn definitions() -> [Endpoint; 3] {
    let (key, wrapped) = (STANDARD.encode([7; DATA_KEY_BYTES]), STANDARD.encode([9; 69]));
    let wrapping = "A node encrypts the data key of a backup with its encryption key. The response is 409 if the \
        nodes have no encryption key.";
    let unwrapping = "Decrypts a data key that `wrap-key` returned. The response is 409 if no node has the encryption \
        key that wrapped it.";
    let foreign = "Rows that another cluster wrote are not items of this one, but a write to the same key overwrites them. memcached \
        cannot be checked.";
    [
        EndpointBuilder::new(Method::POST, "/api/cluster/backup/wrap-key", ADMIN, wrap)
            .about("wrapDataKey", "operations", "Wrap the data key of a backup", wrapping)
            .required_body(json!({"data_key": key}))
            .responds(
                "The wrapped key.",
                Success(Wrapped { wrapped_key: wrapped.clone(), encryption_key_id: "2026".into() }),
                ERRORS,
            ),
        EndpointBuilder::new(Method::POST, "/api/cluster/backup/unwrap-key", ADMIN, unwrap)
            .about("unwrapDataKey", "operations", "Unwrap the data key of a backup", unwrapping)
            .required_body(json!({"wrapped_key": wrapped}))
            .responds("The data key.", Success(Unwrapped { data_key: key }), ERRORS),
        EndpointBuilder::new(Method::GET, "/api/cluster/backup/foreign-rows", ADMIN, foreign_rows)
            .about("foreignRows", "operations", "Find another cluster's rows in the backends", foreign)
            .in_namespace()
            .responds(
                "The backends that hold such rows of the namespace.",
                Success(ForeignRows { backends: vec![Backend::Redis.as_str()] }),
                &[4093, 422, 500, 503, 504],
            ),
    ]
}

#[derive(Deserialize, ToSchema)]
#[schema(as = WrapKeyRequest)]
struct Wrap {
    #[schema(schema_with = bytes_32)]
    data_key: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = WrapKeyResponse)]
struct Wrapped {
    /// The wrapped data key in base64.
    wrapped_key: String,
    /// The id of the encryption key that wrapped the data key; empty if that key has no id.
    encryption_key_id: String,
}

#[derive(Deserialize, ToSchema)]
#[schema(as = UnwrapKeyRequest)]
struct Unwrap {
    /// The wrapped data key in base64, as `wrap-key` returned it.
    #[schema(max_length = 1024)]
    wrapped_key: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = UnwrapKeyResponse)]
struct Unwrapped {
    #[schema(schema_with = bytes_32)]
    data_key: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ForeignRowsResponse)]
struct ForeignRows {
    #[schema(schema_with = backends)]
    backends: Vec<&'static str>,
}

fn backends() -> ArrayBuilder {
    schema::list("", schema::backend())
}

/// Returns the schema of 32 bytes in base64.
pub(super) fn bytes_32() -> ObjectBuilder {
    schema::text("32 bytes in base64.").pattern(Some(BYTES_32))
}

/// Decodes a field of the body that [`bytes_32`] describes.
pub(super) fn decode_32(text: &str, field: &'static str) -> Result<[u8; 32], ApiError> {
    let bytes = STANDARD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
    let fault = || FieldFault::new("string_pattern_mismatch", &["body", field], "Input should be 32 bytes in base64");
    bytes.ok_or_else(|| ApiError::invalid(fault()))
}

async fn wrap(api: Arc<ApiState>, input: Input<Wrap>) -> Result<Success<Wrapped>, ApiError> {
    let request = DataKeyRequest::Wrap(decode_32(&input.body.data_key, "data_key")?);
    let wrapped = api.cache.data_key(&request, input.deadline).await;
    let (node, wrapped) = wrapped.map_err(|failure| key_error(&api, &failure, "The nodes have no encryption key"))?;
    let view = api.shared.view.load();
    let key = view.state.value_keys.get(&node).and_then(|keys| keys.keys.first());
    let encryption_key_id = key.map(|key| key.id.clone()).unwrap_or_default();
    Ok(Success(Wrapped { wrapped_key: STANDARD.encode(wrapped), encryption_key_id }))
}

async fn unwrap(api: Arc<ApiState>, input: Input<Unwrap>) -> Result<Success<Unwrapped>, ApiError> {
    const UNKNOWN: &str = "No encryption key of the nodes unwraps this key";
    let wrapped = STANDARD.decode(&input.body.wrapped_key).map_err(|_| ApiError::Conflict(UNKNOWN.into()))?;
    let key = api.cache.data_key(&DataKeyRequest::Unwrap(wrapped), input.deadline).await;
    let (_, key) = key.map_err(|failure| key_error(&api, &failure, UNKNOWN))?;
    Ok(Success(Unwrapped { data_key: STANDARD.encode(key) }))
}

/// Converts a failure to wrap or unwrap a key. The nodes' message for a missing encryption key refers to items, so
/// `missing` replaces it.
fn key_error(api: &ApiState, failure: &Failure, missing: &str) -> ApiError {
    match failure.reason {
        Reason::Refused(Fault::Unsupported(_) | Fault::Unreadable(_)) => {
            ApiError::Conflict(format!("{missing} (CACHE_ENCRYPTION_KEY)"))
        }
        _ => api.error(failure, CallKind::Read),
    }
}

async fn foreign_rows(api: Arc<ApiState>, input: Input) -> Result<Success<ForeignRows>, ApiError> {
    let backends = api.cache.foreign_rows(namespace_name(&input.head.headers)?, input.deadline).await;
    let backends = api.to_api_error(backends, CallKind::Read)?;
    Ok(Success(ForeignRows { backends: backends.into_iter().map(Backend::as_str).collect() }))
}
