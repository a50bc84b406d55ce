//! Merges the routers' responses, and leaves out what the caller may not see.

use std::{cmp::Reverse, collections::BTreeMap};

use ringhold_model::{
    NamespaceId,
    wire::{ProcessTimes, RouterIdentity},
};
use ringhold_rpc::Deadline;
use serde::de::DeserializeOwned;

use super::{
    query::{Query, RouterReport},
    relay::{Merged, Routers},
};
use crate::{
    identity::{ADMIN, Caller, Permission, Reach, Scope},
    usage::{
        ClientFilter, ClientReport, CommandTotals, Invalidation, RateRow, SlowEntry, SlowLogPatch, SlowLogSettings,
        keep_recent, oldest_of_busiest_caller,
    },
};

/// Returns whether a caller may see and control all other callers. Without authentication, everyone may.
pub fn is_administrator(caller: &Caller) -> bool {
    caller.check(ADMIN, None).is_ok()
}

/// Returns the credential to which a caller's queries are limited, or `None` for an administrator.
fn owner(caller: &Caller) -> Option<String> {
    (!is_administrator(caller)).then(|| caller.payer().to_string())
}

impl Routers<'_> {
    /// Lists the routers.
    pub async fn list(self, deadline: Deadline) -> Merged<Vec<(RouterIdentity, Option<RouterReport>)>> {
        self.query(&Query::Describe, deadline).await
    }

    /// Returns the recent load. Callers that are not administrators see their own rows, and those of others in the
    /// namespaces that they may read whole, with an empty name.
    pub async fn rates(self, caller: &Caller, deadline: Deadline) -> Merged<Vec<RateRow>> {
        let owner = owner(caller);
        let may_read =
            |namespace: &str| caller.check(Permission::Granted(Scope::Read, Reach::Namespace), Some(namespace)).is_ok();
        let visible = |row: RateRow| match &owner {
            None => Some(row),
            Some(owner) if *owner == row.caller => {
                (row.namespace.is_empty() || caller.sees(&row.namespace)).then_some(row)
            }
            Some(_) => may_read(&row.namespace).then(|| RateRow { caller: String::new(), ..row }),
        };
        let all = self.responses::<Vec<RateRow>>(&Query::Rates, deadline).await;
        all.map(|all| all.into_iter().flat_map(|(_, rows)| rows).filter_map(visible).collect())
    }

    /// Returns the counters of the caller's credential, or for an administrator those of all callers. Also returns the CPU
    /// time of each router's process.
    pub async fn totals(self, caller: &Caller, deadline: Deadline) -> (CommandTotals, Vec<ProcessTimes>) {
        let (mut totals, mut processes) = (CommandTotals::default(), Vec::new());
        for (_, (part, process)) in self.responses(&Query::Totals { owner: owner(caller) }, deadline).await.value {
            totals.add(part);
            processes.push(process);
        }
        (totals, processes)
    }

    /// Returns a namespace's numbers of requests and of errors, by the minute since the Unix epoch.
    pub async fn minutes(self, namespace: &str, deadline: Deadline) -> Merged<BTreeMap<u64, (u64, u64)>> {
        let query = Query::Minutes { namespace: namespace.to_owned() };
        self.responses::<BTreeMap<u64, (u64, u64)>>(&query, deadline).await.map(|all| {
            let mut minutes = BTreeMap::<u64, (u64, u64)>::new();
            for (minute, (requests, errors)) in all.into_iter().flat_map(|(_, minutes)| minutes) {
                let sum = minutes.entry(minute).or_default();
                *sum = (sum.0 + requests, sum.1 + errors);
            }
            minutes
        })
    }

    /// Returns the caller's slow log, newest first, with the name of each entry's router.
    pub async fn slow_log(self, caller: &Caller, deadline: Deadline) -> Merged<Vec<(String, SlowEntry)>> {
        let entries_max = self.slow_log_settings(caller).entries_max as usize;
        // Tokens of one subject share a log, but may have different permissions.
        let visible = |mut entry: SlowEntry| {
            entry
                .key
                .take_if(|key| caller.check_key(key).is_err() || entry.namespace.is_empty() && owner(caller).is_some());
            (entry.namespace.is_empty() || caller.sees(&entry.namespace)).then_some(entry)
        };
        self.responses::<Vec<SlowEntry>>(&Query::SlowLog { owner: owner(caller) }, deadline).await.map(|all| {
            let mut merged: Vec<(String, SlowEntry)> = Vec::new();
            for (router, entries) in all {
                merged.extend(entries.into_iter().filter_map(visible).map(|entry| (router.clone(), entry)));
                merged.sort_by_key(|(_, entry)| Reverse(entry.at_us));
                while merged.len() > entries_max {
                    merged.remove(oldest_of_busiest_caller(merged.iter().map(|(_, entry)| entry)));
                }
            }
            merged
        })
    }

    /// Returns a namespace's recent invalidations, newest first. Callers that are not administrators see only their own.
    pub async fn invalidations(
        self,
        caller: &Caller,
        namespace: NamespaceId,
        deadline: Deadline,
    ) -> Merged<Vec<Invalidation>> {
        // Tokens of one subject have one name, but one that is limited to patterns cannot have invalidated anything.
        if caller.is_bound_to_keys() {
            return Merged { value: Vec::new(), gaps: Vec::new() };
        }
        let is_admin = caller.check(Permission::Granted(Scope::Admin, Reach::Keys), None).is_ok();
        let name = caller.payer().to_string();
        self.responses::<Vec<Invalidation>>(&Query::Invalidations { namespace }, deadline).await.map(|all| {
            let all = all.into_iter().flat_map(|(_, entries)| entries);
            let mut merged: Vec<_> = all.filter(|entry| is_admin || entry.caller == name).collect();
            merged.sort_by_key(|entry| entry.at_ms);
            keep_recent(&mut merged);
            merged.reverse();
            merged
        })
    }

    /// Returns the settings of the caller's slow log on this router.
    pub fn slow_log_settings(self, caller: &Caller) -> SlowLogSettings {
        self.shared.usage.slow_log_settings(owner(caller).as_deref())
    }

    /// Empties the caller's slow log.
    pub async fn reset_slow_log(self, caller: &Caller, deadline: Deadline) -> Merged<()> {
        self.query::<()>(&Query::ResetSlowLog { owner: owner(caller) }, deadline).await.map(drop)
    }

    /// Changes the settings of the caller's slow log, on the routers that are running.
    pub async fn configure_slow_log(self, caller: &Caller, patch: SlowLogPatch, deadline: Deadline) -> Merged<()> {
        self.query::<()>(&Query::ConfigureSlowLog { owner: owner(caller), patch }, deadline).await.map(drop)
    }

    /// Returns the number of selected connections, and at most `count_max` of them with the names of their routers. Those
    /// with the most traffic come first. The front end must have checked that the caller is an administrator.
    pub async fn clients(
        self,
        filter: ClientFilter,
        count_max: u64,
        deadline: Deadline,
    ) -> Merged<(u64, Vec<(String, ClientReport)>)> {
        self.responses::<(u64, Vec<ClientReport>)>(&Query::Clients { filter, count_max }, deadline).await.map(|all| {
            let (mut total, mut merged) = (0, Vec::new());
            for (router, (count, clients)) in all {
                total += count;
                merged.extend(clients.into_iter().map(|client| (router.clone(), client)));
            }
            merged.sort_by_key(|(_, client)| Reverse(client.received + client.sent));
            merged.truncate(count_max as usize);
            (total, merged)
        })
    }

    /// Closes the selected connections and returns their number. The front end must have checked that the caller is an
    /// administrator.
    pub async fn disconnect(self, filter: ClientFilter, deadline: Deadline) -> Merged<u64> {
        let all = self.responses::<u64>(&Query::Disconnect { filter }, deadline).await;
        all.map(|all| all.into_iter().map(|(_, count)| count).sum())
    }

    /// Returns the responses that arrived, each with the name of its router.
    async fn responses<T: DeserializeOwned>(self, query: &Query, deadline: Deadline) -> Merged<Vec<(String, T)>> {
        let all = self.query(query, deadline).await;
        all.map(|all| all.into_iter().filter_map(|(router, response)| Some((router.name, response?))).collect())
    }
}
