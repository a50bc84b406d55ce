//! Collects and merges the nodes' findings for operators: why a key is missing, lost ranges, and drops of the hit ratio.

use std::{cmp::Reverse, collections::BTreeMap};

use bytes::Bytes;
use futures_util::future::join_all;
use ringhold_model::{
    NamespaceId, NodeId,
    config::Backend,
    wire::{
        ClusterEvent, Diagnosis, DiagnosisRequest, LargestKeysReply, LargestKeysRequest, Method, MissCause, MissCounts,
        WhyReply, WhyRequest, decode,
    },
};
use ringhold_rpc::Deadline;

use crate::cache::{
    Cache, Coverage, Failure, Filter,
    dispatch::{FanOut, NodeResult},
};

/// The fewest reads, both recent and earlier ones, from which a drop of the hit ratio is reported.
const DROP_READS_MIN: u64 = 200;
/// The smallest drop of the hit ratio that is reported, in percentage points.
const DROP_POINTS_MIN: f64 = 15.0;

/// The findings of the nodes that responded.
#[derive(Debug, Default)]
pub struct Findings(pub Vec<(NodeId, Diagnosis)>);

/// The reads of one or more spaces, summed over the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadSums {
    /// The misses since the nodes started.
    pub misses: MissCounts,
    /// The hits and the misses of the last minutes.
    pub recent: (u64, u64),
    /// The hits and the misses in the rest of the last hour.
    pub earlier: (u64, u64),
}

impl ReadSums {
    /// Returns the hit ratio of the last minutes in percent, or `None` if they had no reads.
    pub fn recent_hit_rate(&self) -> Option<f64> {
        hit_rate(self.recent, 1)
    }

    /// Returns the earlier and the recent hit ratio in percent, if it has dropped sharply.
    pub fn sharp_drop(&self) -> Option<(f64, f64)> {
        let (earlier, recent) = (hit_rate(self.earlier, DROP_READS_MIN)?, hit_rate(self.recent, DROP_READS_MIN)?);
        (earlier - recent >= DROP_POINTS_MIN).then_some((earlier, recent))
    }
}

fn hit_rate((hits, misses): (u64, u64), reads_min: u64) -> Option<f64> {
    (hits + misses >= reads_min).then(|| 100.0 * hits as f64 / (hits + misses) as f64)
}

impl Findings {
    /// Returns the reads of each space that has been read.
    pub fn reads(&self) -> BTreeMap<(NamespaceId, Backend), ReadSums> {
        let mut all = BTreeMap::<_, ReadSums>::new();
        for space in self.0.iter().flat_map(|(_, node)| &node.spaces) {
            let sums = all.entry((space.namespace, space.backend)).or_default();
            sums.misses.add(&space.misses);
            sums.recent = (sums.recent.0 + space.recent.0, sums.recent.1 + space.recent.1);
            sums.earlier = (sums.earlier.0 + space.earlier.0, sums.earlier.1 + space.earlier.1);
        }
        all
    }

    /// Returns whether other nodes have taken over a node's ranges since this Unix time in milliseconds.
    pub fn has_failover_since(&self, since_ms: u64) -> bool {
        // A node records a repeated event only once in each minute.
        let mut events = self.0.iter().flat_map(|(_, node)| &node.events);
        events.any(|(at_ms, event)| matches!(event, ClusterEvent::Failover(_)) && at_ms / 60_000 >= since_ms / 60_000)
    }

    /// Returns the Unix time in milliseconds of each lost range's last loss.
    pub fn losses(&self) -> Vec<u64> {
        let mut ranges = BTreeMap::new();
        for &(range, at_ms) in self.0.iter().flat_map(|(_, node)| &node.losses) {
            let last = ranges.entry(range).or_insert(at_ms);
            *last = at_ms.max(*last);
        }
        ranges.into_values().collect()
    }
}

impl Cache {
    /// Returns the nodes' findings.
    pub async fn findings(&self, request: DiagnosisRequest, deadline: Deadline) -> Findings {
        let ask = |node| async move {
            Ok(decode(&self.dispatcher.call(node, Method::Diagnosis, &request, deadline).await?)?)
        };
        let nodes = self.dispatcher.ask_each(ask).await;
        Findings(nodes.into_iter().filter_map(|(node, diagnosis)| Some((node, diagnosis?))).collect())
    }

    /// Asks the replicas of a missing key's range for the cause. Returns `None` if none responded.
    pub async fn why_missing(
        &self,
        (namespace, backend): (NamespaceId, Backend),
        key: &str,
        deadline: Deadline,
    ) -> Option<WhyReply> {
        let view = self.dispatcher.view.load_full();
        let request = &WhyRequest { view: view.index(), namespace, backend, hash: view.hash(namespace, key), key };
        let route = view.route(request.hash);
        let ask =
            |node| async move { decode(&self.dispatcher.call(node, Method::Why, request, deadline).await.ok()?).ok()? };
        let replies: Vec<Option<WhyReply>> =
            join_all(route.primary.iter().chain(route.copies()).copied().map(ask)).await;
        most_detailed(replies.into_iter().flatten().collect())
    }

    /// Returns the largest records in descending order of size.
    pub async fn largest_keys(
        &self,
        filter: Filter<'_>,
        keys_max: u32,
        deadline: Deadline,
    ) -> Result<(LargestKeysReply, Coverage), Failure> {
        let ask = |selection| LargestKeysRequest { selection, keys_max };
        let read = |_, frame: &Bytes| {
            let mut reply: LargestKeysReply = decode(frame)?;
            Ok(NodeResult { done: std::mem::take(&mut reply.done), view: reply.view, value: reply })
        };
        let mut all = LargestKeysReply::default();
        let merge = |part: LargestKeysReply| {
            all.keys.extend(part.keys);
            all.looked_at += part.looked_at;
            all.is_sample |= part.is_sample;
            0
        };
        let coverage =
            self.dispatcher.gather(FanOut::all(Method::LargestKeys, filter), ask, read, merge, deadline).await?;
        all.keys.sort_by(|one, other| other.bytes.cmp(&one.bytes).then_with(|| one.key.cmp(&other.key)));
        all.keys.truncate(keys_max as usize);
        Ok((all, coverage))
    }
}

/// Chooses among the replies of a range's replicas, of which the primary's comes first. Those that know a removal describe
/// the same one, but only the node that was the primary at that time knows its details.
fn most_detailed(replies: Vec<WhyReply>) -> Option<WhyReply> {
    let is_removal = |cause: &MissCause| !matches!(cause, MissCause::Unknown | MissCause::Lost);
    let causes = || replies.iter().map(|reply| reply.cause);
    let cause =
        causes().find(is_removal).or_else(|| causes().find(|cause| *cause == MissCause::Lost)).unwrap_or_default();
    let details =
        |reply: &WhyReply| (reply.actor.is_some() || reply.limit.is_some(), Reverse(reply.remembers_since_ms));
    replies.into_iter().filter(|reply| reply.cause == cause).max_by_key(details)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_drop_among_enough_reads_is_sharp() {
        let drop = |earlier, recent| ReadSums { earlier, recent, ..ReadSums::default() }.sharp_drop();
        assert_eq!(drop((8_700, 1_300), (570, 430)), Some((87.0, 57.0)));
        assert_eq!(
            [drop((8_700, 1_300), (800, 200)), drop((8_700, 1_300), (0, 199)), drop((9, 0), (0, 999))],
            [None; 3]
        );
    }
}
