//! The metrics of external backends: calls, failures, latencies, circuit breakers and write-behind queues.

use std::{fmt, sync::atomic::AtomicU64};

use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::{MetricType, counter::Counter, family::Family, gauge::Gauge},
    registry::{Registry, Unit},
};
use ringhold_engine::Engine;
use ringhold_model::wire::BehindQueue;

use crate::tiering::{StoreStats, Tiering, behind};

type Label = [(&'static str, &'static str); 1];

/// A metric's name, its help text, and the function that reads its value.
type Column<T = StoreStats, N = u64> = (&'static str, &'static str, fn(&T) -> N);

const COUNTERS: &[Column] = &[
    ("ringhold_backend_calls", "Calls to the backend", |stats| stats.calls),
    ("ringhold_backend_failed_calls", "Calls to the backend that failed", |stats| stats.failed),
    ("ringhold_backend_spared_calls", "Calls that the circuit breaker skipped", |stats| stats.skipped),
    ("ringhold_backend_damaged_rows", "Corrupt rows that were quarantined", |stats| stats.damaged),
];

const GAUGES: &[Column] = &[
    ("ringhold_backend_up", "1 if the backend responded to the last call", |stats| stats.trouble.is_none().into()),
    ("ringhold_backend_refuses_writes", "1 while the backend refuses writes", |stats| {
        stats.write_failure.is_some().into()
    }),
    ("ringhold_backend_breaker_open", "1 while the circuit breaker is open or half open", |stats| {
        (stats.breaker != "closed").into()
    }),
];

/// The gauges of the write-behind queues.
const BEHIND: &[Column<BehindQueue, f64>] = &[
    ("ringhold_write_behind_items", "Pending writes of the node's primary ranges", |queue| queue.waiting as f64),
    ("ringhold_write_behind_lag_seconds", "Age of the oldest pending write", |queue| queue.oldest_ms as f64 / 1e3),
    ("ringhold_write_behind_dead_letters", "Items that the backend has rejected", |queue| queue.dead_letters as f64),
];

const BEHIND_COUNTERS: &[Column<BehindQueue>] = &[
    ("ringhold_write_behind_written", "Items written to the backend", |queue| queue.written),
    ("ringhold_write_behind_retries", "Writes that were retried after the backend failed", |queue| queue.retries),
];

/// The call latency histogram of each backend.
#[derive(Debug)]
struct Durations(Vec<(&'static str, StoreStats)>);

pub(super) fn register(registry: &mut Registry, tiering: &Tiering) {
    let stats: Vec<_> = tiering.stores.all().map(|store| (store.backend().as_str(), store.stats())).collect();
    if stats.is_empty() {
        return;
    }
    let queues = behind::queues(tiering);
    for (name, help, read) in COUNTERS {
        let family = Family::<Label, Counter>::default();
        for (backend, stats) in &stats {
            family.get_or_create(&[("backend", *backend)]).inc_by(read(stats));
        }
        registry.register(*name, *help, family);
    }
    for (name, help, read) in GAUGES {
        let family = Family::<Label, Gauge>::default();
        for (backend, stats) in &stats {
            family.get_or_create(&[("backend", *backend)]).set(read(stats) as i64);
        }
        registry.register(*name, *help, family);
    }
    let needed = Family::<Label, Gauge>::default();
    for store in tiering.stores.all() {
        needed.get_or_create(&[("backend", store.backend().as_str())]).set(tiering.needs(store).into());
    }
    registry.register("ringhold_backend_needed", "0 while no item and no request depends on the backend", needed);
    if tiering.stores.local().next().is_some() {
        let help = "Values that are waiting to be written to the node's own disk";
        let unwritten = tiering.engine().map_or(0, Engine::unwritten_count);
        super::gauge(registry, "ringhold_backend_unwritten_items", help, unwritten as u64);
    }
    for (name, help, read) in BEHIND {
        let family = Family::<Label, Gauge<f64, AtomicU64>>::default();
        for queue in &queues {
            family.get_or_create(&[("backend", queue.backend.as_str())]).set(read(queue));
        }
        registry.register(*name, *help, family);
    }
    for (name, help, read) in BEHIND_COUNTERS {
        let family = Family::<Label, Counter>::default();
        for queue in &queues {
            family.get_or_create(&[("backend", queue.backend.as_str())]).inc_by(read(queue));
        }
        registry.register(*name, *help, family);
    }
    register_unsynced(registry, tiering);
    let help = "Time of a call to the backend";
    registry.register_with_unit("ringhold_backend_call_duration", help, Unit::Seconds, Durations(stats));
}

fn register_unsynced(registry: &mut Registry, tiering: &Tiering) {
    let (mut keys, waits) = (0, Counter::<u64>::default());
    for (backend, _) in tiering.stores.served() {
        let unsynced = tiering.unsynced(backend).lock();
        keys += unsynced.keys();
        waits.inc_by(unsynced.waits());
    }
    let help = "Items with write_behind_ack=memory that the disks of their replicas have not confirmed yet";
    super::gauge(registry, "ringhold_write_behind_unsynced_items", help, keys);
    let help = "Writes with write_behind_ack=memory that waited because the disks lagged behind";
    registry.register("ringhold_write_behind_disk_waits", help, waits);
}

impl EncodeMetric for Durations {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        for (backend, stats) in &self.0 {
            let seconds = |us: u64| if us == u64::MAX { f64::INFINITY } else { us as f64 / 1e6 };
            let buckets: Vec<(f64, u64)> = stats.times.iter().map(|&(us, count)| (seconds(us), count)).collect();
            let count = stats.times.iter().map(|(_, count)| count).sum();
            let labels = [("backend", *backend)];
            let sum = stats.sum_us as f64 / 1e6;
            encoder.encode_family(&labels)?.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}
