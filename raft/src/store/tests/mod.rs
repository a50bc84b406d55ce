//! The tests that run on every storage engine: openraft's conformance suite, crashes, damage, and traces of system
//! calls.

mod conformance;
mod crash;
mod damage;
mod deferred;
mod trace;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use openraft::{CommittedLeaderId, EntryPayload, Membership, RaftLogReader, storage::RaftLogStorageExt};
use ringhold_model::cluster::{Command, Proposal, RequestId};

use super::{LogStore, OnFatal, StoreError, StoreKind, open};
use crate::types::{Entry, LogId, Peer};

/// All storage engines.
const KINDS: [StoreKind; 2] = [StoreKind::Sled, StoreKind::Redb];

/// Returns an `on_fatal` callback that panics, for a store that must not fail.
fn panic_on_fatal() -> OnFatal {
    Arc::new(|error| panic!("the store failed: {error}"))
}

fn opened(kind: StoreKind, folder: &Path) -> Result<LogStore, StoreError> {
    open(kind, folder, panic_on_fatal())
}

fn log_id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(3, 1), index)
}

/// Returns an entry that creates a namespace whose name is `bytes` bytes long.
fn entry(index: u64, bytes: usize) -> Entry {
    let command = Command::CreateNamespace { name: "n".repeat(bytes) };
    let request = RequestId { proposer: 1, n: index };
    Entry { log_id: log_id(index), payload: EntryPayload::Normal(Proposal { request, command }) }
}

/// Appends entries, and waits until they are durable.
async fn append(store: &mut LogStore, entries: impl IntoIterator<Item = Entry> + Send) -> Result<(), String> {
    let entries: Vec<_> = entries.into_iter().collect();
    store.blocking_append(entries).await.map_err(|error| error.to_string())?;
    store.durability().reaches(u64::MAX).await.map_err(|error| error.to_string())
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

#[test]
fn a_membership_of_a_thousand_nodes_is_kept() {
    let address = |id: u64, port: u16| format!("cache-node-{id}.cache-node.production.svc.cluster.local:{port}");
    let peer = |id| Peer { rpc: address(id, 7_400), health: address(id, 7_480), birth: u64::MAX - id };
    let nodes: BTreeMap<u64, Peer> = (1..=1_000).map(|id| (id, peer(id))).collect();
    let membership = Membership::new(vec![[1, 2, 3].into()], nodes);
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let mut store = opened(kind, &dir.path().join("log")).unwrap();
        let entries =
            (1..=20).map(|at| Entry { log_id: log_id(at), payload: EntryPayload::Membership(membership.clone()) });
        block_on(append(&mut store, entries)).unwrap();
        let kept = block_on(store.try_get_log_entries(..)).unwrap();
        assert_eq!(kept.len(), 20, "{kind:?}");
        assert!(
            kept.iter().all(|entry| matches!(&entry.payload, EntryPayload::Membership(read) if *read == membership))
        );
    }
}
