//! The endpoints that create, list, rotate, revoke and restore API keys.
//!
//! Keys can be changed only while authentication is on. Otherwise any client could create a key that stays valid after
//! authentication is turned on.

mod proposal;
mod restore;

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    KeyId,
    cluster::{AccessCommand, AccessKey, KeySecret, Scopes},
};
use ringhold_rest_core::{
    context::{failure::AUTHENTICATION_OFF, state::ApiState},
    definition::{Endpoint, EndpointBuilder, Input, Success},
    error::{ApiError, CallKind, FieldFault, capital},
    openapi::{example::NOW_MS, schema},
    parse::{self, shape::PLAIN},
    respond::splice::time,
};
use ringhold_router_core::cache::{self, ADMIN};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{
    ToSchema,
    openapi::schema::{ArrayBuilder, ObjectBuilder, Type},
};

use self::proposal::propose;

pub(super) fn definitions() -> [Endpoint; 5] {
    let making = "The API key is valid on every router once this call returns. The response is 409 if authentication is off, or if the \
        cluster has 1,000 API keys and none of them has expired.";
    let rotating = "The current secret stays valid during the overlap; a secret left from an earlier rotation expires at once. The \
        response is 409 if authentication is off.";
    let key = json!({
        "name": "shop backend",
        "scopes": ["read", "write"],
        "namespaces": ["shop"],
        "key_patterns": ["cart:*"],
        "expires_in": 7_776_000,
        "rate_limit_per_minute": 6_000
    });
    let example = |message, is_rotated| {
        let text = "rh_5d1f0c3a9b7e4286_Zm9yIHRoZSBkb2N1bWVudCBvbmx5LCBvcGVucyBub3Ro".to_owned();
        Success(KeyWithSecret { message, api_key: text, key: ApiKey::example(is_rotated, Some(6_000)) })
    };
    [
        EndpointBuilder::new(Method::POST, "/api/keys", ADMIN, create)
            .about("createKey", "access", "Create an API key", making)
            .required_body(key)
            .responds(
                "The API key and its secret, which is not shown again.",
                example(CREATED, false),
                &[400, 408, 4094, 413, 415, 422, 500, 503, 504],
            ),
        EndpointBuilder::new(Method::GET, "/api/keys", ADMIN, list)
            .about("listKeys", "access", "List API keys", "")
            .responds(
                "All API keys, without their secrets.",
                Success(Keys { total_keys: 1, keys: vec![ApiKey::example(true, None)] }),
                &[500, 503, 504],
            ),
        EndpointBuilder::new(Method::DELETE, "/api/keys/{id}", ADMIN, revoke)
            .about(
                "revokeKey",
                "access",
                "Revoke an API key",
                "Every router rejects the API key within a second. The response is 409 if authentication is off.",
            )
            .path("id", schema::access_key_id(), "The id of the API key.")
            .responds(
                "The API key was revoked, or did not exist.",
                Revoked::response(EXAMPLE_ID, true),
                &[4094, 422, 500, 503, 504],
            ),
        EndpointBuilder::new(Method::POST, "/api/keys/{id}/rotate", ADMIN, rotate)
            .about("rotateKey", "access", "Rotate an API key's secret", rotating)
            .path("id", schema::access_key_id(), "The id of the API key.")
            .optional_body(json!({"overlap": 3_600}))
            .responds(
                "The API key and its new secret, which is not shown again.",
                example("The API key has a new secret", true),
                &[400, 4041, 408, 4094, 413, 415, 422, 500, 503, 504],
            ),
        restore::definition(),
    ]
}

const CREATED: &str = "The API key was created; its secret is not shown again";
const ROTATED: &str =
    "The API key has a new secret, which is not shown again; the old one stays valid until the overlap ends";
const EXAMPLE_ID: KeyId = KeyId(0x5d1f_0c3a_9b7e_4286);
/// The default number of seconds for which the old secret stays valid after a rotation.
const OVERLAP_DEFAULT: u64 = 3_600;
/// The maximum length of each of an API key's lists: scopes, namespaces and patterns.
const BOUNDS_MAX: usize = ringhold_model::cluster::ACCESS_BOUNDS_MAX;

/// The name, permissions and limits of a new API key.
#[derive(Deserialize, ToSchema)]
#[schema(as = ApiKeyRequest)]
struct NewKey {
    #[schema(schema_with = name)]
    name: String,
    #[schema(schema_with = wanted_scopes)]
    scopes: Vec<String>,
    #[schema(schema_with = wanted_namespaces)]
    namespaces: Option<Vec<String>>,
    #[schema(schema_with = wanted_patterns)]
    key_patterns: Option<Vec<String>>,
    /// The limit of requests per minute, across all routers; 0 means no limit. If omitted, `RATE_LIMIT_PER_MINUTE` applies.
    #[schema(maximum = 4_294_967_295_u64)]
    rate_limit_per_minute: Option<u32>,
    /// The number of seconds until the API key expires. If omitted, it never expires.
    #[schema(minimum = 1_u64, maximum = 315_360_000_u64)]
    expires_in: Option<u64>,
}

#[derive(Deserialize, ToSchema)]
#[schema(as = ApiKeyRotation)]
struct Rotation {
    /// The number of seconds for which the current secret stays valid after the rotation; 3600 if omitted.
    #[schema(maximum = 2_592_000_u64)]
    overlap: Option<u64>,
}

/// An API key, without its secret.
#[derive(Serialize, ToSchema)]
struct ApiKey {
    #[schema(schema_with = schema::access_key_id)]
    id: String,
    name: String,
    #[schema(schema_with = scopes)]
    scopes: Vec<&'static str>,
    /// The namespaces that the API key grants access to. Null if it grants access to all of them.
    #[schema(required)]
    namespaces: Option<Vec<String>>,
    /// Patterns of the cache keys that the API key grants access to. Null if it grants access to all of them.
    #[schema(required)]
    key_patterns: Option<Vec<String>>,
    #[schema(format = DateTime)]
    created_at: String,
    /// When the API key expires. Null if it never expires.
    #[schema(required, format = DateTime)]
    expires_at: Option<String>,
    /// When the API key was last used, accurate to about a minute. Null if no use has been recorded yet.
    #[schema(required, format = DateTime)]
    last_used: Option<String>,
    /// The API key's own limit of requests per minute; 0 means no limit. Null if the routers' `RATE_LIMIT_PER_MINUTE` applies.
    #[schema(required)]
    rate_limit_per_minute: Option<u32>,
    /// When the previous secret, which a rotation replaced, expires. Null if there is no previous secret.
    #[schema(required, format = DateTime)]
    old_text_ends_at: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ApiKeyTold)]
struct KeyWithSecret {
    /// A human-readable message; its wording may change.
    message: &'static str,
    /// The secret to send with requests. The cluster stores only its hash, so it cannot be shown again.
    api_key: String,
    key: ApiKey,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ApiKeysResponse)]
struct Keys {
    total_keys: usize,
    keys: Vec<ApiKey>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ApiKeyRevoked)]
struct Revoked {
    /// Whether the API key existed.
    found: bool,
    /// A human-readable message; its wording may change.
    message: &'static str,
    #[schema(schema_with = schema::access_key_id)]
    id: String,
}

fn name() -> ObjectBuilder {
    schema::text("A human-readable name for the API key.").min_length(Some(1)).max_length(Some(64)).pattern(Some(PLAIN))
}

pub(super) fn scopes() -> ArrayBuilder {
    schema::list("", schema::word("", ["read", "write", "admin"]))
}

fn wanted_scopes() -> ArrayBuilder {
    let about = "`admin` includes the other scopes, and cannot be limited to namespaces or patterns.";
    scopes().description(Some(about)).min_items(Some(1)).max_items(Some(BOUNDS_MAX))
}

/// Returns the schema of a list that restricts an API key. An empty list is rejected, because it looks like "none" but
/// would mean "all".
fn bounds(about: &str, item: ObjectBuilder) -> ArrayBuilder {
    schema::list(about, item).schema_type(schema::or_null(Type::Array)).min_items(Some(1)).max_items(Some(BOUNDS_MAX))
}

fn wanted_namespaces() -> ArrayBuilder {
    bounds("The namespaces that the API key grants access to; all if omitted.", schema::namespace())
}

fn wanted_patterns() -> ArrayBuilder {
    let about = "Patterns of the cache keys that the API key grants access to; all if omitted. An API key with \
        patterns may only make requests for single keys and batches.";
    bounds(about, schema::pattern().max_length(Some(256)))
}

fn saved_patterns() -> ArrayBuilder {
    let about = "The key's patterns. A key with `[^` in one of them is restored, but refused when it is used.";
    bounds(about, schema::text("A pattern.").min_length(Some(1)).max_length(Some(256)))
}

/// Returns the names of the granted scopes.
pub(super) fn scope_words(scopes: Scopes) -> Vec<&'static str> {
    let all = [("read", scopes.read), ("write", scopes.write), ("admin", scopes.admin)];
    all.into_iter().filter(|(_, has)| *has).map(|(word, _)| word).collect()
}

fn scopes_of(words: &[String]) -> Scopes {
    let has = |scope: &str| words.iter().any(|word| word == scope);
    Scopes { read: has("read"), write: has("write"), admin: has("admin") }
}

impl ApiKey {
    fn new(id: KeyId, key: &AccessKey, rate_limit_per_minute: Option<u32>) -> Self {
        let some = |list: &[String]| (!list.is_empty()).then(|| list.to_vec());
        Self {
            id: cache::id_text(id),
            name: key.name.clone(),
            scopes: scope_words(key.scopes),
            namespaces: some(&key.namespaces),
            key_patterns: some(&key.patterns),
            created_at: time(key.created_at_ms),
            expires_at: key.expires_at_ms.map(time),
            last_used: key.last_used_ms.map(time),
            rate_limit_per_minute,
            old_text_ends_at: key.secrets.iter().find_map(|secret| secret.ends_at_ms).map(time),
        }
    }

    fn example(is_rotated: bool, rate_limit_per_minute: Option<u32>) -> Self {
        let old = KeySecret { ends_at_ms: Some(NOW_MS + 3_600_000), hash: Default::default() };
        let key = AccessKey {
            name: "shop backend".into(),
            scopes: Scopes { read: true, write: true, admin: false },
            namespaces: vec!["shop".into()],
            patterns: vec!["cart:*".into()],
            created_at_ms: NOW_MS,
            expires_at_ms: Some(NOW_MS + 7_776_000_000),
            last_used_ms: is_rotated.then_some(NOW_MS + 60_000),
            secrets: if is_rotated { vec![old] } else { Vec::new() },
        };
        Self::new(EXAMPLE_ID, &key, rate_limit_per_minute)
    }
}

impl Revoked {
    fn response(id: KeyId, found: bool) -> Success<Self> {
        let message = if found { "The API key was revoked" } else { "No such key" };
        Success(Self { found, message, id: cache::id_text(id) })
    }
}

/// Creates an API key. The secret appears only in the response; the cluster stores its hash.
async fn create(api: Arc<ApiState>, input: Input<NewKey>) -> Result<Success<KeyWithSecret>, ApiError> {
    check_authentication_on(&api)?;
    let (now_ms, wanted) = (api.shared.view.agreed_ms(), &input.body);
    let mut key = AccessKey {
        name: wanted.name.clone(),
        scopes: scopes_of(&wanted.scopes),
        namespaces: wanted.namespaces.clone().unwrap_or_default(),
        patterns: wanted.key_patterns.clone().unwrap_or_default(),
        created_at_ms: now_ms,
        expires_at_ms: wanted.expires_in.map(|seconds| now_ms + seconds * 1_000),
        ..AccessKey::default()
    };
    // The schema has validated each field, so only errors in their combination remain.
    let together = |fault: String| FieldFault::new("value_error", &["body", "scopes"], capital(&fault));
    key.check().map_err(|fault| ApiError::invalid(together(fault)))?;
    let id = cache::new_id().ok_or_else(no_randomness)?;
    let text = cache::new_text(id).ok_or_else(no_randomness)?;
    key.secrets = vec![KeySecret { hash: cache::hash(&text.0), ends_at_ms: None }];
    let command = match wanted.rate_limit_per_minute {
        Some(per_minute) => AccessCommand::PutLimited { id, key, per_minute },
        None => AccessCommand::Put { id, key },
    };
    propose(&api, id, command, &input).await?;
    secret_response(&api, id, text.0, CREATED)
}

async fn list(api: Arc<ApiState>, input: Input) -> Result<Success<Keys>, ApiError> {
    api.catch_up(CallKind::Read, input.deadline).await?;
    let state = &api.shared.view.load_full().state;
    let key = |(id, key): (&KeyId, &AccessKey)| ApiKey::new(*id, key, state.key_limits.get(id).copied());
    Ok(Success(Keys { total_keys: state.keys.len(), keys: state.keys.iter().map(key).collect() }))
}

async fn rotate(api: Arc<ApiState>, input: Input<Rotation>) -> Result<Success<KeyWithSecret>, ApiError> {
    check_authentication_on(&api)?;
    let id = id_in(input.path_parameter())?;
    let text = cache::new_text(id).ok_or_else(no_randomness)?;
    let old_ends_at_ms = api.shared.view.agreed_ms() + input.body.overlap.unwrap_or(OVERLAP_DEFAULT) * 1_000;
    let command = AccessCommand::Rotate { id, hash: cache::hash(&text.0), old_ends_at_ms };
    propose(&api, id, command, &input).await?;
    secret_response(&api, id, text.0, ROTATED)
}

async fn revoke(api: Arc<ApiState>, input: Input) -> Result<Success<Revoked>, ApiError> {
    check_authentication_on(&api)?;
    let id = id_in(input.path_parameter())?;
    match propose(&api, id, AccessCommand::Revoke { id }, &input).await {
        Ok(()) => Ok(Revoked::response(id, true)),
        Err(ApiError::UnknownKey(_)) => Ok(Revoked::response(id, false)),
        Err(error) => Err(error),
    }
}

fn id_in(segment: &str) -> Result<KeyId, ApiError> {
    let text = parse::path_text(segment, "id")?;
    cache::parse_id(&text).ok_or_else(|| {
        let rule = "The id of an API key is 16 hexadecimal digits";
        ApiError::invalid(FieldFault::new("string_pattern_mismatch", &["path", "id"], rule).with_text(&text))
    })
}

/// Builds the response that reveals a new secret. The router's view already includes the change.
fn secret_response(
    api: &ApiState,
    id: KeyId,
    api_key: String,
    message: &'static str,
) -> Result<Success<KeyWithSecret>, ApiError> {
    let state = &api.shared.view.load_full().state;
    // Another request may already have revoked the key.
    let key = state.keys.get(&id).ok_or_else(|| ApiError::UnknownKey(cache::id_text(id)))?;
    Ok(Success(KeyWithSecret { message, api_key, key: ApiKey::new(id, key, state.key_limits.get(&id).copied()) }))
}

fn check_authentication_on(api: &ApiState) -> Result<(), ApiError> {
    if api.shared.admission.is_on { Ok(()) } else { Err(ApiError::Conflict(AUTHENTICATION_OFF.into())) }
}

fn no_randomness() -> ApiError {
    ApiError::Internal("the system gives no randomness".into())
}
