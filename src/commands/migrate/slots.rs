//! The hash slots of a Redis cluster, and the check that none of them is moving.

use std::collections::{BTreeSet, HashMap};

use redis::{Pipeline, Value, cluster_routing::Slot, cmd};

use super::{
    doubts::Doubts,
    info::text,
    source::{Address, Connection},
};
use crate::{cli::Doubt, failure::Failure};

const SLOTS: u16 = 16_384;
/// The number of slots that are probed in one round trip.
const PROBES_MAX: usize = 1_000;

/// Consecutive hash slots with the same primary.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    first: u16,
    last: u16,
    primary: Address,
    /// The primary's node id. Nodes may know each other by different addresses, but agree on the ids.
    node_id: Option<String>,
}

/// The slot ranges as one node listed them. The list is empty unless the source is a cluster.
#[derive(Debug, Default)]
pub(super) struct Slots(Vec<Range>);

impl Slots {
    pub(super) async fn read(server: &mut Connection) -> Result<Self, Failure> {
        let reply = server.call(cmd("CLUSTER").arg("SLOTS")).await;
        let reply =
            reply.map_err(|failure| failure.about("the source is a cluster, and CLUSTER SLOTS must list its nodes"))?;
        let parse = |range: &Value| {
            let [Value::Int(first), Value::Int(last), Value::Array(primary), ..] = range.as_sequence()? else {
                return None;
            };
            let [host, Value::Int(port), rest @ ..] = &primary[..] else { return None };
            // If a node announces no host, use the host of the server that sent this reply.
            let host = text(host).filter(|host| !host.is_empty()).unwrap_or_else(|| server.address.host.clone());
            let slot = |number: &i64| u16::try_from(*number).ok().filter(|number| *number < SLOTS);
            let primary = Address { host, port: u16::try_from(*port).ok()? };
            Some(Range { first: slot(first)?, last: slot(last)?, primary, node_id: rest.first().and_then(text) })
        };
        let ranges: Option<Vec<Range>> = reply.as_sequence().and_then(|ranges| ranges.iter().map(parse).collect());
        let mut ranges = ranges.ok_or_else(|| server.unexpected())?;
        if ranges.is_empty() {
            let address = &server.address;
            return Err(Failure::failed(format!("the source {address} is in a cluster that has no hash slots")));
        }
        ranges.sort();
        Ok(Self(ranges))
    }

    pub(super) fn primaries(&self) -> BTreeSet<Address> {
        self.0.iter().map(|range| range.primary.clone()).collect()
    }

    pub(super) fn unassigned(&self) -> usize {
        usize::from(SLOTS).saturating_sub(self.numbers(|_| true).len())
    }

    /// Checks that a primary claims exactly the slots that are listed for it, and that it is not moving any. While a slot moves,
    /// `CLUSTER SLOTS` does not change, although some keys are already on another node.
    pub(super) async fn check(&self, primary: &mut Connection, doubts: &mut Doubts) -> Result<(), Failure> {
        let Some(node) = self.0.iter().find(|range| range.primary == primary.address) else { return Ok(()) };
        let is_own = |range: &Range| match node.node_id {
            Some(_) => range.node_id == node.node_id,
            None => range.primary == node.primary,
        };
        let own = self.numbers(is_own);
        if Self::read(primary).await?.numbers(is_own) != own {
            doubts.add(Doubt::Resharding, "the source was resharded or failed over meanwhile");
            return Ok(());
        }
        let is_moving = match primary.try_call(cmd("CLUSTER").arg("NODES")).await?.ok().as_ref().and_then(text) {
            Some(nodes) => Some(nodes.contains("->-") || nodes.contains("-<-")),
            None => redirects_any(primary, &own).await?,
        };
        match is_moving {
            Some(false) => {}
            Some(true) => {
                let reason =
                    format!("the source is being resharded: a hash slot is moving to or from {}", node.primary);
                doubts.add(Doubt::Resharding, reason);
            }
            None => doubts.add(
                Doubt::Resharding,
                "the source does not tell whether it is being resharded; allow the user +cluster|nodes",
            ),
        }
        Ok(())
    }

    fn numbers(&self, is_wanted: impl Fn(&Range) -> bool) -> Vec<u16> {
        self.0.iter().filter(|range| is_wanted(range)).flat_map(|range| range.first..=range.last).collect()
    }
}

/// Returns whether any of `slots` is moving, without using `CLUSTER NODES`. The primary of a moving slot redirects
/// commands on keys that it does not hold, so each slot is probed with a made-up key. The probe is `MEMORY USAGE`,
/// which does not count as a cache miss. Returns `None` if the server refuses the probes.
async fn redirects_any(primary: &mut Connection, slots: &[u16]) -> Result<Option<bool>, Failure> {
    let mut keys = HashMap::new();
    for number in 0_u32.. {
        let key = format!("ringhold-probe:{number}");
        keys.entry(Slot::for_key(&key)).or_insert(key);
        if keys.len() == usize::from(SLOTS) {
            break;
        }
    }
    for slots in slots.chunks(PROBES_MAX) {
        let mut probes = Pipeline::new();
        for key in slots.iter().filter_map(|number| keys.get(&Slot::new(*number)?)) {
            probes.cmd("MEMORY").arg("USAGE").arg(key);
        }
        if let Some(refusal) = primary.pipeline(&probes).await?.into_iter().find_map(Result::err) {
            return Ok(matches!(refusal.code.as_str(), "ASK" | "MOVED" | "TRYAGAIN").then_some(true));
        }
    }
    Ok(Some(false))
}
