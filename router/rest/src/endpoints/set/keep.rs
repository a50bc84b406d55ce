//! `set?keep_ttl=true` and `set?keep_kind=true`: overwrites an item, and keeps its TTL or the raw form of its value.
//!
//! From feature level 3 on, the key's owner keeps the TTL in the write itself. For the kind, and for the TTL on older clusters, the router
//! looks at the item and stores the new one on the condition that the version is unchanged. If another writer was faster, it retries.

use ringhold_model::{
    FeatureLevel, Version,
    value::Kind,
    wire::{Action, Condition, Pick, Ttl},
};
use ringhold_router_core::cache::{Call, Caller, One, Outcome, Reads};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{request::SetRequest, store};
use crate::{
    api::{parsed_headers::ParsedHeaders, respond::Reply, state::ApiState},
    rest::{ApiError, CallKind, Unmet, query::Keep},
};

/// How often other writers may be faster before the request fails.
const ATTEMPTS_MAX: usize = 10;

/// The item that is to be overwritten.
struct Existing {
    version: Version,
    kind: Kind,
    /// The TTL that ends when the item does.
    ttl: Ttl,
}

/// Stores one item. Where the key is missing, there is nothing to keep, and the request applies as it is.
pub(super) async fn set(
    api: &ApiState,
    (caller, parsed, deadline): (&Caller, &ParsedHeaders, Deadline),
    mut request: SetRequest<'_>,
    mut keep: Keep,
) -> Result<Reply, ApiError> {
    if keep.ttl && api.to_api_error(api.cache.supports(FeatureLevel::V3, deadline).await, CallKind::Write)? {
        (request.ttl, keep.ttl) = (request.ttl.or_keep(), false);
    }
    let conditions = &request.when;
    if !(keep.ttl || keep.kind) || conditions.contains(&Condition::Absent) {
        return store(api, (caller, parsed, deadline), &request).await;
    }
    // Only the primary's clock gives a moment that the primary can keep.
    let call = Call { caller, namespace: parsed.namespace()?, reads: Reads::Strict, deadline };
    for _ in 0..ATTEMPTS_MAX {
        let mut set = request.clone();
        match look(api, call, &request).await? {
            Some(Existing { version, kind, ttl }) => {
                if keep.ttl {
                    set.ttl = ttl;
                }
                if keep.kind && matches!(kind, Kind::Text | Kind::Bytes) {
                    make_raw(&mut set);
                }
                set.when.push(Condition::OneOf(vec![version]));
            }
            None => set.when.push(Condition::Absent),
        }
        match store(api, (caller, parsed, deadline), &set).await {
            // The client's own conditions hold, so it was the one that was added.
            Err(ApiError::Unmet { what: Unmet::Body, version })
                if Condition::first_unmet(conditions, version).is_none() => {}
            told => return told,
        }
    }
    let detail = "Other clients keep writing to this key, so its TTL or kind cannot be kept. Nothing was changed";
    Err(ApiError::Conflict(detail.into()))
}

async fn look(api: &ApiState, call: Call<'_>, request: &SetRequest<'_>) -> Result<Option<Existing>, ApiError> {
    let has_clock = api.to_api_error(api.cache.supports(FeatureLevel::V2, call.deadline).await, CallKind::Write)?;
    let (action, start) = (if has_clock { Action::Pick(Pick::Nothing) } else { Action::Peek }, Instant::now());
    let existing = |outcome: Outcome<'_>| match outcome {
        Outcome::Hit(item) => {
            let owner_ms = item.value.first_chunk().filter(|_| has_clock).map(|clock| u64::from_le_bytes(*clock));
            let ttl = match (item.ttl_ms, owner_ms) {
                (None, _) => Ttl::Never,
                (Some(ttl_ms), Some(owner_ms)) => Ttl::Until(owner_ms.saturating_add(ttl_ms)),
                (Some(ttl_ms), None) => Ttl::Millis(ttl_ms.saturating_sub(start.elapsed().as_millis() as u64).max(1)),
            };
            Ok(Some(Existing { version: item.version, kind: item.data_type, ttl }))
        }
        Outcome::Miss => Ok(None),
        outcome => Err(api.unexpected(Some(outcome), CallKind::Write)),
    };
    let op = One { key: &request.key, backend: request.backend, action };
    api.to_api_error(api.cache.one(call, &op, existing).await, CallKind::Write)?
}

/// Replaces a JSON string by its text, and base64 by its bytes. Other JSON values stay as they are.
fn make_raw(set: &mut SetRequest<'_>) {
    let raw = match set.data_type {
        Kind::String => Kind::Text,
        Kind::Binary => Kind::Bytes,
        _ => return,
    };
    if let Some(bytes) = raw.from_json(&set.value) {
        let (kind, value) = Kind::of(&bytes);
        (set.data_type, set.value) = (kind, value.to_vec().into());
    }
}
