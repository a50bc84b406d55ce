//! `set?keep_ttl=true` and `set?keep_kind=true`: overwrites an item, and keeps its TTL or the raw form of its value.
//!
//! Nodes have no such operation. The router peeks at the item and stores the new one on the condition that the version is unchanged. If
//! another writer was faster, it retries.

use ringhold_model::{
    value::Kind,
    wire::{Action, Condition, Ttl},
};
use ringhold_rpc::Deadline;

use super::{core::Core, points, respond::Reply, said::Said};
use crate::{
    cache::{Call, Caller, One, Outcome, Reads},
    rest::{ApiError, CallKind, Unmet, query::Keep, set::SetRequest},
};

/// How often others may be faster. Who meets more writers than that had better not keep what they change.
const ATTEMPTS_MAX: usize = 10;

/// Stores one item. Where the key is missing, there is nothing to keep, and the request applies as it is.
pub(super) async fn set(
    core: &Core,
    (caller, said, deadline): (&Caller, &Said, Deadline),
    request: &SetRequest<'_>,
    keep: Keep,
) -> Result<Reply, ApiError> {
    let conditions = &request.when;
    if conditions.contains(&Condition::Absent) {
        return points::store(core, (caller, said, deadline), request).await;
    }
    for _ in 0..ATTEMPTS_MAX {
        let call = Call { caller, namespace: said.namespace()?, reads: Reads::Fresh, deadline };
        let look = One { key: &request.key, backend: request.backend, action: Action::Peek };
        let there = |outcome: Outcome<'_>| match outcome {
            Outcome::Hit(item) => Ok(Some((item.version, item.ttl_ms, item.data_type))),
            Outcome::Miss => Ok(None),
            outcome => Err(core.unexpected(Some(outcome), CallKind::Write)),
        };
        let mut set = request.clone();
        match core.told(core.cache.one(call, &look, there).await, CallKind::Write)?? {
            Some((version, ttl_ms, kind)) => {
                if keep.ttl {
                    set.ttl = ttl_ms.map_or(Ttl::Never, Ttl::Millis);
                }
                if keep.kind && matches!(kind, Kind::Text | Kind::Bytes) {
                    make_raw(&mut set);
                }
                set.when.push(Condition::OneOf(vec![version]));
            }
            None => set.when.push(Condition::Absent),
        }
        match points::store(core, (caller, said, deadline), &set).await {
            // The client's own conditions hold, so it was the one that was added.
            Err(ApiError::Unmet { what: Unmet::Body, version })
                if Condition::first_unmet(conditions, version).is_none() => {}
            told => return told,
        }
    }
    let detail = "Others write to this key all the time, so that its TTL or kind cannot be kept. Nothing was changed";
    Err(ApiError::Conflict(detail.into()))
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
