//! The endpoints that list and delete namespaces and set their quotas.

mod activity;

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::{OptionFuture, join};
use http::Method;
use ringhold_model::{
    NamespaceId,
    cluster::{self, ClusterState, Command},
    key::{DEFAULT_NAMESPACE, NO_NAMESPACE},
    wire::DiagnosisRequest,
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts, require_any_node, require_complete},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing, Success, Tagged},
    error::{ApiError, CallKind, FieldFault},
    openapi::{example::COVERAGE, schema},
    parse,
};
use ringhold_router_core::cache::{ADMIN, Cache, Caller, Permission, Reach, Scope};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use self::activity::Activity;
use super::conditions::Resource;

pub(super) fn definitions() -> [Endpoint; 4] {
    let seen = Permission::Granted(Scope::Read, Reach::Namespaces);
    let replaces = "Replaces all limits of the namespace, and creates it if necessary. Requests that exceed them are refused: 413 for a \
        value, 429 for operations, 507 for items and memory. While the namespace is within `reserved_memory` and `reserved_items`, \
        writes to other namespaces evict none of its items; these two stay unchanged if omitted. Reservations that together need \
        more than half of a node's limit are refused with 422.";
    [
        EndpointBuilder::new(Method::GET, "/api/namespaces", seen, list)
            .about("listNamespaces", "cluster", "List namespaces", "Lists the namespaces with their usage and quotas.")
            .query(
                "include_activity",
                schema::boolean(""),
                "If true, each namespace also has its hit ratio and its load.",
            )
            .responds("All namespaces.", Covered(Namespaces::example(), COVERAGE), &[422, 500, 503, 504]),
        EndpointBuilder::new(Method::DELETE, "/api/namespaces/{namespace}", ADMIN, remove)
            .about(
                "removeNamespace",
                "cluster",
                "Remove a namespace",
                "Removes the namespace and all its items. `default` cannot be removed (422).",
            )
            .path("namespace", schema::removable_namespace(), "The name of the namespace.")
            .responds(
                "The namespace was removed, or did not exist.",
                Removed::response("team-a", true),
                &[422, 500, 5030, 504],
            ),
        EndpointBuilder::new(Method::GET, "/api/namespaces/{namespace}/quota", ADMIN, quota)
            .about(
                "getQuota",
                "cluster",
                "Read the quota of a namespace",
                "A namespace that does not exist has no limits.",
            )
            .path("namespace", schema::namespace(), "The name of the namespace.")
            .responds(
                "The quota.",
                Tagged(Success(QuotaRead { namespace: "team-a".into(), quota: Quota::EXAMPLE }), 7),
                &[422, 500, 503, 504],
            ),
        EndpointBuilder::new(Method::PUT, "/api/namespaces/{namespace}/quota", ADMIN, set_quota)
            .about("setQuota", "cluster", "Set the quota of a namespace", replaces)
            .if_match()
            .path("namespace", schema::namespace(), "The name of the namespace.")
            .required_body(json!({"max_memory": 1 << 30, "max_operations_per_second": 5_000, "max_value_size": 65_536}))
            .responds(
                "The quota is in force on every serving node.",
                Tagged(Covered(QuotaSet::new("team-a", Quota::EXAMPLE), COVERAGE), 7),
                &[400, 408, 4093, 412, 413, 415, 422, 500, 503, 504],
            ),
    ]
}

/// The limits and reservations of a namespace, across the whole cluster and all backends. A limit that is null, 0 or omitted does not
/// apply.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
struct Quota {
    /// The maximum memory of the namespace's items in bytes, not counting replicas.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_memory: Option<u64>,
    /// The maximum number of items, not counting replicas.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_items: Option<u64>,
    /// The maximum number of reads and writes per second. Each item of a batch counts as one.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_operations_per_second: Option<u64>,
    /// The maximum size of a value in bytes.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_value_size: Option<u64>,
    /// The bytes in memory that other namespaces cannot evict, not counting replicas. Null or 0 means no reservation. If omitted, the
    /// reservation stays unchanged.
    #[serde(default, deserialize_with = "null_as_zero")]
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    reserved_memory: Option<u64>,
    /// The number of items in memory that other namespaces cannot evict, not counting replicas. Null or 0 means no reservation. If omitted,
    /// the reservation stays unchanged.
    #[serde(default, deserialize_with = "null_as_zero")]
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    reserved_items: Option<u64>,
}

/// Distinguishes an explicit null, which removes a reservation, from a missing field, which keeps it.
fn null_as_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    Ok(Some(Option::deserialize(deserializer)?.unwrap_or(0)))
}

#[derive(Serialize, ToSchema)]
#[schema(as = NamespacesResponse)]
struct Namespaces {
    total_namespaces: usize,
    #[schema(inline)]
    namespaces: Vec<Namespace>,
}

#[derive(Serialize, ToSchema)]
struct Namespace {
    name: String,
    /// The number of live items in all backends, not counting replicas.
    total_items: u64,
    /// The bytes that these items count against the memory limit.
    total_memory_usage: u64,
    quota: Quota,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    activity: Option<Activity>,
}

#[derive(Deserialize)]
struct ListQuery {
    include_activity: Option<bool>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = NamespaceRemoved)]
struct Removed {
    found: bool,
    /// A human-readable message; its wording may change.
    message: &'static str,
    namespace: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = QuotaResponse)]
struct QuotaSet {
    /// A human-readable message; its wording may change.
    message: &'static str,
    namespace: String,
    quota: Quota,
}

#[derive(Serialize, ToSchema)]
#[schema(as = NamespaceQuota)]
struct QuotaRead {
    namespace: String,
    quota: Quota,
}

impl Quota {
    const EXAMPLE: Self = Self {
        max_memory: Some(1 << 30),
        max_items: None,
        max_operations_per_second: Some(5_000),
        max_value_size: Some(65_536),
        reserved_memory: None,
        reserved_items: None,
    };

    /// Returns a namespace's quota and reservation in the form that responses show.
    fn of(state: &ClusterState, id: NamespaceId) -> Self {
        let quota = state.namespaces.get(&id).map(|namespace| namespace.quota).unwrap_or_default();
        Self::new(quota, state.reservations.get(&id).copied().unwrap_or_default())
    }

    fn new(quota: cluster::Quota, reservation: cluster::Reservation) -> Self {
        let some = |limit: u64| (limit != 0).then_some(limit);
        Self {
            max_memory: some(quota.max_memory),
            max_items: some(quota.max_items),
            max_operations_per_second: some(quota.max_operations_per_second),
            max_value_size: some(quota.max_value_size),
            reserved_memory: some(reservation.memory),
            reserved_items: some(reservation.items),
        }
    }

    /// Returns the command that sets this quota, and changes the reservations that are given.
    fn command(self, namespace: NamespaceId) -> Command {
        let Self { reserved_memory, reserved_items, .. } = self;
        if reserved_memory.is_some() || reserved_items.is_some() {
            Command::SetQuotaAndReservation { namespace, quota: self.into(), reserved_memory, reserved_items }
        } else {
            Command::SetQuota { namespace, quota: self.into() }
        }
    }
}

impl From<Quota> for cluster::Quota {
    fn from(quota: Quota) -> Self {
        Self {
            max_memory: quota.max_memory.unwrap_or(0),
            max_items: quota.max_items.unwrap_or(0),
            max_operations_per_second: quota.max_operations_per_second.unwrap_or(0),
            max_value_size: quota.max_value_size.unwrap_or(0),
        }
    }
}

impl Namespaces {
    fn new(namespaces: Vec<Namespace>) -> Self {
        Self { total_namespaces: namespaces.len(), namespaces }
    }

    fn example() -> Self {
        let row = |name: &str, total_items| Namespace {
            name: name.into(),
            total_items,
            total_memory_usage: total_items * 400,
            quota: Quota::EXAMPLE,
            activity: None,
        };
        Self::new(vec![row("default", 1_200), row("team-a", 30)])
    }
}

impl Removed {
    fn response(namespace: &str, found: bool) -> Success<Self> {
        let message = if found { "Removed" } else { "No such namespace" };
        Success(Self { found, message, namespace: namespace.into() })
    }
}

impl QuotaSet {
    fn new(namespace: &str, quota: Quota) -> Self {
        Self { message: "The quota is in force on every node", namespace: namespace.into(), quota }
    }
}

async fn list(api: Arc<ApiState>, input: Input<Nothing, ListQuery>) -> Result<Covered<Namespaces>, ApiError> {
    let deadline = input.deadline;
    // Another router may have created or removed a namespace a moment ago.
    api.catch_up(CallKind::Read, deadline).await?;
    let request = DiagnosisRequest { with_spaces: true, ..DiagnosisRequest::default() };
    let findings = (input.query.include_activity == Some(true)).then(|| api.cache.findings(request, deadline));
    let view = api.shared.view.load_full();
    let (nodes, findings) = join(api.cache.node_stats(None, deadline), OptionFuture::from(findings)).await;
    let responded = || nodes.iter().filter_map(|(_, stats)| stats.as_ref());
    let mut activities = findings.map(|findings| activity::by_namespace(responded(), &findings));
    let coverage = coverage_counts(&require_any_node(Cache::contributors(&view, &nodes))?);
    let mut sizes: BTreeMap<NamespaceId, (u64, u64)> = BTreeMap::new();
    for space in responded().flat_map(|stats| &stats.spaces) {
        let (items, bytes) = sizes.entry(space.namespace).or_default();
        *items += space.items;
        *bytes += space.bytes;
    }
    let caller = input.head.extensions.get::<Caller>();
    let is_seen = |name: &str| caller.is_none_or(|caller| caller.sees(name));
    let seen = view.state.namespaces.iter().filter(|(_, namespace)| is_seen(&namespace.name));
    let whole = Permission::Granted(Scope::Read, Reach::Namespace);
    let may_read = |name: &str| caller.is_none_or(|caller| caller.check(whole, Some(name)).is_ok());
    let rows = seen.map(|(id, namespace)| {
        let (total_items, total_memory_usage) = sizes.get(id).copied().unwrap_or_default();
        let activity =
            activities.as_mut().filter(|_| may_read(&namespace.name)).map(|all| all.remove(id).unwrap_or_default());
        Namespace {
            name: namespace.name.clone(),
            total_items,
            total_memory_usage,
            quota: Quota::of(&view.state, *id),
            activity,
        }
    });
    Ok(Covered(Namespaces::new(rows.collect()), coverage))
}

/// Removes a namespace and all its items. Returns 200 only if every range has confirmed the removal.
async fn remove(api: Arc<ApiState>, input: Input) -> Result<Success<Removed>, ApiError> {
    let deadline = input.deadline;
    let name = parse::namespace::from_path(input.path_parameter())?;
    if name == DEFAULT_NAMESPACE {
        let detail = "The namespace `default` cannot be removed; clear it instead";
        return Err(ApiError::invalid(FieldFault::new("value_error", &["path", "namespace"], detail)));
    }
    // Another router may have created or removed a namespace of this name a moment ago.
    api.catch_up(CallKind::Write, deadline).await?;
    let Some(namespace) = api.shared.view.load().namespace(&name) else {
        return Ok(Removed::response(&name, false));
    };
    let command = input.audited(Command::RemoveNamespace { namespace });
    let removed = api.cache.remove_namespace(namespace, command, deadline).await;
    require_complete(&removed.map_err(|failure| api.deletion_error(&failure, 0))?)?;
    Ok(Removed::response(&name, true))
}

async fn quota(api: Arc<ApiState>, input: Input) -> Result<Tagged<Success<QuotaRead>>, ApiError> {
    let name = parse::namespace::from_path(input.path_parameter())?;
    api.catch_up(CallKind::Read, input.deadline).await?;
    let view = api.shared.view.load();
    let id = view.namespace(&name).unwrap_or(NO_NAMESPACE);
    let quota = QuotaRead { namespace: name.to_string(), quota: Quota::of(&view.state, id) };
    Ok(Tagged(Success(quota), Resource::Quota(id).tag(&view.state)))
}

/// Sets a namespace's quota, creating the namespace if necessary. Responds once every serving node has applied the
/// quota.
async fn set_quota(api: Arc<ApiState>, input: Input<Quota>) -> Result<Tagged<Covered<QuotaSet>>, ApiError> {
    let deadline = input.deadline;
    let name = parse::namespace::from_path(input.path_parameter())?;
    let namespace = api.to_api_error(api.cache.present_namespace(&name, deadline).await, CallKind::Write)?;
    let (view, resource) = (api.shared.view.load_full(), Resource::Quota(namespace));
    let command = input.audited(input.body.command(namespace));
    let command = resource.if_match(&input.head.headers, &view.state, command)?;
    let (_, coverage) = api.to_api_error(api.cache.change(command, deadline).await, CallKind::Write)?;
    let state = &api.shared.view.load_full().state;
    Ok(Tagged(
        Covered(QuotaSet::new(&name, Quota::of(state, namespace)), coverage_counts(&coverage)),
        resource.tag(state),
    ))
}
