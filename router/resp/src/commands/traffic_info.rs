//! The lines of `INFO` that describe the traffic of all routers: commands, errors, network bytes and CPU time.
//!
//! An administrator sees the traffic of all callers, and any other caller only that of its own credential.

use std::collections::BTreeMap;

use ringhold_model::wire::DiagnosisRequest;
use ringhold_router_core::{
    cache::{Findings, Permission, Reach, Scope},
    usage::CommandTotals,
};
use ringhold_rpc::Deadline;

use crate::context::Context;

/// The sections that have lines about the traffic.
pub(super) const TRAFFIC_SECTIONS: [&str; 4] = ["stats", "cpu", "commandstats", "errorstats"];

pub(super) struct TrafficInfo {
    totals: CommandTotals,
    /// The milliseconds that all routers and nodes have spent in the kernel and in user mode, if the caller may know.
    cpu_ms: Option<(u64, u64)>,
}

impl TrafficInfo {
    /// Queries the routers, and with `with_cpu` also the nodes.
    pub(super) async fn collect(cx: &Context<'_>, with_cpu: bool, deadline: Deadline) -> Self {
        let caller = &cx.session.caller;
        let with_cpu = with_cpu && caller.check(Permission::Granted(Scope::Read, Reach::Cluster), None).is_ok();
        let nodes = async {
            if with_cpu { cx.cache.findings(DiagnosisRequest::default(), deadline).await } else { Findings::default() }
        };
        let ((totals, routers), nodes) = tokio::join!(cx.routers().totals(caller, deadline), nodes);
        let processes = routers.into_iter().chain(nodes.0.iter().map(|(_, node)| node.process));
        let processes: BTreeMap<_, _> = processes.map(|process| (process.id, process)).collect();
        let cpu_ms =
            processes.values().fold((0, 0), |(system, user), own| (system + own.system_ms, user + own.user_ms));
        Self { totals, cpu_ms: with_cpu.then_some(cpu_ms) }
    }

    /// Returns the names and values of a section's lines.
    pub(super) fn lines(&self, section: &str) -> Vec<(String, String)> {
        let CommandTotals { commands, errors, all } = &self.totals;
        let seconds = |name: &str, ms: u64| (name.to_owned(), format!("{:.6}", ms as f64 / 1_000.0));
        match section {
            "stats" => [
                ("total_net_input_bytes", all.received),
                ("total_net_output_bytes", all.sent),
                ("total_error_replies", errors.values().sum()),
            ]
            .map(|(name, count)| (name.to_owned(), count.to_string()))
            .into(),
            "cpu" => self
                .cpu_ms
                .iter()
                .flat_map(|&(system, user)| [seconds("used_cpu_sys", system), seconds("used_cpu_user", user)])
                .collect(),
            "commandstats" => {
                let known = commands.iter().filter(|(name, _)| *name != "other");
                let line = known.map(|(name, load)| {
                    let (calls, usec, failed) = (load.requests, load.duration_us, load.errors);
                    let per_call = usec as f64 / calls.max(1) as f64;
                    let value = format!(
                        "calls={calls},usec={usec},usec_per_call={per_call:.2},rejected_calls=0,failed_calls={failed}"
                    );
                    (format!("cmdstat_{name}"), value)
                });
                line.collect()
            }
            "errorstats" => {
                errors.iter().map(|(code, count)| (format!("errorstat_{code}"), format!("count={count}"))).collect()
            }
            _ => Vec::new(),
        }
    }
}
