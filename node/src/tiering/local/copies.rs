//! What is acknowledged is on the disks of all copies: each is asked whether its own has it, after it has it in memory.
//!
//! Memory is what copies answer by, so a slow disk holds up only who waits for it here: writes to backends on disks. What a disk refuses
//! its node keeps in memory, and removes there what it was to overwrite; so the disk lacks it, but has nothing older.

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

/// Pause before a copy that did not answer is asked again.
const PAUSE: Duration = Duration::from_millis(20);
/// How long a copy is waited for that is to be in sync. Its disk gets on meanwhile, and it is asked again.
const READY_MAX: Duration = Duration::from_secs(1);
const LOCATIONS_MAX: usize = 1_024;

/// The connections to other nodes that carry this.
#[derive(Debug, Default)]
pub(crate) struct Copies(OnceLock<Callers>);

/// What a copy's disk is to have.
#[derive(Debug, Serialize, Deserialize)]
struct Wanted {
    backend: Backend,
    /// The records with these hashes, as they are now.
    locations: Vec<(NamespaceId, u64)>,
    all: bool,
    removals: bool,
}

/// Waits until the copies of what this node leads have records and removals on their disks.
///
/// # Errors
/// `Unknown` when one that is still a member does not say so in time.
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

/// Those of the copies that are to be in sync whose disks have all that they hold. The others are asked again.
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

/// Who else holds any of these ranges, or is to.
fn copies_of(state: &ClusterState, me: Option<NodeId>, ranges: &BTreeSet<usize>) -> BTreeSet<NodeId> {
    let led = ranges.iter().filter_map(|range| state.ranges.get(*range)).filter(|record| record.primary == me);
    let members = led.flat_map(|record| record.in_sync.iter().chain(&record.pending)).map(|member| member.node);
    members.filter(|member| Some(*member) != me).collect()
}

/// Whether a copy says that its disk has it.
async fn ask(node: &Node, copy: NodeId, wanted: &[u8], deadline: Deadline) -> bool {
    let state = node.control.state();
    let (Some(connector), Some(record)) = (node.connector.get(), state.nodes.get(&copy)) else { return false };
    let options = CallersOptions { cluster: state.cluster, from: node.control.node_id() };
    let callers = node.copies.0.get_or_init(|| Callers::new(options, connector.clone()));
    let caller = callers.to(&record.addresses.rpc, Channel::Data, Some(copy));
    match caller.call(Method::Settle, wanted, deadline).await {
        // One of the last release knows of no such thing.
        Ok(_) | Err(CallError::Fault(Fault::Unsupported(_))) => true,
        Err(_) => false,
    }
}

pub(crate) async fn serve(node: &Node, body: &Bytes, deadline: Deadline) -> Result<Vec<u8>, Fault> {
    let wanted: Wanted = decode(body).map_err(|_| Fault::Malformed)?;
    let (engine, backend) = (node.engine().ok_or(Fault::NotFormed)?, wanted.backend);
    let location = |(namespace, hash)| RecordLocation { namespace, backend, hash };
    let locations: Vec<RecordLocation> = wanted.locations.into_iter().map(location).collect();
    // What a backend on this disk is to have is as good in memory; what no backend has is to be in the journal.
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
        // Others may have begun to write some of them.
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
