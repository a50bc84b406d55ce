//! Names the backends in which a request without `backend` has left matching items out. Nothing is written if there are
//! none.

use http::{HeaderMap, HeaderName};
use ringhold_model::config::Backend;

use super::HeaderSink;

/// The header that names the backends, for responses that have no place for the field `other_backends`.
pub const X_CACHE_OTHER_BACKENDS: HeaderName = HeaderName::from_static("x-cache-other-backends");

/// Returns the names of the backends.
pub(crate) fn names(backends: &[Backend]) -> Vec<&'static str> {
    backends.iter().map(|backend| backend.as_str()).collect()
}

pub(crate) fn put_header(headers: &mut HeaderMap, backends: &[Backend]) {
    if !backends.is_empty() {
        headers.put(X_CACHE_OTHER_BACKENDS, names(backends).join(", ").as_bytes());
    }
}

/// Adds the field `other_backends` to the JSON object with which `out` ends.
pub(crate) fn add_field(out: &mut Vec<u8>, backends: &[Backend]) {
    if !backends.is_empty() {
        out.pop();
        out.extend_from_slice(format!(",\"other_backends\":[\"{}\"]}}", names(backends).join("\",\"")).as_bytes());
    }
}
