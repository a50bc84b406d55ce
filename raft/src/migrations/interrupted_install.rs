//! Starts a node that release 0.2.0 or earlier left with a purged log but without the leader's snapshot.
//!
//! Those releases purged the log while they were still writing the snapshot. After a crash in between, the log ends at
//! an entry that no snapshot covers. The log is then rewound to the node's previous snapshot, and the leader sends its
//! snapshot again, since the node never acknowledged it.
//!
//! The node has forgotten entries that it had acknowledged, so its shorter log must not decide elections. It keeps its
//! vote, and stores the log's former end as its *vote floor*: it supports no candidate whose log ends before that,
//! including itself. It therefore votes exactly as it would have with the snapshot.

use ringhold_model::NodeId;

use crate::{
    snapshot::Snapshots,
    store::{LogStore, StoreError},
};

/// Rewinds the log if the installation of a snapshot was interrupted. Any other gap between the snapshots and the log
/// is damage, and still prevents the start. Blocking.
pub(crate) fn undo_interrupted_install(log: &LogStore, snapshots: &Snapshots, me: NodeId) -> Result<(), StoreError> {
    let Some(purged) = log.purged_by_install()? else { return Ok(()) };
    // Leave the log alone if the newest snapshot file is damaged. This node may have acknowledged that snapshot to the
    // leader, and rewinding the log to before it would not be safe.
    let Ok(covered) = snapshots.last_written() else { return Ok(()) };
    // A former leader's log is not rewound, because openraft would resume its leadership with the shorter log.
    let was_leader = log.vote()?.is_some_and(|vote| vote.committed && vote.leader_id().node_id == me.0);
    if was_leader || covered.is_some_and(|covered| covered.index >= purged.index) {
        return Ok(());
    }
    tracing::warn!(
        index = purged.index,
        "this node was killed while it stored the leader's snapshot; it will get the snapshot again"
    );
    log.rewind(purged, covered)
}
