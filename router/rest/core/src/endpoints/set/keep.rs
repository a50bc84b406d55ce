//! `set?keep_ttl=true` and `set?keep_kind=true`: overwrites an item, but keeps its TTL or the raw form of its value.
//!
//! The key's primary keeps the TTL as part of the write. For `keep_kind`, the router reads the item and then writes on the
//! condition that its version is unchanged. It retries if another write came in between.

use ringhold_model::{
    Version,
    value::Kind,
    wire::{Action, Condition, Pick},
};
use ringhold_router_core::cache::{Call, One, Outcome, Reads};

use super::{query::Keep, request::SetRequest, store};
use crate::{
    context::state::ApiState,
    endpoints::items::WriteContext,
    error::{ApiError, CallKind, Unmet},
    respond::ItemResponse,
};

/// The maximum number of read-and-write attempts before the request fails with 409.
const ATTEMPTS_MAX: usize = 10;

/// The properties of the item that is about to be overwritten.
struct Existing {
    version: Version,
    kind: Kind,
}

/// Stores one item, keeping the properties selected by `keep`. If the key does not exist, the request is applied
/// unchanged.
pub(super) async fn set(
    api: &ApiState,
    context: WriteContext<'_>,
    mut request: SetRequest<'_>,
    keep: Keep,
) -> Result<ItemResponse, ApiError> {
    let WriteContext { caller, parsed, deadline } = context;
    if keep.ttl {
        request.ttl = request.ttl.or_keep();
    }
    let conditions = &request.when;
    if !keep.kind || conditions.contains(&Condition::Absent) {
        return store(api, context, &request).await;
    }
    // Read from the primary, because it checks the version.
    let call = Call { caller, namespace: parsed.namespace()?, reads: Reads::Strict, deadline };
    for _ in 0..ATTEMPTS_MAX {
        let mut set = request.clone();
        match read_existing(api, call, &request).await? {
            Some(Existing { version, kind }) => {
                if matches!(kind, Kind::Text | Kind::Bytes) {
                    make_raw(&mut set);
                }
                set.when.push(Condition::OneOf(vec![version]));
            }
            None => set.when.push(Condition::Absent),
        }
        match store(api, context, &set).await {
            // The client's own conditions are met, so it was the router's version check that failed. Another write has
            // changed the item since it was read, so retry.
            Err(ApiError::Unmet { what: Unmet::Body, version })
                if Condition::first_unmet(conditions, version).is_none() => {}
            result => return result,
        }
    }
    let detail = "Other clients keep writing to this key, so its kind cannot be kept. Nothing was changed";
    Err(ApiError::Conflict(detail.into()))
}

async fn read_existing(api: &ApiState, call: Call<'_>, request: &SetRequest<'_>) -> Result<Option<Existing>, ApiError> {
    let existing = |outcome: Outcome<'_>| match outcome {
        Outcome::Hit(item) => Ok(Some(Existing { version: item.version, kind: item.data_type })),
        Outcome::Miss => Ok(None),
        outcome => Err(api.unexpected(Some(outcome), CallKind::Write)),
    };
    let op = One { key: &request.key, backend: request.backend, action: Action::Pick(Pick::Nothing) };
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
