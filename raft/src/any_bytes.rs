//! Fuzzing entry points for the formats that are read from disk and from other nodes. The input is wrapped in a valid
//! envelope, because the checksum would otherwise reject it before it is parsed.

use ringhold_model::cluster::ClusterState;
use serde::{Serialize, de::DeserializeOwned};

use crate::{sealed, snapshot::Stored, types::Entry};

const CHECKSUM_TAG: u64 = 1;

/// Parses `bytes` as a Raft log entry.
pub fn log_entry(bytes: &[u8]) {
    read::<Entry>(bytes);
}

/// Parses `bytes` as a snapshot, and then parses the cluster state in it.
pub fn snapshot(bytes: &[u8]) {
    if let Some(stored) = read::<Stored>(bytes) {
        let _ = ClusterState::from_bytes(&stored.state);
    }
}

/// Parses a value, and checks that it can be encoded and parsed again.
fn read<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let value: T = sealed::open(CHECKSUM_TAG, "an input", &sealed::enclose(CHECKSUM_TAG, bytes)).ok()?;
    let written = sealed::seal(CHECKSUM_TAG, &value).expect("what was read can be written");
    sealed::open::<T>(CHECKSUM_TAG, "an input", &written).expect("what was written can be read");
    Some(value)
}
