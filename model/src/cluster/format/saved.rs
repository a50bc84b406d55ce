//! The backup format of the cluster state: the bytes of a snapshot, followed by a checksum.

use xxhash_rust::xxh3::xxh3_64;

use super::FormatFault;
use crate::cluster::state::ClusterState;

impl ClusterState {
    /// Serializes this state as a backup, without the audit log, the history and the outcomes of recent proposals.
    pub fn to_saved(&self) -> Result<Vec<u8>, FormatFault> {
        // These fields describe only the running cluster, and earlier releases could not read a backup with them.
        let mut state = self.without_memory();
        (state.maintenance, state.recent_loss, state.unused_backends, state.default_lfu_aging) = Default::default();
        let mut bytes = state.to_bytes()?;
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        Ok(bytes)
    }

    /// Verifies a backup's checksum and deserializes it, in any format version that this build knows.
    pub fn from_saved(bytes: &[u8]) -> Result<Self, FormatFault> {
        let (state, sum) = bytes.split_last_chunk::<8>().ok_or(FormatFault::Changed)?;
        if xxh3_64(state) != u64::from_le_bytes(*sum) {
            return Err(FormatFault::Changed);
        }
        Self::from_bytes(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_read_whole_or_not_at_all() {
        let mut state = ClusterState::default();
        (state.applied, state.range_bits) = (300, 4);
        let saved = state.to_saved().unwrap();
        assert_eq!(ClusterState::from_saved(&saved), Ok(state));
        for cut in 0..saved.len() {
            assert_eq!(ClusterState::from_saved(&saved[..cut]), Err(FormatFault::Changed), "cut at {cut}");
        }
        for at in 0..saved.len() {
            let mut changed = saved.clone();
            changed[at] ^= 4;
            assert_eq!(ClusterState::from_saved(&changed), Err(FormatFault::Changed), "changed at {at}");
        }
    }
}
