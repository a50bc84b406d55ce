//! Format version 3, for feature levels 1 and 2: the current state without its last three fields, starting at
//! `reservations`.
//!
//! Postcard writes a struct as its fields in order, so version 3 is a prefix of version 4. The golden tests fail if
//! that stops being true.

use crate::cluster::state::ClusterState;

/// The version byte of this format.
pub(super) const VERSION: u8 = 3;

/// Postcard's encoding of the three maps that format version 4 adds to the state, when they are empty.
const EMPTY_FIELDS: [u8; 3] = [0; 3];

/// Encodes `state` in this version, with the version byte.
pub(super) fn encode(state: &ClusterState) -> postcard::Result<Vec<u8>> {
    let mut bytes = postcard::to_extend(state, vec![VERSION])?;
    let newer = postcard::to_extend(&(&state.reservations, &state.notifications, &state.deposed_at), Vec::new())?;
    bytes.truncate(bytes.len() - newer.len());
    Ok(bytes)
}

/// Converts an encoded state of format version 3, without its version byte, to the encoding of the current version.
pub(super) fn upgrade(body: &[u8]) -> Vec<u8> {
    [body, &EMPTY_FIELDS].concat()
}
