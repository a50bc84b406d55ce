//! Reads of registers that are sent directly to one node, bypassing the routers, and are checked like any other read.

use std::collections::BTreeSet;

use ringhold_model::{cluster::ClusterState, wire::Fault};
use ringhold_rpc::CallError;

use super::{book::number_in, load::Load, registers::Seen};
use crate::direct::{Direct, Read};

/// The outcome of a direct read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probed {
    /// The node served the key, and the oracle has checked the value.
    Served,
    /// The node refused to serve the key.
    Refused(Fault),
    /// The connection broke or no response arrived.
    Silent(CallError),
}

impl Load {
    /// Reads a register directly from a node, routed by `state`, which may be outdated. The result is checked against
    /// the writes and reads that ended before this call.
    pub async fn probe(&self, node: &Direct, state: &ClusterState, key: u32, any_copy: bool) -> Probed {
        let name = self.shared.names.register(key);
        let ticket = self.shared.book().registers.begin_read(key);
        let seen = match node.read(state, &name, any_copy).await {
            Ok(Read::Hit(text)) => {
                let value: String = serde_json::from_str(&text).unwrap_or(text);
                number_in(&value, &name).map_or(Seen::Foreign(value), Seen::Value)
            }
            Ok(Read::Miss) => Seen::Miss,
            Ok(Read::Refused(fault)) => return Probed::Refused(fault),
            Err(error) => return Probed::Silent(error),
        };
        let mut book = self.shared.book();
        let checked = book.registers.end_read(&ticket, &seen);
        book.judge(|| format!("{name}, read at the node itself"), checked);
        Probed::Served
    }

    /// Returns the numbers of the hot registers (the keys that get a large share of the load) that lie in the given
    /// ranges.
    pub fn hot_in(&self, ranges: &BTreeSet<usize>) -> Vec<u32> {
        let place = |key: &u32| self.shared.placement.range_of(&self.shared.names.register(*key));
        (0..self.shared.options.hot as u32).filter(|key| ranges.contains(&place(key))).collect()
    }
}
