//! Makes a write durable on the disks of all replicas before it is acknowledged, with a `Settle` call to each replica.
//!
//! Replication itself is acknowledged from memory, so a slow disk delays only the writes that need a disk. If a disk
//! rejects a row, its node keeps the value in memory and removes the previous row. The disk then lacks the item, but
//! never holds an outdated value.

use std::{collections::BTreeSet, sync::OnceLock, time::Duration};

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use ringhold_engine::{Engine, RecordLocation, Rows};
use ringhold_model::{
    NamespaceId, NodeId,
    cluster::{Change, ClusterState},
    config::Backend,
    wire::{Channel, Fault, Method, decode, encode},
};
use ringhold_rpc::{CallError, Callers, CallersOptions, Deadline};
use serde::{Deserialize, Serialize};

use super::write;
use crate::{
    rpc::Node,
    tiering::{Store, removals},
};

/// Pause before a failed `Settle` call is retried.
const PAUSE: Duration = Duration::from_millis(20);
/// Timeout for a pending member to confirm its disk before promotion. The member keeps writing, and is asked again
/// later.
const READY_MAX: Duration = Duration::from_secs(1);
const LOCATIONS_MAX: usize = 1_024;

/// The connections for `Settle` calls to other nodes, created on first use.
#[derive(Debug, Default)]
pub(crate) struct Copies(OnceLock<Callers>);

/// The body of a `Settle` request: the changes that must be on the replica's disk.
#[derive(Debug, Serialize, Deserialize)]
struct Wanted {
    backend: Backend,
    /// The namespaces and hashes of the records whose current values must be written.
    locations: Vec<(NamespaceId, u64)>,
    all: bool,
    removals: bool,
}

/// Waits until the other replicas of this node's primaries have written these records to disk and, with `removals`,
/// deleted their dropped rows.
///
/// # Errors
/// `Unknown` if a replica that is still a member does not confirm before the deadline.
pub(crate) async fn settled(
    node: &Node,
    backend: Backend,
    locations: &[RecordLocation],
    removals: bool,
    deadline: Deadline,
) -> Result<(), Fault> {
    let state = node.control.state();
    let ranges: BTreeSet<usize> = match removals && locations.is_empty() {
        true => (0..state.ranges.len()).collect(),
        false => locations.iter().map(|location| usize::from(state.range_of(location.hash).0)).collect(),
    };
    let copies = copies_of(&state, node.control.node_id(), &ranges);
    if copies.is_empty() {
        return Ok(());
    }
    let locations = locations.iter().map(|location| (location.namespace, location.hash)).collect();
    let wanted = encode(&Wanted { backend, locations, all: false, removals }).map_err(|_| Fault::Malformed)?;
    let ask = |copy| {
        let (wanted, ranges) = (&wanted, &ranges);
        async move {
            while copies_of(&node.control.state(), node.control.node_id(), ranges).contains(&copy) {
                if ask(node, copy, wanted, deadline).await {
                    return Ok(());
                }
                if deadline.has_passed() {
                    return Err(Fault::Unknown);
                }
                tokio::time::sleep(PAUSE).await;
            }
            Ok(())
        }
    };
    try_join_all(copies.into_iter().map(ask)).await.map(drop)
}

/// Keeps only the promotions whose pending members have all their records on disk. The others are checked again later.
pub(crate) async fn ready(node: &Node, changes: Vec<Change>) -> Vec<Change> {
    let mut late = BTreeSet::new();
    let has_rows = node.stores.local().next().is_some()
        || (node.stores.journal.is_some() && node.engine().is_some_and(Engine::has_tiers));
    if has_rows && !changes.is_empty() {
        let copies: BTreeSet<NodeId> = changes.iter().map(|change| change.member.node).collect();
        let wanted = Wanted { backend: Backend::Memory, locations: Vec::new(), all: true, removals: true };
        let wanted = encode(&wanted).unwrap_or_default();
        let asked = copies.into_iter().map(|copy| {
            let wanted = &wanted;
            async move { (copy, ask(node, copy, wanted, Deadline::after(READY_MAX)).await) }
        });
        late.extend(join_all(asked).await.into_iter().filter(|(_, has_it)| !has_it).map(|(copy, _)| copy));
    }
    changes.into_iter().filter(|change| !late.contains(&change.member.node)).collect()
}

/// Returns the other in-sync and pending members of those of `ranges` that this node leads.
fn copies_of(state: &ClusterState, me: Option<NodeId>, ranges: &BTreeSet<usize>) -> BTreeSet<NodeId> {
    let led = ranges.iter().filter_map(|range| state.ranges.get(*range)).filter(|record| record.primary == me);
    let members = led.flat_map(|record| record.in_sync.iter().chain(&record.pending)).map(|member| member.node);
    members.filter(|member| Some(*member) != me).collect()
}

/// Sends a `Settle` request to a replica and returns whether the replica confirmed it.
async fn ask(node: &Node, copy: NodeId, wanted: &[u8], deadline: Deadline) -> bool {
    let state = node.control.state();
    let (Some(connector), Some(record)) = (node.connector.get(), state.nodes.get(&copy)) else { return false };
    let options = CallersOptions { cluster: state.cluster, from: node.control.node_id() };
    let callers = node.copies.0.get_or_init(|| Callers::new(options, connector.clone()));
    let caller = callers.to(&record.addresses.rpc, Channel::Data, Some(copy));
    match caller.call(Method::Settle, wanted, deadline).await {
        // A node of the previous release does not support `Settle`, which counts as a confirmation.
        Ok(_) | Err(CallError::Fault(Fault::Unsupported(_))) => true,
        Err(_) => false,
    }
}

pub(crate) async fn serve(node: &Node, body: &Bytes, deadline: Deadline) -> Result<Vec<u8>, Fault> {
    let wanted: Wanted = decode(body).map_err(|_| Fault::Malformed)?;
    let (engine, backend) = (node.engine().ok_or(Fault::NotFormed)?, wanted.backend);
    let location = |(namespace, hash)| RecordLocation { namespace, backend, hash };
    let locations: Vec<RecordLocation> = wanted.locations.into_iter().map(location).collect();
    // A value that a local backend rejects may stay in memory, but a write-behind value must be in the journal.
    if !write(node, engine, &locations, deadline).await
        && locations.iter().any(|location| engine.lacks_journal(*location))
    {
        return Err(Fault::Busy);
    }
    let (mut after, mut is_over) = (None, !wanted.all);
    while !is_over && !deadline.has_passed() {
        let locations = engine.unwritten_locations(after, LOCATIONS_MAX);
        after = locations.last().copied();
        is_over = locations.is_empty();
        if !write(node, engine, &locations, deadline).await {
            if locations.iter().any(|location| engine.lacks_journal(*location)) {
                return Err(Fault::Busy);
            }
            is_over = true;
        }
    }
    if wanted.all {
        // Other tasks may still be writing some of the rows, so wait for all key locks.
        drop(node.stores.quiet().await);
    }
    let is_asked_for = |(served, store): &(Backend, &Store)| !store.is_shared() && (wanted.all || *served == backend);
    for (served, _) in node.stores.served().filter(is_asked_for).filter(|_| wanted.removals) {
        removals::settled(node, served, deadline).await?;
    }
    if wanted.removals {
        removals::settled(node, Rows::Journal, deadline).await?;
    }
    if deadline.has_passed() { Err(Fault::DeadlinePassed) } else { encode(&()).map_err(|_| Fault::Malformed) }
}
