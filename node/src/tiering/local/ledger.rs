//! Since when this node has held each range without a break, written on its disks before it acts by that: rows of an earlier
//! membership, which may be there still, say nothing after a restart.

use std::collections::BTreeMap;

use ringhold_backends::{Envelope, Error, Put, Row, RowKey, Stamp};
use ringhold_engine::Engine;
use ringhold_model::{ClusterId, Epoch, NodeId, RangeId, Version, cluster::ClusterState, value::Kind};
use ringhold_rpc::Deadline;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use super::leftover_rows::LeftoverRows;
use crate::{rpc::Node, tiering::Store};

/// Longest wait for a disk, which keeps the node from going on.
const WAIT: std::time::Duration = std::time::Duration::from_secs(5);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ledger {
    cluster: ClusterId,
    /// Names of the namespaces that there may be rows of.
    pub(super) namespaces: Vec<String>,
    /// By range the membership from which on its rows count; zero: none does.
    floors: Vec<u64>,
}

impl Ledger {
    /// `None`: there is none, so no row counts.
    pub(super) async fn read(store: &Store, deadline: Deadline) -> Result<Option<Self>, Error> {
        let found = store.get_each(&keys(), deadline).await;
        let bodies = found.iter().filter_map(|body| body.as_ref().ok()?.as_ref());
        let stamped = bodies.filter_map(|body| Some((Stamp::of(body)?, body)));
        let newest = stamped.reduce(|one, other| if one.0.is_older_than(other.0) { other } else { one });
        let row = newest.and_then(|(_, body)| serde_json::from_slice::<Envelope<'_>>(body).ok());
        if row.is_none()
            && let Some(unread) = found.iter().find_map(|body| body.as_ref().err())
        {
            return Err(unread.clone());
        }
        Ok(row.and_then(|row| serde_json::from_str(row.value.get()).ok()))
    }

    /// The membership from which on rows of a range count.
    pub(super) fn floor(&self, range: RangeId) -> u64 {
        self.floors.get(usize::from(range.0)).copied().filter(|floor| *floor > 0).unwrap_or(u64::MAX)
    }
}

/// No namespace has this name. It is there twice: a bad sector must not take all other rows with it.
fn keys() -> [RowKey; 2] {
    ["ranges", "ranges again"].map(|key| RowKey { namespace: "".into(), key: key.into() })
}

/// This node's disks and memberships, as its housekeeping follows the state.
#[derive(Debug)]
pub(crate) struct Disks {
    /// Until the node takes part in the cluster.
    leftovers: Option<Vec<LeftoverRows>>,
    memberships: Vec<u64>,
    ledger: Ledger,
    is_written: bool,
    /// Those of the last one that all disks took.
    floors: Vec<u64>,
    writes: u64,
}

impl Disks {
    /// `leftovers`: what a former run left.
    pub(crate) fn new(leftovers: Vec<LeftoverRows>) -> Self {
        let (ledger, memberships, floors) = (Ledger::default(), Vec::new(), Vec::new());
        Self { leftovers: Some(leftovers), memberships, ledger, is_written: true, floors, writes: 0 }
    }

    /// False while a disk lacks it: it is to be [written](Disks::write) again.
    pub(crate) fn is_written(&self) -> bool {
        self.is_written
    }

    /// Before the engine acts by a state: puts back what a former run left, and writes down new memberships.
    pub(crate) async fn follow(&mut self, (node, engine): (&Node, &Engine), state: &ClusterState, me: NodeId) {
        if node.stores.disks().next().is_none() {
            return;
        }
        let leftovers = self.leftovers.take();
        let run = node.control.incarnation().unwrap_or_default().0;
        let is_mine = |epoch: Epoch, resets| leftovers.is_some() && epoch.0 == run && resets > 0;
        let began = state.primaries_of(me).filter(|(_, record)| is_mine(record.epoch, record.resets));
        let inherited: BTreeMap<RangeId, Epoch> = began.map(|(range, record)| (range, record.epoch)).collect();
        let mut ledger = Ledger {
            cluster: state.cluster,
            namespaces: state.namespaces.values().map(|record| record.name.clone()).collect(),
            floors: self.ledger.floors.clone(),
        };
        ledger.floors.resize(state.ranges.len(), 0);
        self.memberships.resize(state.ranges.len(), 0);
        let known = leftovers.iter().flatten().filter(|leftovers| leftovers.ledger.cluster == state.cluster);
        let known: Vec<&Ledger> = known.map(|leftovers| &leftovers.ledger).collect();
        for (at, record) in state.ranges.iter().enumerate() {
            let member = record.in_sync.iter().chain(&record.pending).find(|member| member.node == me);
            let membership = member.map_or(0, |member| member.membership.0);
            if membership != 0 && membership != self.memberships[at] {
                let range = RangeId(at as u16);
                let before = known.iter().map(|ledger| ledger.floor(range)).filter(|floor| *floor != u64::MAX).max();
                ledger.floors[at] = before.filter(|_| inherited.contains_key(&range)).unwrap_or(membership);
            }
            self.memberships[at] = membership;
        }
        if !inherited.is_empty() && !known.is_empty() {
            // What is put back is no history: copies that are to be filled get it as what is there.
            let mut alone = state.clone();
            inherited.keys().for_each(|range| alone.ranges[usize::from(range.0)].pending = None);
            engine.apply_view(&alone, me, node.clock.now());
            let leftovers = leftovers.into_iter().flatten();
            let items: u64 = leftovers.map(|leftovers| leftovers.restore((node, engine), &alone, &inherited)).sum();
            tracing::info!(
                items,
                ranges = inherited.len(),
                "loaded the items that the previous run left on this node's disk"
            );
        }
        if !self.is_written || ledger != self.ledger {
            self.ledger = ledger;
            self.write(node).await;
        }
    }

    pub(crate) async fn write(&mut self, node: &Node) {
        let (ledger, run) = (&self.ledger, node.control.incarnation().unwrap_or_default().0);
        self.writes += 1;
        let stamp = Stamp { cluster: ledger.cluster, number: Version { epoch: Epoch(run), seq: self.writes } };
        let body = to_raw_value(ledger).and_then(|value| envelope(stamp, &value).to_body());
        let Ok(body) = body else { return };
        let rows = keys().map(|key| Row { key, stamp, ttl_ms: None, body: body.clone() });
        // The first write of a run shows whether the disk works, and so does each one after a failure.
        let may_defer = self.writes > 1 && self.is_written;
        let mut is_written = true;
        for store in node.stores.disks() {
            let why = match store.put_ledger(&rows, may_defer, Deadline::after(WAIT)).await {
                Ok(puts) => puts.into_iter().find(|put| *put != Put::Stored).map(|put| match put {
                    Put::Refused(error) => error.to_string(),
                    other => format!("{other:?}"),
                }),
                Err(error) => Some(error.to_string()),
            };
            store.set_unlisted(why.clone());
            let Some(why) = why else { continue };
            if self.is_written {
                tracing::error!(backend = %store.backend(), why, "this node's list of ranges cannot be written to its disk");
            }
            is_written = false;
            // By the former one rows of an earlier membership would count. Without any no row does.
            let former = keys().map(|key| (key, stamp));
            if ledger.floors != self.floors && store.delete(&former, Deadline::after(WAIT)).await.is_err() {
                tracing::error!(backend = %store.backend(), "this node's outdated list of ranges cannot be removed from its disk either");
            }
        }
        self.is_written = is_written;
        if is_written {
            self.floors.clone_from(&self.ledger.floors);
        }
    }
}

/// Whether this node ever had an item of memory in a store too, as far as its journal knows. A note that is never taken back.
pub(super) async fn had_tiers(journal: &Store) -> bool {
    journal.get(&[note()], Deadline::after(WAIT)).await.map_or(true, |found| found.iter().any(Option::is_some))
}

/// Writes it down. Says whether the disk took it.
pub(crate) async fn note_tiers(journal: &Store, cluster: ClusterId) -> bool {
    let stamp = Stamp { cluster, number: Version { epoch: Epoch(1), seq: 1 } };
    let Ok(body) = envelope(stamp, RawValue::TRUE).to_body() else { return false };
    let row = Row { key: note(), stamp, ttl_ms: None, body };
    journal.put(&[row], Deadline::after(WAIT)).await.is_ok_and(|put| put == [Put::Stored])
}

fn note() -> RowKey {
    RowKey { namespace: "".into(), key: "tiers".into() }
}

fn envelope(stamp: Stamp, value: &RawValue) -> Envelope<'_> {
    Envelope {
        ver: stamp.to_text().into(),
        key: "ranges".into(),
        data_type: Kind::Json,
        strategy: None,
        maker: None,
        home: None,
        created_at_ms: 0,
        expires_at_ms: None,
        tags: Vec::new(),
        metadata: None,
        value,
    }
}
