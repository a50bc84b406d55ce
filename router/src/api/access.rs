//! API keys, from their making to their end.
//!
//! Keys are changed only where callers are told apart: whoever could make one on an open router would hold it still when the
//! router is no longer open.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    KeyId,
    cluster::{AccessCommand, AccessKey, AccessRejection, Command, KeySecret, Rejection, Scopes},
    wire::Fault,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{
    ToSchema,
    openapi::schema::{ArrayBuilder, ObjectBuilder, Type},
};

use super::{
    call::{Ask, Call, Draft, Told},
    core::{Core, wall_ms},
    failure::OFF,
};
use crate::{
    cache::{self, ADMIN, Failure, Reason},
    docs::{example::NOW_MS, schema},
    rest::{self, ApiError, CallKind, FieldFault, render::time, shape::PLAIN},
};

pub(super) fn calls() -> [Call; 4] {
    let making = "It holds on every router once this answers. 409 where authentication is off, and when the cluster has 1,000 keys.";
    let rotating = "The present text stays good for the overlap; one that an earlier rotation left over ends at once. 409 where \
        authentication is off.";
    let key = json!({
        "name": "shop backend",
        "scopes": ["read", "write"],
        "namespaces": ["shop"],
        "key_patterns": ["cart:*"],
        "expires_in": 7_776_000,
        "rate_limit_per_minute": 6_000
    });
    let told = |message, is_rotated| {
        let text = "rh_5d1f0c3a9b7e4286_Zm9yIHRoZSBkb2N1bWVudCBvbmx5LCBvcGVucyBub3Ro".to_owned();
        Told(KeyTold { message, api_key: text, key: ApiKey::example(is_rotated, Some(6_000)) })
    };
    [
        Draft::new(Method::POST, "/api/keys", ADMIN, create)
            .about("createKey", "access", "Make an API key", making)
            .takes(key)
            .answers(
                "The key, and its text, which is not shown again.",
                told(MADE, false),
                &[400, 408, 4094, 413, 415, 422, 500, 503, 504],
            ),
        Draft::new(Method::GET, "/api/keys", ADMIN, list).about("listKeys", "access", "List API keys", "").answers(
            "All keys, without their texts.",
            Told(Keys { total_keys: 1, keys: vec![ApiKey::example(true, None)] }),
            &[500, 503, 504],
        ),
        Draft::new(Method::DELETE, "/api/keys/{id}", ADMIN, revoke)
            .about(
                "revokeKey",
                "access",
                "End an API key",
                "It ends on every router within a second. 409 where authentication is off.",
            )
            .path("id", schema::access_key_id(), "Its id.")
            .answers("Ended, or there was none.", Revoked::told(EXAMPLE_ID, true), &[4094, 422, 500, 503, 504]),
        Draft::new(Method::POST, "/api/keys/{id}/rotate", ADMIN, rotate)
            .about("rotateKey", "access", "Give an API key a new text", rotating)
            .path("id", schema::access_key_id(), "Its id.")
            .may_take(json!({"overlap": 3_600}))
            .answers(
                "The key, and its new text, which is not shown again.",
                told("The key has a new text", true),
                &[400, 4041, 408, 4094, 413, 415, 422, 500, 503, 504],
            ),
    ]
}

const MADE: &str = "The key is made; its text is not shown again";
const ROTATED: &str = "The key has a new text, which is not shown again; the old one ends with the overlap";
const EXAMPLE_ID: KeyId = KeyId(0x5d1f_0c3a_9b7e_4286);
/// How long the old text of a rotated key stays good when the call does not say, in seconds.
const OVERLAP_DEFAULT: u64 = 3_600;
/// Most scopes, namespaces and patterns of a key.
const BOUNDS_MAX: usize = ringhold_model::cluster::ACCESS_BOUNDS_MAX;

/// What a new key opens.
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
    /// Requests a minute, at all routers together; 0: no limit, left out: as RATE_LIMIT_PER_MINUTE says.
    #[schema(maximum = 4_294_967_295_u64)]
    rate_limit_per_minute: Option<u32>,
    /// Seconds that it lives; left out: for ever.
    #[schema(minimum = 1_u64, maximum = 315_360_000_u64)]
    expires_in: Option<u64>,
}

#[derive(Deserialize, ToSchema)]
#[schema(as = ApiKeyRotation)]
struct Rotation {
    /// Seconds that the present text stays good; left out: 3600.
    #[schema(maximum = 2_592_000_u64)]
    overlap: Option<u64>,
}

/// An API key without its text.
#[derive(Serialize, ToSchema)]
struct ApiKey {
    #[schema(schema_with = schema::access_key_id)]
    id: String,
    name: String,
    #[schema(schema_with = scopes)]
    scopes: Vec<&'static str>,
    /// Null: all.
    #[schema(required)]
    namespaces: Option<Vec<String>>,
    /// Null: all.
    #[schema(required)]
    key_patterns: Option<Vec<String>>,
    #[schema(format = DateTime)]
    created_at: String,
    /// Null: never.
    #[schema(required, format = DateTime)]
    expires_at: Option<String>,
    /// To about a minute; null: not yet.
    #[schema(required, format = DateTime)]
    last_used: Option<String>,
    /// Null: as RATE_LIMIT_PER_MINUTE says.
    #[schema(required)]
    rate_limit_per_minute: Option<u32>,
    /// When the text that a rotation replaced ends; null: there is none.
    #[schema(required, format = DateTime)]
    old_text_ends_at: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ApiKeyTold)]
struct KeyTold {
    /// For people; not stable.
    message: &'static str,
    /// The text to send with calls. It is kept nowhere.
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
    /// False: there was no such key.
    found: bool,
    /// For people; not stable.
    message: &'static str,
    #[schema(schema_with = schema::access_key_id)]
    id: String,
}

fn name() -> ObjectBuilder {
    schema::text("For people.").min_length(Some(1)).max_length(Some(64)).pattern(Some(PLAIN))
}

pub(super) fn scopes() -> ArrayBuilder {
    schema::list("", schema::word("", ["read", "write", "admin"]))
}

fn wanted_scopes() -> ArrayBuilder {
    let about = "`admin` holds the others; a key with it is bound to nothing.";
    scopes().description(Some(about)).min_items(Some(1)).max_items(Some(BOUNDS_MAX))
}

/// An empty list is refused: it would read as "none" and mean "all".
fn bounds(about: &str, item: ObjectBuilder) -> ArrayBuilder {
    schema::list(about, item).schema_type(schema::or_null(Type::Array)).min_items(Some(1)).max_items(Some(BOUNDS_MAX))
}

fn wanted_namespaces() -> ArrayBuilder {
    bounds("Namespaces that it opens; left out: all.", schema::namespace())
}

fn wanted_patterns() -> ArrayBuilder {
    let about = "Patterns of the keys that it opens; left out: all. A key that is bound to patterns makes only calls about \
        single keys and batches.";
    bounds(about, schema::pattern().max_length(Some(256)))
}

/// What a key may be used for, in words.
pub(super) fn scope_words(scopes: Scopes) -> Vec<&'static str> {
    let all = [("read", scopes.read), ("write", scopes.write), ("admin", scopes.admin)];
    all.into_iter().filter(|(_, has)| *has).map(|(word, _)| word).collect()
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
    fn told(id: KeyId, found: bool) -> Told<Self> {
        let message = if found { "The key is ended" } else { "No such key" };
        Told(Self { found, message, id: cache::id_text(id) })
    }
}

/// Makes a key. Its text is in the answer and nowhere else.
async fn create(core: Arc<Core>, ask: Ask<NewKey>) -> Result<Told<KeyTold>, ApiError> {
    check_on(&core)?;
    let (now_ms, wanted) = (wall_ms(), &ask.body);
    let has = |scope: &str| wanted.scopes.iter().any(|word| word == scope);
    let mut key = AccessKey {
        name: wanted.name.clone(),
        scopes: Scopes { read: has("read"), write: has("write"), admin: has("admin") },
        namespaces: wanted.namespaces.clone().unwrap_or_default(),
        patterns: wanted.key_patterns.clone().unwrap_or_default(),
        created_at_ms: now_ms,
        expires_at_ms: wanted.expires_in.map(|seconds| now_ms + seconds * 1_000),
        ..AccessKey::default()
    };
    // What is left is about fields together.
    let together = |fault: String| FieldFault::new("value_error", &["body", "scopes"], rest::capital(&fault));
    key.check().map_err(|fault| ApiError::invalid(together(fault)))?;
    let id = cache::new_id().ok_or_else(no_randomness)?;
    let text = cache::new_text(id).ok_or_else(no_randomness)?;
    key.secrets = vec![KeySecret { hash: cache::hash(&text.0), ends_at_ms: None }];
    let command = match wanted.rate_limit_per_minute {
        Some(per_minute) => AccessCommand::PutLimited { id, key, per_minute },
        None => AccessCommand::Put { id, key },
    };
    propose(&core, id, command, &ask).await?;
    told(&core, id, text.0, MADE)
}

async fn list(core: Arc<Core>, ask: Ask) -> Result<Told<Keys>, ApiError> {
    core.catch_up(CallKind::Read, ask.deadline).await?;
    let state = &core.shared.view.load_full().state;
    let key = |(id, key): (&KeyId, &AccessKey)| ApiKey::new(*id, key, state.key_limits.get(id).copied());
    Ok(Told(Keys { total_keys: state.keys.len(), keys: state.keys.iter().map(key).collect() }))
}

async fn rotate(core: Arc<Core>, ask: Ask<Rotation>) -> Result<Told<KeyTold>, ApiError> {
    check_on(&core)?;
    let id = id_in(ask.segment())?;
    let text = cache::new_text(id).ok_or_else(no_randomness)?;
    let old_ends_at_ms = wall_ms() + ask.body.overlap.unwrap_or(OVERLAP_DEFAULT) * 1_000;
    let command = AccessCommand::Rotate { id, hash: cache::hash(&text.0), old_ends_at_ms };
    propose(&core, id, command, &ask).await?;
    told(&core, id, text.0, ROTATED)
}

async fn revoke(core: Arc<Core>, ask: Ask) -> Result<Told<Revoked>, ApiError> {
    check_on(&core)?;
    let id = id_in(ask.segment())?;
    match propose(&core, id, AccessCommand::Revoke { id }, &ask).await {
        Ok(()) => Ok(Revoked::told(id, true)),
        Err(ApiError::UnknownKey(_)) => Ok(Revoked::told(id, false)),
        Err(error) => Err(error),
    }
}

fn id_in(segment: &str) -> Result<KeyId, ApiError> {
    let text = rest::path_text(segment, "id")?;
    cache::parse_id(&text).ok_or_else(|| {
        let rule = "The id of a key is 16 hexadecimal digits";
        ApiError::invalid(FieldFault::new("string_pattern_mismatch", &["path", "id"], rule).with_text(&text))
    })
}

async fn propose<B>(core: &Core, id: KeyId, command: AccessCommand, ask: &Ask<B>) -> Result<(), ApiError> {
    core.await_view(ask.deadline, CallKind::Write).await?;
    match core.cache.propose(ask.audited(Command::Access(command)), ask.deadline).await {
        Ok(_) => Ok(()),
        Err(failure) if is_unknown(&failure) => Err(ApiError::UnknownKey(cache::id_text(id))),
        Err(failure) => Err(core.error(&failure, CallKind::Write)),
    }
}

fn is_unknown(failure: &Failure) -> bool {
    matches!(&failure.reason, Reason::Refused(Fault::Rejected(Rejection::Access(AccessRejection::Unknown))))
}

/// The key as it is now; the view is as new as the change.
fn told(core: &Core, id: KeyId, api_key: String, message: &'static str) -> Result<Told<KeyTold>, ApiError> {
    let state = &core.shared.view.load_full().state;
    // Another call may have ended it already.
    let key = state.keys.get(&id).ok_or_else(|| ApiError::UnknownKey(cache::id_text(id)))?;
    Ok(Told(KeyTold { message, api_key, key: ApiKey::new(id, key, state.key_limits.get(&id).copied()) }))
}

fn check_on(core: &Core) -> Result<(), ApiError> {
    if core.shared.admission.is_on { Ok(()) } else { Err(ApiError::Conflict(OFF.into())) }
}

fn no_randomness() -> ApiError {
    ApiError::Internal("the system gives no randomness".into())
}
