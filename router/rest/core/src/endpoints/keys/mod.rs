//! `GET /api/cache/keys`: lists keys, either in key order by `offset`, or as a scan in hash order by `cursor`.

pub mod cursor;

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    cluster::ClusterState,
    config::Backend,
    wire::{ItemRef, ScanContent},
};
use ringhold_router_core::{
    cache::{self, Filter, PageRequest, Permission, Reach, Scope},
    usage::Reservation,
};
use ringhold_rpc::Deadline;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::cursor::{Cursor, Walk};
use crate::{
    context::{
        failure::out_of_memory,
        state::{ApiState, coverage_counts},
    },
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing, word},
    endpoints::progress::with_progress,
    error::{ApiError, CallKind, FieldFault},
    openapi::{
        example::{COVERAGE, ITEM, KEY},
        schema::{self, item::structure},
    },
    parse::known_tags,
    respond::splice::{key_base64, seconds, time},
};

/// The memory of one key that a node returns for a listing, in bytes. Every node returns all keys up to the offset.
const LISTED_KEY_BYTES: usize = 256;

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "Without `cursor`, keys are listed in key order from `offset`, and the next page begins at `next_offset`. With \
        `cursor`, they are scanned in hash order: begin with an empty cursor and continue with `next_cursor`. A scan costs only \
        its page, and returns exactly once each key that exists throughout.";
    let example =
        Page { total_keys: Some(250), next_offset: Some(1), keys: vec![Entry::new(KEY, &ITEM)], ..Page::of(1) };
    let endpoint = EndpointBuilder::new(
        Method::GET,
        "/api/cache/keys",
        Permission::Granted(Scope::Read, Reach::Namespace),
        with_progress(list),
    )
    .about("keys", "keys", "List keys", about)
    .in_namespace()
    .pattern_param("List only the keys that match this glob. If omitted, all keys are listed.")
    .query("tag", schema::tag(), "Only items with this tag. The pages of a scan may then be shorter than `limit`.")
    .query("limit", schema::limit(), "The maximum number of keys on the page.")
    .query("offset", schema::offset(), "The number of keys to skip, in key order. It is ignored with `cursor`.")
    .query("cursor", schema::cursor(), "Empty to begin a scan, or the `next_cursor` to continue it.")
    .backend_param()
    .query("include_total", schema::boolean(""), "If false, `total_keys` is null, which saves counting all matches.")
    .responds_as("A page of keys.", Covered(example, COVERAGE), &[422, 500, 503, 504]);
    [endpoint]
}

#[derive(Deserialize)]
struct KeysParams {
    pattern: Option<String>,
    tag: Option<String>,
    limit: u32,
    offset: Option<u32>,
    cursor: Option<String>,
    include_total: Option<bool>,
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
}

/// A page of keys.
#[derive(Serialize, ToSchema)]
#[schema(as = KeysResponse)]
struct Page {
    /// The total number of matching keys. When paging by `cursor`, it is null on every page but the first. It is
    /// always null with `include_total=false`.
    #[schema(required)]
    total_keys: Option<u64>,
    /// The `limit` of the request, or its default.
    limit: u32,
    /// The `offset` of the request; 0 when paging by `cursor`.
    offset: u32,
    /// The `cursor` for the next page. Null on the last page, and when paging by `offset`.
    #[schema(required)]
    next_cursor: Option<String>,
    /// The `offset` for the next page. Null on the last page, and when paging by `cursor`. An offset may be at most 100,000; use `cursor`
    /// to go further.
    #[schema(required)]
    next_offset: Option<u64>,
    #[schema(inline)]
    keys: Vec<Entry>,
}

#[derive(Serialize, ToSchema)]
struct Entry {
    /// The key.
    key: String,
    /// The key in base64; present only for a binary key. `key` is then U+0010 followed by the percent-encoded bytes, a form that every
    /// endpoint accepts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String, required = false)]
    key_base64: Option<String>,
    #[schema(schema_with = schema::data_type)]
    data_type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = structure, required = false)]
    structure: Option<&'static str>,
    /// The size of the value in bytes.
    size: u64,
    /// The remaining TTL in seconds, rounded up. Null if the item never expires.
    #[schema(required)]
    ttl: Option<u64>,
    #[schema(format = DateTime)]
    created_at: String,
    access_count: u64,
    #[schema(format = DateTime)]
    last_accessed: String,
    /// The tags in the item's metadata.
    tags: Vec<String>,
    /// An opaque version that changes with every write.
    version: String,
}

impl Page {
    fn of(limit: u32) -> Self {
        Self { total_keys: None, limit, offset: 0, next_cursor: None, next_offset: None, keys: Vec::new() }
    }
}

impl Entry {
    fn new(key: &str, item: &ItemRef<'_>) -> Self {
        Self {
            key: key.to_owned(),
            key_base64: key_base64(key),
            data_type: item.data_type.data_type().as_str(),
            structure: item.data_type.structure(),
            size: item.size,
            ttl: item.ttl_ms.map(seconds),
            created_at: time(item.created_at_ms),
            access_count: item.access_count,
            last_accessed: time(item.accessed_at_ms),
            tags: known_tags(item.metadata).into_iter().map(Into::into).collect(),
            version: item.version.to_string(),
        }
    }
}

async fn list(api: Arc<ApiState>, input: Input<Nothing, KeysParams>) -> Result<Covered<Page>, ApiError> {
    let (deadline, params) = (input.deadline, &input.query);
    let backend = api.backend(params.backend, deadline, CallKind::Read).await?;
    let namespace = api.namespace(&input.head.headers, deadline, CallKind::Read).await?;
    // A cursor takes precedence over an offset.
    let offset = if params.cursor.is_some() { 0 } else { params.offset.unwrap_or(0) };
    let has_total = params.include_total.unwrap_or(true);
    let Some(namespace) = namespace else {
        let page = Page { total_keys: has_total.then_some(0), offset, ..Page::of(params.limit) };
        return Ok(Covered(page, coverage_counts(&api.full_coverage())));
    };
    let filter = Filter { namespace, backend, pattern: params.pattern.as_deref() };
    let tag = params.tag.as_deref();
    let (page, coverage) = match &params.cursor {
        Some(cursor) => scan(&api, (filter, tag), cursor, params.limit, has_total, deadline).await?,
        None => sorted(&api, (filter, tag), (offset, params.limit), has_total, deadline).await?,
    };
    Ok(Covered(page, coverage_counts(&coverage)))
}

/// Returns one page in key order.
async fn sorted(
    api: &ApiState,
    (filter, tag): (Filter<'_>, Option<&str>),
    (offset, limit): (u32, u32),
    has_total: bool,
    deadline: Deadline,
) -> Result<(Page, cache::Coverage), ApiError> {
    let mut memory = Reservation::default();
    let bytes = (offset as usize + limit as usize) * api.shared.view.load().holders() * LISTED_KEY_BYTES;
    memory.resize_by(bytes, deadline).await.map_err(|error| out_of_memory(error, CallKind::Read))?;
    let listing = match has_total || tag.is_some() {
        true => api.cache.list(filter, tag, (offset as usize, limit as usize), deadline).await,
        false => api.cache.list_uncounted(filter, offset as usize, limit as usize, deadline).await,
    };
    let listing = api.to_api_error(listing, CallKind::Read)?;
    let end = u64::from(offset) + u64::from(limit);
    let next_offset = (end < listing.total).then_some(end);
    let keys = listing.items.iter().map(|(key, item)| Entry::new(key, &item.borrow())).collect();
    Ok((
        Page { total_keys: has_total.then_some(listing.total), offset, next_offset, keys, ..Page::of(limit) },
        listing.coverage,
    ))
}

/// Returns one page of a scan in hash order. Only the first page includes the total number of keys.
async fn scan(
    api: &ApiState,
    (filter, tag): (Filter<'_>, Option<&str>),
    text: &str,
    limit: u32,
    has_total: bool,
    deadline: Deadline,
) -> Result<(Page, cache::Coverage), ApiError> {
    let view = api.shared.view.load_full();
    let (walk, start) = position(&view.state, filter, text)?;
    let records_max = limit as usize;
    let request = PageRequest { filter, from_hash: start.from_hash, records_max, content: ScanContent::Described };
    let failed = |failure| api.error(&failure, CallKind::Read);
    let page = api.cache.whole_page(request, tag, deadline).await.map_err(failed)?;
    let mut coverage = page.coverage;
    let mut total_keys = None;
    if text.is_empty() && has_total {
        let total = api.cache.count_records(filter, tag, api.deadline()).await.map_err(failed)?;
        coverage.join(&total.coverage);
        total_keys = Some(total.count);
    }
    let next_cursor = page.next_hash.map(|from_hash| Cursor { from_hash, ..start }.encode(&walk));
    let keys = page.entries.iter().map(|entry| Entry::new(entry.key(), &entry.item.borrow())).collect();
    Ok((Page { total_keys, next_cursor, keys, ..Page::of(limit) }, coverage))
}

/// Returns the identity of a scan, and the position that the cursor `text` names. An empty cursor begins the scan.
pub(super) fn position<'f>(
    state: &ClusterState,
    filter: Filter<'f>,
    text: &str,
) -> Result<(Walk<'f>, Cursor), ApiError> {
    let Filter { namespace, backend, pattern } = filter;
    let walk = Walk { cluster_seed: state.hash_seed, namespace, backend, pattern };
    let start = match text {
        "" => Cursor { generation: state.generation(namespace, backend), from_hash: 0 },
        text => Cursor::decode(text, &walk).ok_or_else(|| unknown(text))?,
    };
    Ok((walk, start))
}

fn unknown(cursor: &str) -> ApiError {
    let msg = "The cursor does not belong to this listing; begin again with an empty one";
    ApiError::invalid(FieldFault::new("value_error", &["query", "cursor"], msg).with_text(cursor))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(query: &str) -> Vec<&'static str> {
        match definitions()[0].validate(Some(query), b"{}") {
            Ok(()) => Vec::new(),
            Err(ApiError::Invalid(faults)) => faults.iter().map(|fault| fault.kind).collect(),
            Err(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_fault_is_listed() {
        let found = faults("limit=1001&offset=-1&backend=mongo&pattern=&limit=5&x=y&x=z");
        let expected = ["duplicate_field", "string_too_short", "less_than_equal", "greater_than_equal", "enum"];
        assert_eq!(found, expected);
    }

    #[test]
    fn parameters_are_decoded_as_forms_and_within_bounds() {
        for (query, kind) in [
            ("limit=0", "greater_than_equal"),
            ("limit=-5", "greater_than_equal"),
            ("limit=18446744073709551616", "less_than_equal"),
            ("limit=", "int_parsing"),
            ("limit=1.5", "int_parsing"),
            ("limit=%31x", "int_parsing"),
            ("offset=100001", "less_than_equal"),
            ("pattern=%ff", "string_unicode"),
            ("match=a*", "extra_forbidden"),
        ] {
            assert_eq!(faults(query), [kind], "{query}");
        }
        assert_eq!(faults(&format!("pattern={}", "%C3%BC".repeat(513))), ["string_too_long"], "in bytes");
        let longest = format!("pattern={}", "[".repeat(1_024));
        for good in ["limit=%31000&cursor=", "pattern=a%3A*+b%2Bc", "_=1767323045&utm_source=mail", "&=&=1", &longest] {
            assert_eq!(faults(good), [""; 0], "{good}");
        }
    }
}
