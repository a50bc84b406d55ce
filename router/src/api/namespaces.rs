//! Namespaces: what they hold, what each may spend, and their end.

use std::{collections::BTreeMap, sync::Arc};

use http::Method;
use ringhold_model::{
    FeatureLevel, NamespaceId,
    cluster::{self, ClusterState, Command},
    key::DEFAULT_NAMESPACE,
};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::{
    call::{Ask, Call, Covered, Draft, Told},
    clear::complete,
    core::{Core, contributed, shown},
};
use crate::{
    cache::{ADMIN, Caller, Need, Reach, Scope},
    docs::{example::COVERAGE, schema},
    rest::{self, ApiError, CallKind, FieldFault},
};

pub(super) fn calls() -> [Call; 3] {
    let seen = Need::Granted(Scope::Read, Reach::Namespaces);
    let replaces = "Replaces all limits of the namespace, which is made if it is not there. What would pass them is refused: 413 for a \
        value, 429 for operations, 507 for items and memory. While the namespace is within `reserved_memory` and `reserved_items`, \
        the writes of other namespaces evict none of its items; these two stay unchanged when they are left out. Reservations that \
        together need more than half of a node's limit are refused with 422.";
    [
        Draft::new(Method::GET, "/api/namespaces", seen, list)
            .about("listNamespaces", "cluster", "List namespaces", "With what they hold.")
            .answers("All namespaces.", Covered(Namespaces::example(), COVERAGE), &[500, 503, 504]),
        Draft::new(Method::DELETE, "/api/namespaces/{namespace}", ADMIN, remove)
            .about(
                "removeNamespace",
                "cluster",
                "Remove a namespace",
                "With all it holds. `default` cannot be removed: 422.",
            )
            .path("namespace", schema::removable_namespace(), "Its name.")
            .answers("Removed, or there was none.", Removed::told("team-a", true), &[422, 500, 5030, 504]),
        Draft::new(Method::PUT, "/api/namespaces/{namespace}/quota", ADMIN, set_quota)
            .about("setQuota", "cluster", "Set the quota of a namespace", replaces)
            .path("namespace", schema::namespace(), "Its name.")
            .takes(json!({"max_memory": 1 << 30, "max_operations_per_second": 5_000, "max_value_size": 65_536}))
            .answers(
                "It holds on every node that serves.",
                Covered(QuotaSet::new("team-a", Quota::EXAMPLE), COVERAGE),
                &[400, 408, 4093, 413, 415, 422, 500, 503, 504],
            ),
    ]
}

/// What a namespace may spend in the whole cluster, over all backends; null, 0 or left out: as much as it likes.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
struct Quota {
    /// Bytes charged to its items, copies not counted.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_memory: Option<u64>,
    /// Items, copies not counted.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_items: Option<u64>,
    /// Reads and writes of single keys; each item of a batch is one.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_operations_per_second: Option<u64>,
    /// Bytes of the largest value.
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    max_value_size: Option<u64>,
    /// Bytes in memory that other namespaces cannot evict, replicas not counted. Null or 0: none. Left out: unchanged.
    #[serde(default, deserialize_with = "null_as_zero")]
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    reserved_memory: Option<u64>,
    /// Items in memory that other namespaces cannot evict, replicas not counted. Null or 0: none. Left out: unchanged.
    #[serde(default, deserialize_with = "null_as_zero")]
    #[schema(maximum = 9_007_199_254_740_992_u64)]
    reserved_items: Option<u64>,
}

/// Tells an explicit null, which removes a reservation, from a missing field, which keeps it.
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
    /// Live items of all backends.
    total_items: u64,
    /// Bytes charged to them.
    total_memory_usage: u64,
    quota: Quota,
}

#[derive(Serialize, ToSchema)]
#[schema(as = NamespaceRemoved)]
struct Removed {
    found: bool,
    /// For people; not stable.
    message: &'static str,
    namespace: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = QuotaResponse)]
struct QuotaSet {
    /// For people; not stable.
    message: &'static str,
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

    /// The quota and the reservation of a namespace, as responses show them.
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

    /// The command that sets this quota. A request that reserves nothing also works while the cluster is being upgraded.
    fn command(self, namespace: NamespaceId, level: FeatureLevel) -> Command {
        let Self { reserved_memory, reserved_items, .. } = self;
        let changes = |figure: Option<u64>| figure.is_some_and(|figure| figure != 0 || level >= FeatureLevel::V3);
        if changes(reserved_memory) || changes(reserved_items) {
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
        };
        Self::new(vec![row("default", 1_200), row("team-a", 30)])
    }
}

impl Removed {
    fn told(namespace: &str, found: bool) -> Told<Self> {
        let message = if found { "Removed" } else { "No such namespace" };
        Told(Self { found, message, namespace: namespace.into() })
    }
}

impl QuotaSet {
    fn new(namespace: &str, quota: Quota) -> Self {
        Self { message: "The quota holds on every node", namespace: namespace.into(), quota }
    }
}

async fn list(core: Arc<Core>, ask: Ask) -> Result<Covered<Namespaces>, ApiError> {
    let deadline = ask.deadline;
    // Another router may have made or removed one a moment ago.
    core.catch_up(CallKind::Read, deadline).await?;
    let nodes = core.cache.node_stats(None, deadline).await;
    let coverage = shown(&contributed(core.cache.contributors(&nodes))?);
    let mut sizes: BTreeMap<NamespaceId, (u64, u64)> = BTreeMap::new();
    for space in nodes.iter().filter_map(|(_, stats)| stats.as_ref()).flat_map(|stats| &stats.spaces) {
        let (items, bytes) = sizes.entry(space.namespace).or_default();
        *items += space.items;
        *bytes += space.bytes;
    }
    let view = core.shared.view.load_full();
    let caller = ask.head.extensions.get::<Caller>();
    let is_seen = |name: &str| caller.is_none_or(|caller| caller.sees(name));
    let seen = view.state.namespaces.iter().filter(|(_, namespace)| is_seen(&namespace.name));
    let rows = seen.map(|(id, namespace)| {
        let (total_items, total_memory_usage) = sizes.get(id).copied().unwrap_or_default();
        Namespace { name: namespace.name.clone(), total_items, total_memory_usage, quota: Quota::of(&view.state, *id) }
    });
    Ok(Covered(Namespaces::new(rows.collect()), coverage))
}

/// Removes a namespace with all it holds. 200 only when every range let go of it.
async fn remove(core: Arc<Core>, ask: Ask) -> Result<Told<Removed>, ApiError> {
    let deadline = ask.deadline;
    let name = rest::namespace::from_path(ask.segment())?;
    if name == DEFAULT_NAMESPACE {
        let detail = "The namespace `default` cannot be removed; clear it instead";
        return Err(ApiError::invalid(FieldFault::new("value_error", &["path", "namespace"], detail)));
    }
    // Another router may have made it a moment ago, or removed one of that name.
    core.catch_up(CallKind::Write, deadline).await?;
    let Some(namespace) = core.shared.view.load().namespace(&name) else {
        return Ok(Removed::told(&name, false));
    };
    let command = ask.audited(Command::RemoveNamespace { namespace });
    let removed = core.cache.remove_namespace(namespace, command, deadline).await;
    complete(&removed.map_err(|failure| core.undone(&failure, 0))?)?;
    Ok(Removed::told(&name, true))
}

/// Sets what a namespace may spend; it is made if it is not there. Answers once every node that serves acts by it.
async fn set_quota(core: Arc<Core>, ask: Ask<Quota>) -> Result<Covered<QuotaSet>, ApiError> {
    let deadline = ask.deadline;
    let name = rest::namespace::from_path(ask.segment())?;
    let namespace = core.told(core.cache.present_namespace(&name, deadline).await, CallKind::Write)?;
    let command = ask.audited(ask.body.command(namespace, core.shared.view.load().state.level));
    let (_, coverage) = core.told(core.cache.change(command, deadline).await, CallKind::Write)?;
    let reservation = core.shared.view.load().state.reservations.get(&namespace).copied().unwrap_or_default();
    Ok(Covered(QuotaSet::new(&name, Quota::new(ask.body.into(), reservation)), shown(&coverage)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_that_reserves_nothing_needs_no_upgrade() {
        for (body, level, needed) in [
            ("{}", FeatureLevel::V3, FeatureLevel::V1),
            (r#"{"reserved_items": null, "reserved_memory": 0}"#, FeatureLevel::V2, FeatureLevel::V1),
            (r#"{"reserved_items": null}"#, FeatureLevel::V3, FeatureLevel::V3),
            (r#"{"reserved_memory": 1}"#, FeatureLevel::V2, FeatureLevel::V3),
        ] {
            let quota: Quota = serde_json::from_str(body).unwrap();
            assert_eq!(quota.command(NamespaceId(1), level).level(), needed, "{body}");
        }
    }
}
