//! Format versions 3 and 4: the current state without its last fields.
//!
//! Postcard writes a struct as its fields in order, so each of these versions is a prefix of the next. The golden tests
//! fail if that stops being true.

use crate::cluster::state::ClusterState;

/// The version for feature levels 1 and 2, which ends before `reservations`.
pub(super) const V3: u8 = 3;
/// The version for feature level 3, which ends before `nearest_reads`.
pub(super) const V4: u8 = 4;

/// Encodes `state` in one of these versions, with the version byte.
pub(super) fn encode(state: &ClusterState, version: u8) -> postcard::Result<Vec<u8>> {
    let mut newer = postcard::to_extend(&state.nearest_reads, Vec::new())?;
    if version == V3 {
        newer = postcard::to_extend(&(&state.reservations, &state.notifications, &state.deposed_at), newer)?;
    }
    let mut bytes = postcard::to_extend(state, vec![version])?;
    bytes.truncate(bytes.len() - newer.len());
    Ok(bytes)
}

/// Converts an encoded state of one of these versions, without its version byte, to the current encoding. The missing
/// fields are all collections, and an empty collection is encoded as one zero byte.
pub(super) fn upgrade(body: &[u8], version: u8) -> Vec<u8> {
    let empty_fields: &[u8] = if version == V3 { &[0; 4] } else { &[0] };
    [body, empty_fields].concat()
}
