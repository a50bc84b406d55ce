//! Lists keys: pages in key order by `offset`, or a walk in hash order by `cursor`.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    FeatureLevel,
    config::Backend,
    wire::{ItemRef, ScanContent},
};
use ringhold_rpc::Deadline;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{
    call::{Ask, Call, Covered, Draft, Nothing, word},
    core::{Core, shown},
};
use crate::{
    cache::{self, Filter, Need, PageRequest, Reach, Scope},
    docs::{
        example::{COVERAGE, ITEM, KEY},
        schema,
    },
    rest::{
        ApiError, CallKind, FieldFault,
        cursor::{Cursor, Walk},
        known_tags,
        render::{key_base64, seconds, time},
    },
};

/// Listings beyond this many keys take turns.
const DEEP_OFFSET: u32 = 5_000;

pub(super) fn calls() -> [Call; 1] {
    let about = "Without `cursor`: in key order, by `offset`; the next page begins at `next_offset`. With `cursor`: a walk in hash order, which begins with an empty \
        one, goes on with `next_cursor`, costs its page only and gives each key that stays exactly once.";
    let example =
        Page { total_keys: Some(250), next_offset: Some(1), keys: vec![Entry::new(KEY, &ITEM)], ..Page::of(1) };
    let call = Draft::new(Method::GET, "/api/cache/keys", Need::Granted(Scope::Read, Reach::Namespace), list)
        .about("keys", "keys", "List keys", about)
        .in_namespace()
        .of_pattern("Left out: all keys.")
        .query("tag", schema::tag(), "Only items with this tag. Pages of a walk may then be shorter than `limit`.")
        .query("limit", schema::limit(), "Most keys on the page.")
        .query("offset", schema::offset(), "Keys to leave out, in key order; without meaning in a walk.")
        .query("cursor", schema::cursor(), "Begins a walk (empty) or goes on with it.")
        .of_backend()
        .answers("A page.", Covered(example, COVERAGE), &[422, 500, 503, 504]);
    [call]
}

#[derive(Deserialize)]
struct Wanted {
    pattern: Option<String>,
    tag: Option<String>,
    limit: u32,
    offset: Option<u32>,
    cursor: Option<String>,
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
}

/// A page of keys.
#[derive(Serialize, ToSchema)]
#[schema(as = KeysResponse)]
struct Page {
    /// How many match; null after the first page of a walk.
    #[schema(required)]
    total_keys: Option<u64>,
    /// As asked.
    limit: u32,
    /// As asked; 0 in a walk.
    offset: u32,
    /// Where the walk goes on; null at its end and on pages by offset.
    #[schema(required)]
    next_cursor: Option<String>,
    /// The `offset` of the next page; null on the last one and in a walk. Beyond 100000, walk by `cursor`.
    #[schema(required)]
    next_offset: Option<u64>,
    #[schema(inline)]
    keys: Vec<Entry>,
}

#[derive(Serialize, ToSchema)]
struct Entry {
    /// The key.
    key: String,
    /// Base64 of the key, where it is no text. Its `key` is U+0010 and the bytes, percent-encoded, and is taken so by every call.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String, required = false)]
    key_base64: Option<String>,
    #[schema(schema_with = schema::data_type)]
    data_type: &'static str,
    /// Bytes of the value.
    size: u64,
    /// Seconds that remain; null: for ever.
    #[schema(required)]
    ttl: Option<u64>,
    #[schema(format = DateTime)]
    created_at: String,
    access_count: u64,
    #[schema(format = DateTime)]
    last_accessed: String,
    /// Those in its metadata.
    tags: Vec<String>,
    /// Opaque; changes with every write.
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

async fn list(core: Arc<Core>, ask: Ask<Nothing, Wanted>) -> Result<Covered<Page>, ApiError> {
    let (deadline, wanted) = (ask.deadline, &ask.query);
    let backend = core.backend(wanted.backend, deadline, CallKind::Read).await?;
    let namespace = core.namespace(&ask.head.headers, deadline, CallKind::Read).await?;
    // A cursor goes before an offset.
    let offset = if wanted.cursor.is_some() { 0 } else { wanted.offset.unwrap_or(0) };
    let Some(namespace) = namespace else {
        let page = Page { total_keys: Some(0), offset, ..Page::of(wanted.limit) };
        return Ok(Covered(page, shown(&core.whole())));
    };
    let filter = Filter { namespace, backend, pattern: wanted.pattern.as_deref() };
    let tag = wanted.tag.as_deref();
    let (page, coverage) = match &wanted.cursor {
        Some(cursor) => walk(&core, (filter, tag), cursor, wanted.limit, deadline).await?,
        None => sorted(&core, (filter, tag), (offset, wanted.limit), deadline).await?,
    };
    Ok(Covered(page, shown(&coverage)))
}

/// A page in key order.
async fn sorted(
    core: &Core,
    (filter, tag): (Filter<'_>, Option<&str>),
    (offset, limit): (u32, u32),
    deadline: Deadline,
) -> Result<(Page, cache::Coverage), ApiError> {
    let turn = match offset {
        ..=DEEP_OFFSET => None,
        _ => Some(tokio::time::timeout(deadline.remaining(), core.shared.deep_pages.acquire()).await),
    };
    if matches!(turn, Some(Err(_))) {
        return Err(ApiError::unavailable(
            "Too many listings by a large offset run; use a cursor, or try again",
            CallKind::Read,
        ));
    }
    let listing = core.cache.list(filter, tag, (offset as usize, limit as usize), deadline).await;
    let listing = core.told(listing, CallKind::Read)?;
    let end = u64::from(offset) + u64::from(limit);
    let next_offset = (end < listing.total).then_some(end);
    let keys = listing.items.iter().map(|(key, item)| Entry::new(key, &item.borrow())).collect();
    Ok((Page { total_keys: Some(listing.total), offset, next_offset, keys, ..Page::of(limit) }, listing.coverage))
}

/// A page of the walk in hash order; only its first page tells the total.
async fn walk(
    core: &Core,
    (filter, tag): (Filter<'_>, Option<&str>),
    text: &str,
    limit: u32,
    deadline: Deadline,
) -> Result<(Page, cache::Coverage), ApiError> {
    let view = core.shared.view.load_full();
    let walk = Walk {
        cluster_seed: view.state.hash_seed,
        namespace: filter.namespace,
        backend: filter.backend,
        pattern: filter.pattern,
    };
    let start = match text {
        "" => Cursor { generation: view.state.generation(filter.namespace, filter.backend), from_hash: 0 },
        text => Cursor::decode(text, &walk).ok_or_else(|| unknown(text))?,
    };
    let records_max = limit as usize;
    // Nodes of the last release tell tags only together with values.
    let content = if view.state.level < FeatureLevel::V2 { ScanContent::Full } else { ScanContent::Described };
    let request = PageRequest { filter, from_hash: start.from_hash, records_max, content };
    let failed = |failure| core.error(&failure, CallKind::Read);
    let page = core.cache.whole_page(request, deadline).await.map_err(failed)?;
    let mut coverage = page.coverage;
    let mut total_keys = None;
    if text.is_empty() {
        let total = core.cache.count_records(filter, tag, deadline).await.map_err(failed)?;
        coverage.join(&total.coverage);
        total_keys = Some(total.count);
    }
    let next_cursor = page.next_hash.map(|from_hash| Cursor { from_hash, ..start }.encode(&walk));
    let mut keys: Vec<_> = page.entries.iter().map(|entry| Entry::new(entry.key(), &entry.item.borrow())).collect();
    keys.retain(|entry| tag.is_none_or(|tag| entry.tags.iter().any(|own| own == tag)));
    Ok((Page { total_keys, next_cursor, keys, ..Page::of(limit) }, coverage))
}

fn unknown(cursor: &str) -> ApiError {
    let msg = "The cursor does not belong to this listing; begin again with an empty one";
    ApiError::invalid(FieldFault::new("value_error", &["query", "cursor"], msg).with_text(cursor))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(query: &str) -> Vec<&'static str> {
        match calls()[0].read(Some(query), b"{}") {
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
