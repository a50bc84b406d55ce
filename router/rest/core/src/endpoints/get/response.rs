//! The responses of `get`, and the JSON form of a cache item.

use ringhold_model::{
    Version,
    config::Backend,
    members::{deadlines, split_deadlines},
    value::field_ttls_to_json,
    wire::{Item, ItemRef},
};
use ringhold_router_core::cache::wall_ms;

use super::fields::Fields;
use crate::respond::splice::{self, raw, string, timestamp, version};

/// The milliseconds by which a node's wall clock may lag behind the system's clock, because the node rounds it.
const ROUNDING_MS: u64 = 3;

/// Estimates when the node measured an item's remaining TTL, in Unix milliseconds, for a read that the router sent at
/// `sent_ms`.
///
/// If the read counts as an access, the item's last access time is exactly that time. For other reads the estimate is
/// too early rather than too late, so that a client never keeps a value beyond its TTL.
pub(crate) fn read_at_ms<B>(item: &Item<B>, sent_ms: u64) -> u64 {
    match item.accessed_at_ms {
        // An imported item may have a last access time in the future, so cap it at the current time.
        accessed_at_ms if accessed_at_ms > sent_ms + ROUNDING_MS => accessed_at_ms.min(wall_ms()),
        accessed_at_ms => accessed_at_ms.max(sent_ms.saturating_sub(ROUNDING_MS)),
    }
}

/// Writes the response for an item that was found. `read_ms` is the result of [`read_at_ms`].
pub(crate) fn hit(
    out: &mut Vec<u8>,
    key: &str,
    item: &ItemRef<'_>,
    (backend, read_ms): (Backend, u64),
    loader: Loader,
) {
    raw(out, "{\"success\":true,\"found\":true");
    if is_stale(item) {
        raw(out, ",\"stale\":true");
    }
    if let Loader::Caller(token) = loader {
        version(out, ",\"token\":", token);
    }
    raw(out, ",\"cache_item\":");
    cache_item(out, key, item, backend);
    out.pop();
    // `structure` warns the client that writing this value back with `set` would turn the structure into plain JSON.
    if let Some(name) = item.data_type.structure() {
        string(out, ",\"structure\":", name);
        field_ttls(out, item, read_ms);
    }
    match item.ttl_ms {
        Some(ttl_ms) => timestamp(out, ",\"expires_at\":", read_ms.saturating_add(ttl_ms)),
        None => raw(out, ",\"expires_at\":null"),
    }
    raw(out, "}}");
}

/// Writes the member `field_ttls_ms`, if the item is a hash whose fields have TTLs. They count from `now_ms`.
pub(crate) fn field_ttls(out: &mut Vec<u8>, item: &ItemRef<'_>, now_ms: u64) {
    if let (_, encoded @ [_, ..]) = split_deadlines(item.data_type, item.value) {
        raw(out, ",\"field_ttls_ms\":");
        raw(out, &field_ttls_to_json(deadlines(encoded).flatten(), now_ms));
    }
}

/// Returns whether an item has expired. Only reads with `stale=true` return such items.
pub(crate) fn is_stale<B>(item: &Item<B>) -> bool {
    item.ttl_ms == Some(0)
}

/// The client that loads an item that is missing or about to expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loader {
    /// Any client may load the item, because the read did not ask for a claim.
    Anybody,
    /// The caller holds the claim, with this token.
    Caller(Version),
    /// Another client holds the claim.
    Another,
}

/// Writes the response for a key that was not found.
pub(crate) fn miss(out: &mut Vec<u8>, key: &str, loader: Loader) {
    let message = match loader {
        Loader::Anybody => "No such key",
        Loader::Caller(_) => "No such key: load it, and store it with the token as if_version",
        Loader::Another => "No such key: another caller loads it",
    };
    string(out, "{\"success\":true,\"found\":false,\"message\":", message);
    string(out, ",\"key\":", key);
    match loader {
        Loader::Anybody => {}
        Loader::Caller(token) => version(out, ",\"token\":", token),
        Loader::Another => raw(out, ",\"token\":null"),
    }
    out.push(b'}');
}

/// Writes an item as a JSON object, with its value and all its attributes.
pub(crate) fn cache_item(out: &mut Vec<u8>, key: &str, item: &ItemRef<'_>, backend: Backend) {
    splice::key(out, "{\"key\":", key);
    Fields::ALL.write_members(out, item, backend);
    out.push(b'}');
}
