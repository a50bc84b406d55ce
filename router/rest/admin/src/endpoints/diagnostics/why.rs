//! `GET /api/cache/why/{key}`: describes an item, or explains why it is missing.

use std::{sync::Arc, time::Duration};

use futures_util::future::join;
use http::Method;
use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{Action, Actor, MissCause, Pick, WhyReply},
};
use ringhold_rest_core::{
    context::{
        origin::admitted_caller,
        state::{ApiState, namespace_name},
    },
    definition::{BackendParam, Endpoint, EndpointBuilder, Input, Nothing, Success},
    error::{ApiError, CallKind},
    openapi::{
        example::{KEY, NOW_MS},
        schema,
    },
    parse::{self, Limits},
    respond::splice::time,
};
use ringhold_router_core::cache::{Call, Caller, One, Outcome, Permission, Reach, Reads, Scope};
use ringhold_router_core::{connections::KeyHash, usage::Invalidation};
use ringhold_rpc::Deadline;
use serde::Serialize;
use utoipa::{ToSchema, openapi::schema::ObjectBuilder};

use super::{EXAMPLE_CALLER, gaps, present};

/// The timeout for the other routers' invalidations, which must not hold up the rest of the answer.
const ROUTERS_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn definition(limits: &Limits) -> Endpoint {
    let about = "Describes the item, or says why it is missing. It does not count as a read. Each node remembers its recent removals \
        in a table of fixed size, and `remembered_since` says how far back that reaches for this key. Another caller's name, \
        address, tags, pattern and invalidations need the scope `admin`.";
    let actor = Actor {
        credential: EXAMPLE_CALLER.into(),
        address: [10, 0, 3, 7].into(),
        command: "POST /api/cache/invalidate".into(),
        tags: vec!["user".into()],
        pattern: None,
    };
    let (cause, at_ms) = (MissCause::Invalidated, Some(NOW_MS));
    let reply =
        WhyReply { cause, at_ms, actor: Some(actor), remembers_since_ms: NOW_MS - 3_600_000, ..WhyReply::default() };
    let mut example =
        Why { range: Some(517), primary: Some(2), copies: vec![1], ..Why::new(KEY, "default", Backend::Memory) };
    example.set_missing(reply, |_| true);
    EndpointBuilder::new(Method::GET, "/api/cache/why/{*key}", Permission::Granted(Scope::Read, Reach::Keys), why)
        .about("why", "diagnostics", "Explain a key", about)
        .in_namespace()
        .path("key", schema::key(limits), "The cache key, percent-encoded. It may contain `/`.")
        .backend_param()
        .responds("The item's description, or the cause of its absence.", Success(example), &[4093, 422, 500, 503, 504])
}

#[derive(Serialize, ToSchema)]
#[schema(as = WhyResponse)]
struct Why {
    key: String,
    /// The hash by which the access log names the key.
    key_hash: String,
    /// The namespace in which the key was looked up.
    namespace: String,
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    found: bool,
    /// The answer in plain sentences; its wording may change.
    message: String,
    /// The number of the key's range. Null if the namespace does not exist.
    #[schema(required)]
    range: Option<u16>,
    /// The id of the range's primary node.
    #[schema(required)]
    primary: Option<u64>,
    /// The ids of the other nodes that hold an in-sync replica of the range.
    copies: Vec<u64>,
    #[schema(required, inline)]
    item: Option<Present>,
    #[schema(required, inline)]
    removal: Option<Missing>,
    /// The time since which any removal of the key would be known. Null if the item exists or the namespace does not.
    #[schema(required, format = DateTime)]
    remembered_since: Option<String>,
    /// Up to 20 recent invalidations and clears by pattern in the namespace, newest first. Those that removed nothing are
    /// kept longer in a busy namespace. A router forgets its own when it stops.
    #[schema(inline)]
    invalidations: Vec<Recent>,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

/// A removal by tag or pattern.
#[derive(Serialize, ToSchema)]
struct Recent {
    #[schema(format = DateTime)]
    at: String,
    /// The API key or token, or without authentication the address.
    caller: String,
    /// The IP address of the client.
    address: String,
    /// The first tags.
    tags: Vec<String>,
    #[schema(required)]
    pattern: Option<String>,
    /// The number of items that it removed.
    deleted_count: u64,
    /// False if it failed before it had reached every range.
    complete: bool,
}

impl From<Invalidation> for Recent {
    fn from(Invalidation { at_ms, caller, address, tags, pattern, count, is_complete }: Invalidation) -> Self {
        let (at, address) = (time(at_ms), address.to_string());
        Self { at, caller, address, tags, pattern, deleted_count: count, complete: is_complete }
    }
}

/// The item. Null if it is missing.
#[derive(Serialize, ToSchema)]
struct Present {
    /// The size of the value in bytes.
    size: u64,
    /// The remaining TTL in seconds. Null if the item does not expire.
    #[schema(required)]
    ttl: Option<u64>,
    /// The number of reads that found the item.
    access_count: u64,
    #[schema(format = DateTime)]
    created_at: String,
    /// The time of the last read. Null if the item has not been read.
    #[schema(required, format = DateTime)]
    accessed_at: Option<String>,
    /// The tags by which it can be invalidated.
    tags: Vec<String>,
}

/// The cause of the item's absence. Null if it exists.
#[derive(Serialize, ToSchema)]
struct Missing {
    #[schema(schema_with = cause)]
    cause: &'static str,
    /// The time of the removal. Null if the cause is unknown.
    #[schema(required, format = DateTime)]
    at: Option<String>,
    /// The limit behind an eviction: `max_items`, `max_memory`, `lowered_limit` or `room_for_copies`.
    #[schema(required)]
    limit: Option<String>,
    /// The API key or token that removed the item. Null if it is unknown or hidden, or if there was none.
    #[schema(required)]
    caller: Option<String>,
    /// The IP address of the client that removed the item.
    #[schema(required)]
    address: Option<String>,
    /// The Redis command or REST route that removed the item.
    #[schema(required)]
    command: Option<String>,
    /// The first tags of the invalidation.
    tags: Vec<String>,
    /// The pattern of the invalidation.
    #[schema(required)]
    pattern: Option<String>,
}

fn cause() -> ObjectBuilder {
    let about =
        "`lost` means that the key's range has lost all its replicas; whether the key existed then is not known.";
    schema::word(about, MissCause::ALL.map(MissCause::as_str))
}

impl Why {
    fn new(key: &str, namespace: &str, backend: Backend) -> Self {
        let (message, range, primary, copies, item, removal, remembered_since, invalidations, warnings) =
            Default::default();
        Self {
            key: key.into(),
            key_hash: KeyHash::of(&ringhold_model::key::key_bytes(key)).to_string(),
            namespace: namespace.into(),
            backend: backend.as_str(),
            found: false,
            message,
            range,
            primary,
            copies,
            item,
            removal,
            remembered_since,
            invalidations,
            warnings,
        }
    }

    /// Describes a missing key. `may_see` decides whether a credential's name and request may be shown.
    fn set_missing(&mut self, reply: WhyReply, may_see: impl Fn(&str) -> bool) {
        let since = time(reply.remembers_since_ms);
        let mut missing = Missing { at: reply.at_ms.map(time), limit: reply.limit, ..Missing::of(reply.cause) };
        let mut by = " by a client that the nodes no longer know".to_owned();
        if let Some(Actor { credential, address, command, tags, pattern }) = reply.actor {
            by = format!(" by another caller, with {command}");
            if may_see(&credential) {
                let name = if credential.is_empty() { "a client" } else { &credential };
                let selectors = tags
                    .iter()
                    .map(|tag| format!(", tag {tag:?}"))
                    .chain(pattern.iter().map(|text| format!(", pattern {text:?}")));
                by = format!(" by {name} at {address}, with {command}{}", selectors.collect::<String>());
                (missing.caller, missing.address) = (present(credential), Some(address.to_string()));
                (missing.tags, missing.pattern) = (tags, pattern);
            }
            missing.command = Some(command);
        }
        let at = missing.at.as_deref().unwrap_or_default();
        self.message = match reply.cause {
            MissCause::Expired => format!("The key expired at {at}."),
            MissCause::Evicted => format!("The key was evicted at {at}{}.", because_of(missing.limit.as_deref())),
            MissCause::Deleted => format!("The key was deleted at {at}{by}."),
            MissCause::Invalidated => format!("The key was invalidated at {at}{by}."),
            MissCause::Cleared => format!("The key was removed at {at}, when its namespace was cleared."),
            MissCause::Lost => format!(
                "The key's range lost all its replicas at {at}. If the key existed then, it was lost with them."
            ),
            MissCause::Unknown => {
                format!(
                    "The key was never stored in the namespace {} on the backend {}, or it was removed before {since}.",
                    self.namespace, self.backend
                )
            }
        };
        (self.removal, self.remembered_since) = (Some(missing), Some(since));
    }
}

impl Missing {
    fn of(cause: MissCause) -> Self {
        let (at, limit, caller, address, command, tags, pattern) = Default::default();
        Self { cause: cause.as_str(), at, limit, caller, address, command, tags, pattern }
    }
}

fn because_of(limit: Option<&str>) -> String {
    match limit {
        None => String::new(),
        Some("lowered_limit") => ", because a limit was lowered".into(),
        Some("room_for_copies") => ", because a node with another replica of it had reached its limit".into(),
        Some(limit) => format!(", because {limit} was reached"),
    }
}

async fn why(api: Arc<ApiState>, input: Input<Nothing, BackendParam>) -> Result<Success<Why>, ApiError> {
    let (caller, deadline) = (admitted_caller(&input.head.extensions)?, input.deadline);
    let key = parse::path_key(input.path_parameter(), &api.options().limits)?;
    api.to_api_error(caller.check_key(&key), CallKind::Read)?;
    api.await_open(deadline, CallKind::Read).await?;
    let (name, backend) = (namespace_name(&input.head.headers)?, api.backend_now(input.query.backend));
    api.check_configured(backend, &["query", "backend"], deadline).await?;
    let mut why = Why::new(&key, name, backend);
    let Some(namespace) = api.namespace(&input.head.headers, deadline, CallKind::Read).await? else {
        (why.message, why.removal) =
            (format!("The namespace {name} does not exist."), Some(Missing::of(MissCause::Unknown)));
        return Ok(Success(why));
    };
    let call = Call { caller, namespace: name, reads: Reads::Strict, deadline };
    let recent = api.routers().invalidations(caller, namespace, Deadline::after(ROUTERS_TIMEOUT).earlier(deadline));
    let (item, recent) = join(describe(&api, call, &key, backend), recent).await;
    (why.item, why.warnings) = (item?, recent.gaps);
    why.invalidations = recent.value.into_iter().map(Recent::from).collect();
    let view = api.shared.view.load_full();
    let (hash, route) = (view.hash(namespace, &key), view.route(view.hash(namespace, &key)));
    (why.range, why.primary) = (Some(view.state.range_of(hash).0), route.primary.map(|node| node.0));
    why.copies = route.copies().iter().map(|node| node.0).collect();
    match why.item {
        Some(_) => (why.found, why.message) = (true, "The key exists.".into()),
        None => explain(&api, caller, (namespace, backend), &mut why, deadline).await?,
    }
    Ok(Success(why))
}

/// Reads an item's attributes without its value, and without counting an access.
async fn describe(api: &ApiState, call: Call<'_>, key: &str, backend: Backend) -> Result<Option<Present>, ApiError> {
    let convert = |outcome: Outcome<'_>| match outcome {
        Outcome::Hit(item) => Ok(Some(Present {
            size: item.value.last_chunk().map_or(item.size, |size| u64::from_le_bytes(*size)),
            ttl: item.ttl_ms.map(|ttl_ms| ttl_ms.div_ceil(1_000)),
            access_count: item.access_count,
            created_at: time(item.created_at_ms),
            accessed_at: (item.access_count > 0).then(|| time(item.accessed_at_ms)),
            tags: parse::known_tags(item.metadata).into_iter().map(Into::into).collect(),
        })),
        Outcome::Failed(failure) => Err(failure),
        _ => Ok(None),
    };
    let read =
        api.cache.one(call, &One { key, backend: Some(backend), action: Action::Pick(Pick::Nothing) }, convert).await;
    api.to_api_error(read.flatten(), CallKind::Read)
}

async fn explain(
    api: &ApiState,
    caller: &Caller,
    space: (NamespaceId, Backend),
    why: &mut Why,
    deadline: Deadline,
) -> Result<(), ApiError> {
    let reply = api.cache.why_missing(space, &why.key, deadline).await;
    let reply =
        reply.ok_or_else(|| ApiError::unavailable("No replica of the key's range responded", CallKind::Read))?;
    let is_admin = caller.check(Permission::Granted(Scope::Admin, Reach::Keys), None).is_ok();
    let may_see = |name: &str| is_admin || name == caller.payer().to_string();
    let clear_index = reply.clear_index;
    why.set_missing(reply, may_see);
    // A clear goes through Raft, so its caller is in the audit log.
    if let Some((index, missing)) = clear_index.zip(why.removal.as_mut())
        && let Ok(log) = api.cache.audit(index + 1, 1, deadline).await
        && let Some(entry) = log.entries.first().filter(|entry| entry.index == index && may_see(&entry.caller.who))
    {
        why.message = format!("{} by {}.", why.message.trim_end_matches('.'), entry.caller.who);
        match entry.caller.who.strip_prefix("address ") {
            Some(address) => missing.address = Some(address.to_owned()),
            None => missing.caller = Some(entry.caller.who.clone()),
        }
    }
    Ok(())
}
