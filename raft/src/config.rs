//! Builds openraft's configuration.

use openraft::{Config, SnapshotPolicy};

use crate::{shared::Shared, store};

pub(crate) fn raft_config(shared: &Shared) -> Config {
    let (timings, compaction) = (&shared.settings.timings, &shared.settings.compaction);
    Config {
        cluster_name: "ringhold".to_owned(),
        heartbeat_interval: timings.heartbeat.as_millis() as u64,
        // The `election` module decides when to stand for election and which votes to refuse. openraft's own election
        // timeouts must not interfere, so they are as short as possible. `Config::validate` would reject these values,
        // and is not called.
        enable_elect: false,
        election_timeout_min: 1,
        election_timeout_max: 2,
        // openraft's default timeout is too short for a peer with a slow disk. The first chunk of a snapshot would time
        // out and be resent forever.
        install_snapshot_timeout: 10_000,
        snapshot_max_chunk_size: 1 << 20,
        max_payload_entries: store::READ_ENTRIES_MAX as u64,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(compaction.snapshot_after),
        replication_lag_threshold: compaction.snapshot_after + compaction.keep + 1,
        max_in_snapshot_log_to_keep: compaction.keep,
        purge_batch_size: 256.min(compaction.keep.max(1)),
        ..Config::default()
    }
}
