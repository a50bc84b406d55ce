//! Analytics of the last hour, minute by minute.

use ringhold_model::{
    stats::MINUTES_KEPT,
    wire::{Minute, MinuteEnd},
};
use ringhold_rest_core::respond::splice::time;
use serde::Serialize;
use utoipa::ToSchema;

#[derive(Debug, Serialize, ToSchema)]
pub(super) struct UseInMinute {
    #[schema(format = DateTime)]
    start: String,
    /// The number of reads and writes.
    operations: u64,
    hits: u64,
    misses: u64,
    /// The percentage of reads that found an item; 0 if there were no reads.
    #[schema(maximum = 100)]
    hit_rate: f64,
    sets: u64,
    deletes: u64,
    evictions: u64,
    expired: u64,
    /// The number of live items at the end of the minute (now, for the current minute), not counting replicas. If some nodes have no data
    /// for that minute, it is extrapolated from the others. Null if no node has any.
    #[schema(required)]
    total_items: Option<u64>,
    #[schema(required, inline)]
    fullest_node: Option<Fullest>,
    #[schema(inline)]
    latency_us: Latency,
}

/// The memory of the fullest node at the end of the minute, across all namespaces. Null if no node has data for that minute.
#[derive(Debug, Serialize, ToSchema)]
struct Fullest {
    /// The bytes that the node's items, including replicas, count against its memory limit.
    memory_usage: u64,
    /// The node's memory limit in bytes; 0 means no limit.
    max_memory: u64,
}

/// Percentiles of the time in microseconds that a node took to serve a request from a router, across all namespaces. One request may carry
/// several reads and writes. A percentile is null if nothing was measured in that minute.
#[derive(Debug, Serialize, ToSchema)]
struct Latency {
    #[schema(required)]
    p50: Option<u64>,
    #[schema(required)]
    p99: Option<u64>,
}

impl UseInMinute {
    fn new(counted: Minute, end: &MinuteEnd, ranges_total: u64) -> Self {
        let hit_rate = counted.hit_rate();
        let Minute { minute, operations, hits, misses, sets, deletes, evictions, expired } = counted;
        let (memory_usage, max_memory) = end.fullest;
        Self {
            start: time(minute * 60_000),
            operations,
            hits,
            misses,
            hit_rate,
            sets,
            deletes,
            evictions,
            expired,
            total_items: end.items_in(ranges_total),
            fullest_node: (end.ranges > 0).then_some(Fullest { memory_usage, max_memory }),
            latency_us: Latency { p50: end.times_us.quantile(500), p99: end.times_us.quantile(990) },
        }
    }
}

/// Returns one entry for each minute of the last hour, oldest first. The hour ends with the latest minute that the
/// router or any node has seen, because a node's clock may be slightly ahead. `ends` holds the end-of-minute samples of
/// all nodes, in any order.
pub(super) fn hour(counted: &[Minute], ends: &[MinuteEnd], ranges_total: u64, now_ms: u64) -> Vec<UseInMinute> {
    let reported = counted.iter().map(|known| known.minute).chain(ends.iter().map(|end| end.minute));
    let present = reported.max().unwrap_or_default().max(now_ms / 60_000);
    let of_minute = |minute| {
        let known = counted.iter().find(|counted| counted.minute == minute).copied();
        let mut end = MinuteEnd::default();
        ends.iter().filter(|part| part.minute == minute).for_each(|part| end.add(part));
        UseInMinute::new(known.unwrap_or(Minute { minute, ..Minute::default() }), &end, ranges_total)
    };
    ((present + 1).saturating_sub(MINUTES_KEPT)..=present).map(of_minute).collect()
}

#[cfg(test)]
mod tests {
    use ringhold_model::wire::HistogramParts;
    use serde_json::{Value, json};

    use super::*;

    fn shown(counted: &[Minute], ends: &[MinuteEnd], now_ms: u64) -> Vec<Value> {
        hour(counted, ends, 8, now_ms).iter().map(|minute| serde_json::to_value(minute).unwrap()).collect()
    }

    #[test]
    fn an_hour_has_sixty_minutes_and_ends_with_the_latest() {
        let minute = |minute| Minute { minute, operations: minute, ..Minute::default() };
        let minutes = shown(&[minute(40), minute(99), minute(100)], &[], 100 * 60_000 + 59_999);
        let operations: Vec<_> = minutes.iter().map(|minute| minute["operations"].as_u64().unwrap()).collect();
        assert_eq!((operations.len(), operations[0], &operations[57..]), (60, 0, &[0, 99, 100][..]));
        assert_eq!((&minutes[0]["start"], &minutes[59]["start"]), (&json!(time(41 * 60_000)), &json!(time(6_000_000))));
        assert_eq!(shown(&[minute(101)], &[], 100 * 60_000)[59]["operations"], 101, "a clock that is ahead");
    }

    #[test]
    fn minutes_merge_the_nodes_samples_and_are_null_without_any() {
        let end = |minute, ranges, items, fullest| MinuteEnd {
            minute,
            ranges,
            items,
            fullest: (fullest, 900),
            times_us: HistogramParts(vec![(40, 98), (fullest, 1)]),
        };
        let minutes = shown(&[], &[end(100, 4, 60, 500), end(99, 6, 60, 300), end(100, 4, 20, 700)], 100 * 60_000);
        let reported = |at: usize| ["total_items", "fullest_node", "latency_us"].map(|name| minutes[at][name].clone());
        let fullest = |bytes: u64| json!({"memory_usage": bytes, "max_memory": 900});
        assert_eq!(reported(59), [json!(80), fullest(700), json!({"p50": 40, "p99": 500})]);
        assert_eq!(reported(58), [json!(80), fullest(300), json!({"p50": 40, "p99": 300})], "a node has gone since");
        assert_eq!(reported(57), [Value::Null, Value::Null, json!({"p50": null, "p99": null})]);
    }
}
