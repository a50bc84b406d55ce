//! Applies committed log entries to the cluster state, and publishes the result.
//!
//! The state is kept in memory. After a restart it is rebuilt from the newest snapshot and the committed entries after
//! it. The `model` crate alone defines what each command does.

use std::{io::Cursor, sync::Arc};

use openraft::{
    AnyError, EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, StorageIOError, storage::RaftStateMachine,
};
use ringhold_model::{FeatureLevel, cluster::ClusterState};
use tokio::sync::watch;

use crate::{
    snapshot::{SnapshotStore, Snapshots, Stored},
    store::{Durability, StoreError},
    types::{Applied, Entry, LogId, SnapshotMeta, StorageError, StoredMembership, TypeConfig},
    view::View,
};

/// The implementation of openraft's state machine.
pub(crate) struct StateMachine<S = Snapshots> {
    state: Arc<ClusterState>,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    snapshots: S,
    /// Notified of each durable snapshot, which the log waits for before it purges entries.
    durability: Durability,
    view: Arc<View>,
}

/// Writes a snapshot of the state as it was when the builder was created.
pub(crate) struct SnapshotBuilder<S> {
    state: Arc<ClusterState>,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    snapshots: S,
    durability: Durability,
    /// The states that this node applies later.
    applied: watch::Receiver<Arc<ClusterState>>,
}

impl<S: SnapshotStore> StateMachine<S> {
    /// Restores the state from the newest snapshot, which must cover the log up to the index `purged`. Blocking.
    pub(crate) fn open(
        snapshots: S,
        purged: Option<u64>,
        durability: Durability,
        view: Arc<View>,
    ) -> Result<Self, StoreError> {
        let mut machine = Self {
            state: Arc::default(),
            last_applied: None,
            membership: StoredMembership::default(),
            snapshots,
            durability,
            view,
        };
        if let Some(stored) = machine.snapshots.covering(purged)? {
            machine.restore(&stored.meta, decode(&stored.state)?);
        }
        machine.durability.note_snapshot(machine.last_applied.map(|id| id.index));
        machine.view.publish_own(&machine.state);
        Ok(machine)
    }

    fn restore(&mut self, meta: &SnapshotMeta, state: ClusterState) {
        self.state = Arc::new(state);
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
    }

    async fn install(&mut self, meta: &SnapshotMeta, bytes: Vec<u8>) -> Result<(), StoreError> {
        let state = decode(&bytes)?;
        save(&self.snapshots, &self.durability, Stored { meta: meta.clone(), state: bytes }).await?;
        self.restore(meta, state);
        self.view.publish_own(&self.state);
        Ok(())
    }
}

impl<S: SnapshotStore> RaftStateMachine<TypeConfig> for StateMachine<S> {
    type SnapshotBuilder = SnapshotBuilder<S>;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Applied>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut replies = Vec::new();
        let mut changed = false;
        for entry in entries {
            let index = entry.log_id.index;
            self.last_applied = Some(entry.log_id);
            let outcome = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                    None
                }
                EntryPayload::Normal(proposal) => {
                    changed = true;
                    // The state is cloned only once per batch, at its first command. Readers keep using the published
                    // state meanwhile.
                    Some(Arc::make_mut(&mut self.state).apply(index, &proposal))
                }
            };
            replies.push(Applied { index, outcome });
        }
        if changed {
            self.view.publish_own(&self.state);
        }
        Ok(replies)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<S> {
        SnapshotBuilder {
            state: Arc::clone(&self.state),
            last_applied: self.last_applied,
            membership: self.membership.clone(),
            snapshots: self.snapshots.clone(),
            durability: self.durability.clone(),
            applied: self.view.subscribe_own(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        self.install(meta, snapshot.into_inner()).await.map_err(|error| {
            // openraft may be blocked in a log purge that waits for this snapshot to become durable. Make that purge
            // fail, or openraft would never get to handle the error that is returned here.
            self.durability.fail(&error);
            failed_write(&error)
        })
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        let stored = self.snapshots.read().await.map_err(|error| failed_read(&error))?;
        Ok(stored.map(|stored| Snapshot { meta: stored.meta, snapshot: Box::new(Cursor::new(stored.state)) }))
    }
}

impl<S: SnapshotStore> RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder<S> {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError> {
        // Below the floor, the node may have to go back to a release that cannot read this release's snapshots.
        let is_readable = |state: &Arc<ClusterState>| !state.is_formed() || state.level >= FeatureLevel::OLDEST;
        if let Err(stopped) = self.applied.wait_for(is_readable).await.map(drop) {
            return Err(StorageIOError::write_snapshot(None, AnyError::new(&stopped)).into());
        }
        let (index, term) = self.last_applied.map_or((0, 0), |id| (id.index, id.leader_id.term));
        let meta = SnapshotMeta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
            snapshot_id: format!("{index}-{term}"),
        };
        let state =
            self.state.to_bytes().map_err(|error| StorageIOError::write_snapshot(None, AnyError::new(&error)))?;
        let stored = Stored { meta: meta.clone(), state: state.clone() };
        save(&self.snapshots, &self.durability, stored).await.map_err(|error| failed_write(&error))?;
        Ok(Snapshot { meta, snapshot: Box::new(Cursor::new(state)) })
    }
}

async fn save(snapshots: &impl SnapshotStore, durability: &Durability, stored: Stored) -> Result<(), StoreError> {
    let last = stored.last_index();
    snapshots.write(stored).await?;
    durability.note_snapshot(last);
    Ok(())
}

fn decode(bytes: &[u8]) -> Result<ClusterState, StoreError> {
    ClusterState::from_bytes(bytes).map_err(StoreError::of_snapshot)
}

fn failed_read(error: &StoreError) -> StorageError {
    StorageIOError::read_state_machine(AnyError::new(error)).into()
}

fn failed_write(error: &StoreError) -> StorageError {
    StorageIOError::write_snapshot(None, AnyError::new(error)).into()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringhold_model::ClusterId;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_snapshot_is_written_until_the_cluster_reaches_the_oldest_level() {
        let (folder, view) = (tempfile::tempdir().unwrap(), Arc::<View>::default());
        let snapshots = Snapshots::open(folder.path()).unwrap();
        let mut machine = StateMachine::open(snapshots, None, Durability::default(), Arc::clone(&view)).unwrap();
        let publish = |level| {
            let mut state = ClusterState::default();
            (state.cluster, state.level) = (ClusterId(1), level);
            view.publish_own(&Arc::new(state));
        };
        let mut builder = machine.get_snapshot_builder().await;

        publish(FeatureLevel(FeatureLevel::OLDEST.0 - 1));
        assert!(tokio::time::timeout(Duration::from_secs(60), builder.build_snapshot()).await.is_err());
        assert!(machine.get_current_snapshot().await.unwrap().is_none());

        publish(FeatureLevel::OLDEST);
        builder.build_snapshot().await.unwrap();
        assert!(machine.get_current_snapshot().await.unwrap().is_some());
    }
}
