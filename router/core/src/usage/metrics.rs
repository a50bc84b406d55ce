//! Exports the totals of each namespace to Prometheus. Callers are left out, because their number has no bound.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use prometheus_client::{
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::{Registry, Unit},
};

use super::Usage;

type Labels = [(&'static str, String); 1];

impl Usage {
    /// Adds the current figures to the registry of one scrape.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let (busy, memory) = (Family::<Labels, Counter<f64, AtomicU64>>::default(), Family::<Labels, Gauge>::default());
        let (shed, refused) = (Family::<Labels, Counter>::default(), Family::<Labels, Counter>::default());
        let (turns, reserved) = (Family::<Labels, Counter>::default(), Family::<Labels, Counter>::default());
        for tenant in self.tenants.lock().values().filter(|tenant| self.exists(tenant)) {
            let labels = [("namespace", tenant.name.clone())];
            busy.get_or_create(&labels).inc_by(tenant.totals.busy_ns.load(Relaxed) as f64 / 1e9);
            memory.get_or_create(&labels).set(tenant.totals.bytes.load(Relaxed) as i64);
            turns.get_or_create(&labels).inc_by(tenant.turns.load(Relaxed));
            reserved.get_or_create(&labels).inc_by(tenant.reserved.load(Relaxed));
            shed.get_or_create(&labels).inc_by(tenant.shed.load(Relaxed));
            refused.get_or_create(&labels).inc_by(tenant.refused.load(Relaxed));
        }
        self.overload().register(registry);
        let (budget, used): (Gauge, Gauge) = Default::default();
        budget.set(i64::try_from(self.budget.limit).unwrap_or(0));
        used.set(self.budget.used() as i64);
        registry.register_with_unit(
            "ringhold_router_namespace_busy",
            "Time that the router has worked for a namespace; the empty one stands for administration",
            Unit::Seconds,
            busy,
        );
        registry.register_with_unit(
            "ringhold_router_namespace_memory",
            "Memory that a namespace's clients use",
            Unit::Bytes,
            memory,
        );
        registry.register(
            "ringhold_router_namespace_turns",
            "Requests, pipelines and event batches that have asked for a turn",
            turns,
        );
        registry.register_with_unit(
            "ringhold_router_namespace_reserved",
            "Memory reserved so far, including what has been released",
            Unit::Bytes,
            reserved,
        );
        registry.register(
            "ringhold_router_namespace_shed_requests",
            "Requests refused because their namespace overloads the router",
            shed,
        );
        registry.register(
            "ringhold_router_namespace_memory_refusals",
            "Times when a namespace was refused memory",
            refused,
        );
        registry.register_with_unit(
            "ringhold_router_memory_budget",
            "Memory that all clients may use; 0: no limit",
            Unit::Bytes,
            budget,
        );
        registry.register_with_unit("ringhold_router_memory_used", "Memory in use for all clients", Unit::Bytes, used);
    }
}
