//! Computes the running transfers and the amount of data that is left to move.

use ringhold_model::{NodeId, RangeId, wire::Fill};

use super::node_report::{Amount, NodeReport, NodeReports};
use crate::endpoints::cluster::response::{ClusterTransfers, Plan, RunningTransfer, TransfersDone};

/// A running fill of a new replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Transfer {
    /// The primary that sends the data.
    pub(super) from: NodeId,
    /// The progress that the primary reports.
    pub(super) fill: Fill,
}

impl Transfer {
    /// Returns the average rate since the fill began, in bytes per second.
    pub(super) fn bytes_per_s(&self) -> u64 {
        per_second(self.fill.bytes, self.fill.elapsed_ms)
    }

    /// Estimates the data that remains to be sent. Until the fill has sent a record, the record size is estimated from
    /// `per_range`, which is the average amount of data in the primary's ranges.
    pub(super) fn left(&self, per_range: Amount) -> Amount {
        let keys = self.fill.records_total.saturating_sub(self.fill.records);
        let bytes = match (self.fill.records, per_range.keys) {
            (0, 0) => 0,
            (0, of) => share(per_range.bytes, keys, of),
            (sent, _) => share(self.fill.bytes, keys, sent),
        };
        Amount { keys, bytes }
    }

    fn shown(&self) -> RunningTransfer {
        RunningTransfer {
            range: self.fill.range.0,
            from: self.from.0,
            to: self.fill.to.0,
            keys: self.fill.records,
            keys_total: self.fill.records_total,
            bytes: self.fill.bytes,
            bytes_per_s: self.bytes_per_s(),
            elapsed_ms: self.fill.elapsed_ms,
            eta_seconds: self.eta_seconds(),
        }
    }

    /// Estimates the remaining seconds, rounded up. Returns `None` until the first record has been sent.
    pub(super) fn eta_seconds(&self) -> Option<u64> {
        let left = self.fill.records_total.saturating_sub(self.fill.records);
        match (left, self.fill.records) {
            (0, _) => Some(0),
            (_, 0) => None,
            (left, sent) => Some(share(self.fill.elapsed_ms, left, sent).div_ceil(1_000)),
        }
    }
}

/// Summarises the running fills and how much of the data movement in `diff` remains. `seen` is the rate in bytes per
/// second between recent status requests, if it is known.
pub(crate) fn transfers(diff: &Plan, reports: &NodeReports, seen: Option<u64>) -> ClusterTransfers {
    let running = running(reports);
    let bytes_per_s = seen.unwrap_or_else(|| running.iter().map(Transfer::bytes_per_s).sum());
    let mut done = TransfersDone::default();
    for filled in reports.nodes.values().filter_map(|report| report.progress.as_ref()).map(|progress| progress.filled) {
        done.ranges += filled.ranges;
        done.keys += filled.records;
        done.bytes += filled.bytes;
    }
    ClusterTransfers {
        ranges_left: diff.ranges,
        keys_left: diff.keys,
        bytes_left: diff.bytes,
        bytes_per_s,
        eta_seconds: match (diff.ranges, bytes_per_s) {
            (0, _) => Some(0),
            (_, 0) => None,
            (_, rate) => Some(diff.bytes.div_ceil(rate)),
        },
        done,
        running: running.iter().map(Transfer::shown).collect(),
    }
}

/// Returns the total bytes that each responding node has sent in completed and running fills.
pub(crate) fn bytes_sent(reports: &NodeReports) -> Vec<(NodeId, u64)> {
    let sent = |(node, report): (&NodeId, &NodeReport)| {
        let progress = report.progress.as_ref()?;
        let running = progress.fills.iter().map(|fill| fill.bytes);
        Some((*node, running.fold(progress.filled.bytes, u64::saturating_add)))
    };
    reports.nodes.iter().filter_map(sent).collect()
}

/// Returns the running fills, sorted by range and receiving node.
pub(super) fn running(reports: &NodeReports) -> Vec<Transfer> {
    let mut running: Vec<Transfer> = Vec::new();
    for (node, report) in &reports.nodes {
        let fills = report.progress.iter().flat_map(|progress| &progress.fills);
        running.extend(fills.map(|fill| Transfer { from: *node, fill: *fill }));
    }
    running.sort_by_key(|transfer| (transfer.fill.range, transfer.fill.to));
    running
}

/// Finds the running fill of `range` to the node `to`.
pub(super) fn of(running: &[Transfer], range: RangeId, to: NodeId) -> Option<&Transfer> {
    let at = running.binary_search_by_key(&(range, to), |transfer| (transfer.fill.range, transfer.fill.to)).ok()?;
    running.get(at)
}

fn per_second(count: u64, elapsed_ms: u64) -> u64 {
    if elapsed_ms == 0 { 0 } else { share(count, 1_000, elapsed_ms) }
}

/// Computes `whole * part / of` without intermediate overflow.
fn share(whole: u64, part: u64, of: u64) -> u64 {
    u64::try_from(u128::from(whole) * u128::from(part) / u128::from(of.max(1))).unwrap_or(u64::MAX)
}
