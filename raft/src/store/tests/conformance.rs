//! Runs openraft's conformance suite on each engine, with the real state machine and its snapshots.

use std::sync::Arc;

use openraft::testing::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::{StoreKind, opened};
use crate::{
    snapshot::Snapshots,
    state_machine::StateMachine,
    store::{Durability, LogStore},
    types::{StorageError, TypeConfig},
};

struct Builder(StoreKind);

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError> {
        let dir = tempfile::tempdir().unwrap();
        let log = opened(self.0, &dir.path().join("log")).unwrap();
        let snapshots = Snapshots::open(&dir.path().join("snapshots")).unwrap();
        // openraft's suite purges entries that no snapshot covers. Give the state machine a `Durability` of its own, so
        // that the log's purges do not wait for a snapshot.
        let machine = StateMachine::open(snapshots, None, Durability::default(), Arc::default()).unwrap();
        Ok((dir, log, machine))
    }
}

#[test]
fn sled_passes_openrafts_conformance_suite() {
    Suite::test_all(Builder(StoreKind::Sled)).unwrap();
}

#[test]
fn redb_passes_openrafts_conformance_suite() {
    Suite::test_all(Builder(StoreKind::Redb)).unwrap();
}
