//! One router's reports of its traffic, which `crate::routers` merges over all routers.

use std::{collections::BTreeMap, sync::Arc};

use ringhold_rpc::fair::now_ns;
use serde::{Deserialize, Serialize};

use super::{
    Usage,
    accounts::Account,
    slow_log::{SlowEntry, SlowLogSettings},
    traffic::Load,
};
use crate::identity::Payer;

/// The most rows of rates that one router reports. It keeps those with the most CPU time.
const RATE_ROWS_MAX: usize = 5_000;

/// The recent load of one command of one caller in one namespace.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RateRow {
    /// The caller as the audit log names it, or an empty string for requests that were refused before admission.
    pub caller: String,
    /// The namespace, or an empty string for work outside any existing namespace.
    pub namespace: String,
    /// The Redis command, or the method and route of the REST request.
    pub command: String,
    /// The rates per second.
    pub load: Load<f64>,
}

/// The counters of Redis commands since a router started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CommandTotals {
    /// The counters of each Redis command.
    pub commands: BTreeMap<String, Load<u64>>,
    /// The number of errors with each code.
    pub errors: BTreeMap<String, u64>,
    /// The sum of all Redis commands and REST requests.
    pub all: Load<u64>,
}

impl CommandTotals {
    /// Adds the counters of another router.
    pub(crate) fn add(&mut self, other: Self) {
        other.commands.into_iter().for_each(|(name, load)| self.commands.entry(name).or_default().add(load));
        other.errors.into_iter().for_each(|(code, count)| *self.errors.entry(code).or_default() += count);
        self.all.add(other.all);
    }
}

impl Usage {
    /// Returns the rates of the last few seconds.
    pub(crate) fn rates(&self) -> Vec<RateRow> {
        let (mut rows, now_ms) = (Vec::new(), now_ns() / 1_000_000);
        for account in self.accounts_where(|_| true) {
            let mut loads = BTreeMap::<String, Load<f64>>::new();
            for traffic in account.traffic.all() {
                traffic
                    .rates(now_ms)
                    .for_each(|(command, load)| loads.entry(command.to_string()).or_default().add(load));
            }
            rows.extend(loads.into_iter().map(|(command, load)| RateRow {
                caller: account.caller.as_ref().map(Payer::to_string).unwrap_or_default(),
                namespace: account.tenant.name.clone(),
                command,
                load,
            }));
        }
        rows.sort_by(|one, other| other.load.busy_ns.total_cmp(&one.load.busy_ns));
        rows.truncate(RATE_ROWS_MAX);
        rows
    }

    /// Returns the counters of one credential, or of all callers.
    pub(crate) fn command_totals(&self, owner: Option<&str>) -> CommandTotals {
        let is_owned =
            |account: &Account| matches!(&account.caller, Some(Payer::Holder(name)) if Some(&**name) == owner);
        let (mut totals, mut commands) = (CommandTotals::default(), BTreeMap::<_, Load<u64>>::new());
        let accounts = self.accounts_where(|account| owner.is_none() || is_owned(account));
        for traffic in accounts.iter().flat_map(|account| account.traffic.all()) {
            for (command, load) in traffic.totals() {
                totals.all.add(load);
                if command.method.is_empty() && load.requests > 0 {
                    commands.entry(command.name).or_default().add(load);
                }
            }
            for (code, count) in &traffic.error_codes {
                *totals.errors.entry(code.to_string()).or_default() += count;
            }
        }
        CommandTotals { commands: commands.into_iter().map(|(name, load)| (name.to_owned(), load)).collect(), ..totals }
    }

    /// Returns a namespace's numbers of requests and of errors, by the minute since the Unix epoch.
    pub(crate) fn minutes(&self, namespace: &str) -> BTreeMap<u64, (u64, u64)> {
        let mut minutes = BTreeMap::<u64, (u64, u64)>::new();
        let accounts = self.accounts_where(|account| account.tenant.name == namespace);
        for traffic in accounts.iter().flat_map(|account| account.traffic.all()) {
            for &(minute, requests, errors) in &traffic.minutes {
                let sum = minutes.entry(minute).or_default();
                *sum = (sum.0 + requests, sum.1 + errors);
            }
        }
        minutes
    }

    /// Returns the entries of a credential's slow log, or with `None` those of the administrators' log.
    pub(crate) fn slow_entries(&self, owner: Option<&str>) -> Vec<SlowEntry> {
        self.slow_logs.lock().entries(owner)
    }

    pub(crate) fn slow_log_settings(&self, owner: Option<&str>) -> SlowLogSettings {
        self.slow_logs.lock().settings(owner)
    }

    pub(crate) fn reset_slow_log(&self, owner: Option<&str>) {
        self.slow_logs.lock().reset(owner);
    }

    fn accounts_where(&self, is_wanted: impl Fn(&Account) -> bool) -> Vec<Arc<Account>> {
        self.accounts.lock().values().filter(|account| is_wanted(account)).cloned().collect()
    }
}
