//! Version 3, of feature levels 1 and 2: the current state without its last field, the reservations.
//!
//! Postcard writes a struct as its fields in order, so version 3 is a prefix of version 4. The golden tests fail if that stops being true.

use crate::cluster::state::ClusterState;

/// The version that is read and written here.
pub(super) const VERSION: u8 = 3;

/// Postcard's encoding of an empty map.
const NO_RESERVATIONS: u8 = 0;

/// Encodes `state` in this version, with the version byte.
pub(super) fn encode(state: &ClusterState) -> postcard::Result<Vec<u8>> {
    let mut bytes = postcard::to_extend(state, vec![VERSION])?;
    let reservations = postcard::to_extend(&state.reservations, Vec::new())?;
    bytes.truncate(bytes.len() - reservations.len());
    Ok(bytes)
}

/// Converts a body of this version to one of the current version.
pub(super) fn upgrade(body: &[u8]) -> Vec<u8> {
    [body, &[NO_RESERVATIONS]].concat()
}
