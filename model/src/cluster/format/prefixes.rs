//! Format versions 3 to 7: the current state without its last fields.
//!
//! Postcard writes a struct as its fields in order, so each of these versions is a prefix of the next. The golden tests
//! fail if that stops being true.

use crate::cluster::{environment::Environment, revoked_keys::RevokedKeys, state::ClusterState};

/// The version for feature levels 1 and 2, which ends before `reservations`.
pub(super) const V3: u8 = 3;
/// The version for feature level 3, which ends before `nearest_reads`.
pub(super) const V4: u8 = 4;
/// The version for feature level 4, which ends before `starts`.
pub(super) const V5: u8 = 5;
/// The version for feature levels 5 and 6, which ends before `unused_backends`.
pub(super) const V6: u8 = 6;
/// The version for feature level 7, which ends before `environment`.
pub(super) const V7: u8 = 7;

/// Returns whether the fields that version 8 adds are empty.
pub(super) fn fits_version_7(state: &ClusterState) -> bool {
    state.environment == Environment::default() && state.revoked_keys == RevokedKeys::default()
}

/// Returns whether the fields that version 7 adds are empty.
pub(super) fn fits_version_6(state: &ClusterState) -> bool {
    state.unused_backends.is_empty()
        && state.default_lfu_aging.is_none()
        && state.mapped_fields.is_empty()
        && state.removed_automatically.is_empty()
        && state.standbys.is_empty()
}

/// Returns whether the fields that version 6 adds are empty.
pub(super) fn fits_version_5(state: &ClusterState) -> bool {
    state.starts.is_empty()
        && state.maintenance.is_none()
        && state.recent_loss.is_none()
        && state.memory_acks.is_empty()
        && state.dictionary_namespaces.is_empty()
}

/// Returns whether the fields that version 5 adds are empty.
pub(super) fn fits_version_4(state: &ClusterState) -> bool {
    state.nearest_reads.is_empty() && state.own_fields.is_empty() && state.history.is_empty()
}

/// Encodes `state` in one of these versions, with the version byte.
pub(super) fn encode(state: &ClusterState, version: u8) -> postcard::Result<Vec<u8>> {
    let mut bytes = postcard::to_extend(state, vec![version])?;
    bytes.truncate(bytes.len() - omitted_len(state, version)?);
    Ok(bytes)
}

/// Returns the encoded length of the fields that a version omits.
fn omitted_len(state: &ClusterState, version: u8) -> postcard::Result<usize> {
    let mut newer = postcard::to_extend(&(&state.environment, &state.revoked_keys), Vec::new())?;
    if version <= V6 {
        newer = postcard::to_extend(
            &(
                &state.unused_backends,
                &state.default_lfu_aging,
                &state.mapped_fields,
                &state.removed_automatically,
                &state.standbys,
            ),
            newer,
        )?;
    }
    if version <= V5 {
        newer = postcard::to_extend(
            &(&state.starts, &state.maintenance, &state.recent_loss, &state.memory_acks, &state.dictionary_namespaces),
            newer,
        )?;
    }
    if version <= V4 {
        newer = postcard::to_extend(&(&state.nearest_reads, &state.own_fields, &state.history), newer)?;
    }
    if version == V3 {
        newer = postcard::to_extend(&(&state.reservations, &state.notifications, &state.deposed_at), newer)?;
    }
    Ok(newer.len())
}

/// Converts an encoded state of one of these versions, without its version byte, to the current encoding. The missing
/// fields are all made of collections, options and switches, and an empty one is encoded as one zero byte.
pub(super) fn upgrade(body: &[u8], version: u8) -> postcard::Result<Vec<u8>> {
    Ok([body, &vec![0; omitted_len(&ClusterState::default(), version)?]].concat())
}
