//! `GET /api/cache/encryption-keys`: counts the items that need each encryption key, for one page of a scan.
//!
//! The nodes keep no counters for this. Those would cost every write, and a stub does not know the key of its row.

use std::{collections::BTreeMap, sync::Arc};

use http::Method;
use ringhold_model::{
    cluster::ValueKeys,
    config::Backend,
    wire::{ScanContent, ScanNote},
};
use ringhold_router_core::cache::{ADMIN, Entry, Filter, PageRequest};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::keys::{cursor::Cursor, position};
use crate::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing, word},
    error::{ApiError, CallKind},
    openapi::{
        example::{COVERAGE, KEY},
        schema,
    },
};

/// The maximum number of items that one request examines.
const PAGE_ITEMS: usize = 2_000;

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "Examines one page of the items. Continue with `next_cursor` until it is null, and add up the counts.";
    let key = KeyUse { id: Some("2026".into()), fingerprint: "5d1f0c3a".into(), state: KeyState::Old, items: 1 };
    let example = Page { scanned_items: 9, encryption_keys: vec![key], old_items: vec![KEY.into()], next_cursor: None };
    let endpoint = EndpointBuilder::new(Method::GET, "/api/cache/encryption-keys", ADMIN, scan)
        .about("encryptionKeys", "operations", "Count the items that need each encryption key", about)
        .in_namespace()
        .query("cursor", schema::cursor(), "The `next_cursor` of the previous page. If omitted, a scan begins.")
        .backend_param()
        .responds("The counts of one page.", Covered(example, COVERAGE), &[4093, 422, 500, 503, 504]);
    [endpoint]
}

#[derive(Deserialize)]
struct Params {
    cursor: Option<String>,
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
}

/// The encryption keys that one page of items needs.
#[derive(Default, Serialize, ToSchema)]
#[schema(as = EncryptionKeysResponse)]
struct Page {
    /// The number of items on this page, including unencrypted ones.
    scanned_items: u64,
    #[schema(inline)]
    encryption_keys: Vec<KeyUse>,
    /// The cache keys of the items that need an old or a missing encryption key.
    old_items: Vec<String>,
    /// The `cursor` for the next page. Null on the last page.
    #[schema(required)]
    next_cursor: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct KeyUse {
    /// The key's id in `CACHE_ENCRYPTION_KEY`. Null if the key has no id or is missing.
    #[schema(required)]
    id: Option<String>,
    /// Eight hexadecimal digits that identify the key without revealing it.
    fingerprint: String,
    #[schema(inline)]
    state: KeyState,
    /// The number of items that need this key. An item can need several keys.
    items: u64,
}

/// A key is `current` if all nodes encrypt with it, `missing` if no node has it, and otherwise `old`.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum KeyState {
    Current,
    Old,
    Missing,
}

async fn scan(api: Arc<ApiState>, input: Input<Nothing, Params>) -> Result<Covered<Page>, ApiError> {
    let Some(namespace) = api.namespace(&input.head.headers, input.deadline, CallKind::Read).await? else {
        return Ok(Covered(Page::default(), coverage_counts(&api.full_coverage())));
    };
    let filter = Filter { namespace, backend: api.backend_now(input.query.backend), pattern: None };
    let view = api.shared.view.load_full();
    let (walk, start) = position(&view.state, filter, input.query.cursor.as_deref().unwrap_or_default())?;
    let content = ScanContent::EncryptionKeys;
    let request = PageRequest { filter, from_hash: start.from_hash, records_max: PAGE_ITEMS, content };
    let page = api.to_api_error(api.cache.page(request, None, input.deadline).await, CallKind::Read)?;
    let nodes: Vec<_> = view.active_nodes().filter_map(|node| view.state.value_keys.get(&node)).collect();
    let next_cursor = page.next_hash.map(|from_hash| Cursor { from_hash, ..start }.encode(&walk));
    Ok(Covered(Page { next_cursor, ..Page::of(&page.entries, &nodes) }, coverage_counts(&page.coverage)))
}

impl Page {
    fn of(entries: &[Entry], nodes: &[&ValueKeys]) -> Self {
        let (mut uses, mut old_items) = (BTreeMap::new(), Vec::new());
        for entry in entries {
            let Some(ScanNote::Encrypted(fingerprints)) = &entry.note else { continue };
            let mut is_old = false;
            for &fingerprint in fingerprints {
                let key = uses.entry(fingerprint).or_insert_with(|| KeyUse::new(fingerprint, nodes));
                key.items += 1;
                is_old |= key.state != KeyState::Current;
            }
            old_items.extend(is_old.then(|| entry.key().to_owned()));
        }
        let encryption_keys = uses.into_values().collect();
        Self { scanned_items: entries.len() as u64, encryption_keys, old_items, next_cursor: None }
    }
}

impl KeyUse {
    fn new(fingerprint: u32, nodes: &[&ValueKeys]) -> Self {
        let known = nodes.iter().flat_map(|node| &node.keys).find(|key| key.mark == fingerprint);
        let mut encrypting = nodes.iter().filter_map(|node| node.keys.first());
        let state = match known {
            None => KeyState::Missing,
            Some(_) if encrypting.all(|key| key.mark == fingerprint) => KeyState::Current,
            Some(_) => KeyState::Old,
        };
        let id = known.map(|key| key.id.clone()).filter(|id| !id.is_empty());
        Self { id, fingerprint: format!("{fingerprint:08x}"), state, items: 0 }
    }
}
