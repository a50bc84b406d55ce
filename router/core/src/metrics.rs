//! The router's Prometheus metrics, mainly request counts and durations by route and status.
//!
//! Label cardinality is bounded: routes and commands come from fixed lists, and statuses are grouped by class.

use std::{
    fmt,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use prometheus_client::{
    encoding::text::{encode_eof, encode_registry},
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::{Registry, Unit},
};
use ringhold_rpc::tls::{certificate_ends, certificate_lifetimes};

use crate::{cache::Counters, histogram::Histogram, usage::Usage, view::ViewCell};

/// The content type of the metrics response.
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

const INSUFFICIENT_STORAGE: u16 = 507;
const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

type Labels = [(&'static str, &'static str); 2];
type Timed = [(&'static str, &'static str); 1];
type Version = Timed;

/// The values of the `result` label of Redis commands.
const RESULTS: [&str; 2] = ["ok", "error"];

/// The metrics of one router, which all its workers update.
pub struct Metrics {
    /// The route labels. One that ends in `/` matches by prefix, and unmatched paths are counted as `other`.
    routes: Vec<&'static str>,
    /// The request counters by route and status class. They are resolved in advance, so that counting a request takes
    /// no lock.
    counters: Vec<[Counter; CLASSES.len()]>,
    durations: Vec<Histogram>,
    /// The Redis command counters by command number and result. The last entry counts unknown commands. Empty if the
    /// Redis port is off.
    commands: Vec<[Counter; RESULTS.len()]>,
    command_durations: Histogram,
    /// The counters that the dispatchers update.
    pub dispatch: Counters,
    registry: Registry,
    view_index: Gauge,
    dropped_lines: Counter,
    ready: Gauge,
    build: Family<Version, Gauge>,
    certificates: Certificates,
    usage: Option<Arc<Usage>>,
    view: Option<ViewCell>,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Metrics {
    /// Creates the metrics for these HTTP routes and Redis command names. A route that ends in `/` matches by prefix.
    pub fn new(routes: Vec<&'static str>, commands: &[&'static str]) -> Self {
        let requests = Family::<Labels, Counter>::default();
        let times = Family::<Timed, Histogram>::default();
        let labels = || routes.iter().copied().chain(["other"]);
        let counters = labels()
            .map(|route| CLASSES.map(|class| requests.get_or_create(&[("route", route), ("status", class)]).clone()));
        let counters = counters.collect();
        let durations = labels().map(|route| times.get_or_create(&[("route", route)]).clone()).collect();
        let (view_index, dropped_lines, ready) = (Gauge::default(), Counter::default(), Gauge::default());
        let mut registry = Registry::default();
        registry.register(
            "ringhold_router_requests",
            "REST responses; 507 and a miss of the raw route count as 4xx",
            requests,
        );
        registry.register_with_unit(
            "ringhold_router_request_duration",
            "Time from a request's headers to its response, without waits for a load lease",
            Unit::Seconds,
            times,
        );
        let (commands, command_durations) = register_commands(&mut registry, commands);
        registry.register(
            "ringhold_router_view_index",
            "Raft log index of the router's cluster state, which falls behind while it reaches no node",
            view_index.clone(),
        );
        registry.register(
            "ringhold_router_access_lines_dropped",
            "Access log lines dropped because standard output did not keep up",
            dropped_lines.clone(),
        );
        registry.register("ringhold_router_ready", "1 when /readyz returns 200", ready.clone());
        let build = Family::<Version, Gauge>::default();
        build.get_or_create(&[("version", env!("CARGO_PKG_VERSION"))]).set(1);
        registry.register("ringhold_router_build_info", "Always 1, with the version as a label", build.clone());
        let certificates = Certificates::register(&mut registry);
        let dispatch = Counters::default();
        dispatch.register(&mut registry);
        Self {
            routes,
            counters,
            durations,
            commands,
            command_durations,
            dispatch,
            registry,
            view_index,
            dropped_lines,
            ready,
            build,
            certificates,
            usage: None,
            view: None,
        }
    }

    /// Also reports what each namespace uses.
    pub(crate) fn with_usage(self, usage: Arc<Usage>) -> Self {
        Self { usage: Some(usage), ..self }
    }

    /// Also reports the router's links to the nodes.
    pub(crate) fn with_links(self, view: ViewCell) -> Self {
        Self { view: Some(view), ..self }
    }

    /// Reports `release` in `ringhold_router_build_info`, instead of the version of this crate.
    #[must_use]
    pub fn with_release(self, release: &'static str) -> Self {
        self.build.clear();
        self.build.get_or_create(&[("version", release)]).set(1);
        self
    }

    /// Counts one HTTP response, and records its duration if that was measured.
    #[inline]
    pub fn record(&self, path: &str, status: u16, duration: Option<Duration>) {
        let route = self.position(path);
        // Count 507 as 4xx: a tenant that has reached its quota is not a server failure, and must not trigger alerts.
        let class = if status == INSUFFICIENT_STORAGE { 4 } else { status / 100 };
        let class = usize::from(class).clamp(1, CLASSES.len()) - 1;
        self.counters[route][class].inc();
        if let Some(duration) = duration {
            self.durations[route].observe(crate::usage::without_wait(duration));
        }
    }

    /// Counts one Redis command. `number` is its index in the list of commands, or `None` if it is unknown.
    #[inline]
    pub fn record_command(&self, number: Option<usize>, is_ok: bool) {
        let counters = number.and_then(|number| self.commands.get(number)).or(self.commands.last());
        if let Some(counters) = counters {
            counters[usize::from(!is_ok)].inc();
        }
    }

    /// Records the duration of one batch of Redis commands.
    #[inline]
    pub fn record_command_duration(&self, duration: Duration) {
        self.command_durations.observe(crate::usage::without_wait(duration));
    }

    /// Returns the route label that matches a path, if any.
    pub fn route_of(&self, path: &str) -> Option<&'static str> {
        self.routes.get(self.position(path)).copied()
    }

    /// Returns the index of a path's route, or the number of routes for `other`.
    fn position(&self, path: &str) -> usize {
        let is_of = |route: &&str| if route.ends_with('/') { path.starts_with(route) } else { path == *route };
        self.routes.iter().position(is_of).unwrap_or(self.routes.len())
    }

    /// Renders the metrics in the OpenMetrics text format.
    pub fn render(&self, view_index: u64, dropped_lines: u64, is_ready: bool) -> Result<String, fmt::Error> {
        self.view_index.set(view_index as i64);
        // The access log counts its dropped lines itself, so the total is copied here. `fetch_max` keeps the counter
        // monotonic under concurrent scrapes.
        self.dropped_lines.inner().fetch_max(dropped_lines, Relaxed);
        self.ready.set(is_ready.into());
        self.certificates.update();
        let mut text = String::new();
        let mut per_scrape = Registry::default();
        self.usage.iter().for_each(|usage| usage.register(&mut per_scrape));
        self.view.iter().for_each(|view| ringhold_rpc::metrics::register(&mut per_scrape, view.probes()));
        encode_registry(&mut text, &self.registry)?;
        encode_registry(&mut text, &per_scrape)?;
        encode_eof(&mut text)?;
        Ok(text)
    }
}

fn register_commands(registry: &mut Registry, names: &[&'static str]) -> (Vec<[Counter; RESULTS.len()]>, Histogram) {
    let durations = Histogram::default();
    if names.is_empty() {
        return (Vec::new(), durations);
    }
    let family = Family::<Labels, Counter>::default();
    let counters =
        names.iter().copied().chain(["other"]).map(|command| {
            RESULTS.map(|result| family.get_or_create(&[("command", command), ("result", result)]).clone())
        });
    let counters = counters.collect();
    registry.register("ringhold_router_redis_commands", "Redis commands, by name and result", family);
    registry.register_with_unit(
        "ringhold_router_redis_duration",
        "Time from a batch of Redis commands to their replies, without waits for a load lease",
        Unit::Seconds,
        durations.clone(),
    );
    (counters, durations)
}

/// The gauges about the certificates that the router presents.
#[derive(Debug, Default)]
struct Certificates {
    ends: Family<Timed, Gauge>,
    lifetimes: Family<Timed, Gauge>,
}

impl Certificates {
    fn register(registry: &mut Registry) -> Self {
        let gauges = Self::default();
        let help = "Expiry of each certificate in use, as Unix time";
        registry.register_with_unit("ringhold_certificate_expiry_timestamp", help, Unit::Seconds, gauges.ends.clone());
        let help = "Validity period of each certificate in use";
        registry.register_with_unit("ringhold_certificate_lifetime", help, Unit::Seconds, gauges.lifetimes.clone());
        gauges
    }

    fn update(&self) {
        for (gauges, values) in [(&self.ends, certificate_ends()), (&self.lifetimes, certificate_lifetimes())] {
            for (name, seconds) in values {
                gauges.get_or_create(&[("certificate", name)]).set(seconds);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_under_their_route_and_class() {
        let metrics = Metrics::new(vec!["/api/cache/get/", "/api/cache/set"], &["get", "set"]);
        metrics.record_command(Some(1), true);
        metrics.record_command(None, false);
        metrics.record("/api/cache/get/a/b", 200, Some(Duration::from_millis(1)));
        metrics.record("/api/cache/set", 422, None);
        metrics.record("/nowhere/else", 404, None);
        metrics.dispatch.hedged_reads.inc();
        metrics.dispatch.replica_reads.inc_by(3);
        let text = metrics.render(7, 3, true).unwrap();
        for line in [
            "ringhold_router_requests_total{route=\"/api/cache/get/\",status=\"2xx\"} 1",
            "ringhold_router_requests_total{route=\"/api/cache/set\",status=\"4xx\"} 1",
            "ringhold_router_requests_total{route=\"other\",status=\"4xx\"} 1",
            "ringhold_router_request_duration_seconds_count{route=\"/api/cache/get/\"} 1",
            "ringhold_router_redis_commands_total{command=\"set\",result=\"ok\"} 1",
            "ringhold_router_redis_commands_total{command=\"other\",result=\"error\"} 1",
            "ringhold_router_view_index 7",
            "ringhold_router_ready 1",
            "ringhold_router_access_lines_dropped_total 3",
            "ringhold_router_hedged_reads_total 1",
            "ringhold_router_copy_reads_total 3",
            "ringhold_router_retries_total 0",
            "ringhold_router_retry_budget_exhausted_total 0",
        ] {
            assert!(text.contains(line), "{line} is missing from\n{text}");
        }
    }
}
