//! Analytics of stored items: memory by type and prefix, and remaining TTLs.

use std::cmp::Reverse;

use ringhold_model::{
    config::Backend,
    wire::{self, Survey, TTL_BOUNDS_S, TTL_BUCKETS},
};
use ringhold_rest_core::openapi::schema;
use serde::Serialize;
use utoipa::ToSchema;

use super::{Merging, merging, percent};

const MEMORY: &[(&str, &str)] = &[
    ("total_items", "sum over the primaries"),
    ("total_memory_usage", "sum over the primaries"),
    ("data_types", "sum by type"),
    ("prefixes", "sum by prefix"),
    ("other_prefixes", "sum"),
    ("items_looked_at", "sum; a node that stops early scales its own figures before they are added"),
];

const TTL: &[(&str, &str)] = &[
    ("total_items", "sum over the primaries"),
    ("total_memory_usage", "sum over the primaries"),
    ("buckets", "sum by bucket; the bounds are the same on every node"),
    ("never", "sum"),
    ("items_looked_at", "sum; a node that stops early scales its own figures before they are added"),
];

#[derive(Serialize, ToSchema)]
struct Totals {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    /// The number of live items, summed over the nodes. Replicas are not counted.
    total_items: u64,
    /// The bytes that these items count against the memory limit, summed over the nodes.
    total_memory_usage: u64,
    /// The number of items that were scanned for this report, summed over the nodes.
    items_looked_at: u64,
    /// Whether the figures are extrapolated from a sample. A node stops its scan after a million items or when time runs out, and scales
    /// the result up to all its items.
    is_sample: bool,
}

/// The count and size of a group of items, summed over the nodes.
#[derive(Serialize, ToSchema)]
struct Held {
    items: u64,
    /// The bytes that these items count against the memory limit.
    bytes: u64,
    /// `bytes` as a percentage of `total_memory_usage`.
    #[schema(maximum = 100)]
    percent_of_bytes: f64,
}

/// Memory usage by data type and by key prefix.
#[derive(Serialize, ToSchema)]
#[schema(as = MemoryResponse)]
pub(super) struct Memory {
    #[serde(flatten)]
    #[schema(inline)]
    totals: Totals,
    /// Items and bytes by data type, summed over the nodes. The type with the most bytes comes first.
    #[schema(inline)]
    data_types: Vec<OfType>,
    /// Items and bytes by key prefix, summed over the nodes. The prefix with the most bytes comes first.
    #[schema(inline)]
    prefixes: Vec<OfPrefix>,
    other_prefixes: Held,
    #[schema(schema_with = merging)]
    merging: Merging,
}

#[derive(Serialize, ToSchema)]
struct OfType {
    #[schema(schema_with = schema::data_type)]
    data_type: &'static str,
    #[serde(flatten)]
    #[schema(inline)]
    held: Held,
}

#[derive(Serialize, ToSchema)]
struct OfPrefix {
    /// The part of the key before its first `:`, or for a Django key such as `:1:user:7` before its third. Null stands for all keys
    /// that have no `:` in their first 32 bytes, or in their first 128 if a `.` is among those 32. With a pattern such as
    /// `shop:*`, the search for the `:` begins after `shop:`.
    #[schema(required)]
    prefix: Option<String>,
    #[serde(flatten)]
    #[schema(inline)]
    held: Held,
}

/// Items and bytes by remaining TTL.
#[derive(Serialize, ToSchema)]
#[schema(as = TtlResponse)]
pub(super) struct Ttl {
    #[serde(flatten)]
    #[schema(inline)]
    totals: Totals,
    /// Items and bytes by remaining TTL, summed over the nodes. The shortest TTLs come first.
    #[schema(inline)]
    buckets: Vec<Bucket>,
    never: Held,
    #[schema(schema_with = merging)]
    merging: Merging,
}

#[derive(Serialize, ToSchema)]
struct Bucket {
    /// The bucket's upper bound on the remaining TTL, in seconds; items of earlier buckets are not included. Null for the last bucket,
    /// which has all longer TTLs.
    #[schema(required)]
    within_seconds: Option<u64>,
    #[serde(flatten)]
    #[schema(inline)]
    held: Held,
}

impl Memory {
    pub(super) fn new(backend: Backend, survey: &Survey) -> Self {
        let mut types: Vec<_> = survey.types.iter().collect();
        types.sort_by_key(|(_, amount)| Reverse(amount.bytes));
        let types = types
            .into_iter()
            .map(|(name, amount)| OfType { data_type: name.as_str(), held: Held::new(*amount, survey) });
        let mut prefixes: Vec<_> = survey.prefixes.iter().collect();
        prefixes.sort_by_key(|(_, amount)| Reverse(amount.bytes));
        let prefixes = prefixes.into_iter();
        let prefixes =
            prefixes.map(|(prefix, amount)| OfPrefix { prefix: prefix.clone(), held: Held::new(*amount, survey) });
        Self {
            totals: Totals::new(backend, survey),
            data_types: types.collect(),
            prefixes: prefixes.collect(),
            other_prefixes: Held::new(survey.other_prefixes, survey),
            merging: MEMORY.iter().copied().collect(),
        }
    }
}

impl Ttl {
    pub(super) fn new(backend: Backend, survey: &Survey) -> Self {
        let bounds = TTL_BOUNDS_S.into_iter().map(Some).chain([None]);
        let buckets = bounds.zip(survey.ttl);
        let buckets =
            buckets.map(|(within_seconds, amount)| Bucket { within_seconds, held: Held::new(amount, survey) });
        Self {
            totals: Totals::new(backend, survey),
            buckets: buckets.collect(),
            never: Held::new(survey.ttl[TTL_BUCKETS - 1], survey),
            merging: TTL.iter().copied().collect(),
        }
    }
}

impl Totals {
    fn new(backend: Backend, survey: &Survey) -> Self {
        Self {
            backend: backend.as_str(),
            total_items: survey.total.items,
            total_memory_usage: survey.total.bytes,
            items_looked_at: survey.looked_at,
            is_sample: survey.is_sample(),
        }
    }
}

impl Held {
    fn new(wire::Amount { items, bytes }: wire::Amount, survey: &Survey) -> Self {
        Self { items, bytes, percent_of_bytes: percent(bytes, survey.total.bytes) }
    }
}
