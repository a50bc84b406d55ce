//! A router's slow log, which holds its slow and its large requests.
//!
//! Administrators share one log of all callers, and each credential has another log of only its own requests. So a tenant
//! can reset or configure its own log without hiding anything from the administrators.

use std::{
    collections::{HashMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The most entries of the administrators' log.
pub const SLOW_ENTRIES_MAX: u64 = 1_024;
/// The default number of entries of a log, as in Redis. It is also the most entries of a credential's log.
const ENTRIES_DEFAULT: u64 = 128;
/// The most credentials that have their own log. Beyond that, the least recently used log is dropped.
const OWNERS_MAX: usize = 256;
/// The number of newest entries that are searched for another command of the same pipeline.
const PIPELINE_LOOKBACK: usize = 16;

/// One slow or large request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowEntry {
    /// The Unix time in microseconds at which the request finished. No two entries of a router have the same.
    pub at_us: u64,
    /// The caller, as the audit log names it.
    pub caller: String,
    /// The client's address.
    pub address: SocketAddr,
    /// The name that the client has given itself, or an empty string.
    pub client_name: String,
    /// The namespace, or an empty string if the request had none.
    pub namespace: String,
    /// The Redis command, or the method and route of the REST request.
    pub command: String,
    /// The first key that the request used.
    pub key: Option<String>,
    /// The SHA-1 of the script.
    pub script: Option<String>,
    /// The size of the request in bytes.
    pub received: u64,
    /// The size of the response in bytes.
    pub sent: u64,
    /// The time from the start of the request to its response, in microseconds.
    pub duration_us: u64,
}

/// The settings of one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowLogSettings {
    /// The duration in microseconds from which a request is logged. A negative number turns the log off.
    pub slower_than_us: i64,
    /// The size of a request or a response in bytes from which it is logged. 0 means that the size does not matter.
    pub larger_than: u64,
    /// The number of entries to keep.
    pub entries_max: u64,
}

/// A change of [`SlowLogSettings`]. Fields that are `None` stay unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowLogPatch {
    /// The new [`SlowLogSettings::slower_than_us`].
    pub slower_than_us: Option<i64>,
    /// The new [`SlowLogSettings::larger_than`].
    pub larger_than: Option<u64>,
    /// The new [`SlowLogSettings::entries_max`].
    pub entries_max: Option<u64>,
}

impl Default for SlowLogSettings {
    fn default() -> Self {
        Self { slower_than_us: 10_000, larger_than: 256 << 10, entries_max: ENTRIES_DEFAULT }
    }
}

impl SlowLogSettings {
    /// Returns the duration in microseconds and the size in bytes from which a request is logged.
    fn thresholds(self) -> (u64, u64) {
        match u64::try_from(self.slower_than_us) {
            Ok(duration_us) => (duration_us, if self.larger_than == 0 { u64::MAX } else { self.larger_than }),
            Err(_) => (u64::MAX, u64::MAX),
        }
    }
}

/// The logs of one router.
#[derive(Debug, Default)]
pub(super) struct SlowLogs {
    /// The settings with which a credential's log starts.
    initial: SlowLogSettings,
    all: Log,
    /// The credentials' logs, each with the value of `uses` at its last use.
    own: HashMap<String, (u64, Log)>,
    uses: u64,
    last_us: u64,
}

#[derive(Debug, Default)]
struct Log {
    settings: SlowLogSettings,
    /// The entries, newest first, each with the pipeline that it was part of.
    entries: VecDeque<(Pipeline, Arc<SlowEntry>)>,
    /// The number of entries of each caller. Under overload every request is slow, so an entry must be cheap to replace.
    counts: HashMap<String, usize>,
}

/// Identifies the commands that were executed together: the id of their connection, and their start.
pub(super) type Pipeline = (u64, Instant);

impl SlowLogs {
    pub(super) fn new(settings: SlowLogSettings) -> Self {
        Self { initial: settings, all: Log { settings, ..Log::default() }, ..Self::default() }
    }

    /// Returns the lowest duration and size at which either log wants a request of this credential.
    pub(super) fn thresholds(&self, owner: Option<&str>) -> (u64, u64) {
        let (all, own) = (self.all.settings.thresholds(), self.settings(owner).thresholds());
        (all.0.min(own.0), all.1.min(own.1))
    }

    /// Returns the settings of a credential's log, or with `None` those of the administrators' log.
    pub(super) fn settings(&self, owner: Option<&str>) -> SlowLogSettings {
        let own = |owner| self.own.get(owner).map_or(self.initial, |(_, log)| log.settings);
        owner.map_or(self.all.settings, own)
    }

    /// Returns the entries of a log, newest first.
    pub(super) fn entries(&self, owner: Option<&str>) -> Vec<SlowEntry> {
        let log = owner.map_or(Some(&self.all), |owner| self.own.get(owner).map(|(_, log)| log));
        log.iter().flat_map(|log| &log.entries).map(|(_, entry)| SlowEntry::clone(entry)).collect()
    }

    /// Empties a credential's log, or with `None` all logs.
    pub(super) fn reset(&mut self, owner: Option<&str>) {
        self.log(owner).truncate(0);
        self.own.values_mut().filter(|_| owner.is_none()).for_each(|(_, log)| log.truncate(0));
    }

    pub(super) fn configure(&mut self, owner: Option<&str>, patch: SlowLogPatch) {
        let entries_max = if owner.is_some() { ENTRIES_DEFAULT } else { SLOW_ENTRIES_MAX };
        let log = self.log(owner);
        log.settings = SlowLogSettings {
            slower_than_us: patch.slower_than_us.unwrap_or(log.settings.slower_than_us),
            larger_than: patch.larger_than.unwrap_or(log.settings.larger_than),
            entries_max: patch.entries_max.unwrap_or(log.settings.entries_max).min(entries_max),
        };
        log.truncate(log.settings.entries_max as usize);
    }

    /// Adds an entry to the administrators' log and, if its caller has a credential, to that credential's log.
    pub(super) fn add(&mut self, pipeline: Pipeline, mut entry: SlowEntry, has_credential: bool) {
        entry.at_us = entry.at_us.max(self.last_us + 1);
        self.last_us = entry.at_us;
        let entry = Arc::new(entry);
        self.all.offer(pipeline, &entry);
        if has_credential {
            self.log(Some(&entry.caller)).offer(pipeline, &entry);
        }
    }

    fn log(&mut self, owner: Option<&str>) -> &mut Log {
        let Some(owner) = owner else { return &mut self.all };
        if self.own.len() >= OWNERS_MAX && !self.own.contains_key(owner) {
            let oldest = self.own.values().map(|(used, _)| *used).min();
            self.own.retain(|_, (used, _)| Some(*used) != oldest);
        }
        self.uses += 1;
        let new = || (0, Log { settings: self.initial, ..Log::default() });
        let (used, log) = self.own.entry(owner.to_owned()).or_insert_with(new);
        *used = self.uses;
        log
    }
}

impl Log {
    fn offer(&mut self, pipeline: Pipeline, entry: &Arc<SlowEntry>) {
        let (slow_us, large) = self.settings.thresholds();
        // The commands of a pipeline wait for each other, so one entry of each kind says it all.
        let is_repeated = || {
            let mut newest = self.entries.iter().take(PIPELINE_LOOKBACK);
            newest.any(|(own, known)| {
                *own == pipeline && (&known.command, &known.script) == (&entry.command, &entry.script)
            })
        };
        if entry.received.max(entry.sent) < large && (entry.duration_us < slow_us || is_repeated()) {
            return;
        }
        self.entries.push_front((pipeline, entry.clone()));
        *self.counts.entry(entry.caller.clone()).or_default() += 1;
        if self.entries.len() as u64 > self.settings.entries_max {
            // This is the entry that `oldest_of_busiest_caller` would choose.
            let most = self.counts.values().max();
            let oldest = self.entries.iter().rposition(|(_, entry)| self.counts.get(&entry.caller) == most);
            oldest.into_iter().for_each(|at| self.remove(at));
        }
    }

    fn truncate(&mut self, len: usize) {
        (len..self.entries.len()).rev().for_each(|at| self.remove(at));
    }

    fn remove(&mut self, at: usize) {
        let Some((_, entry)) = self.entries.remove(at) else { return };
        match self.counts.get_mut(&entry.caller) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.counts.remove(&entry.caller)),
        }
    }
}

/// Returns the index of the entry to drop from a full log, whose entries are given newest first. It is the oldest entry of
/// the caller with the most entries, so that one caller cannot push out those of all others.
pub(crate) fn oldest_of_busiest_caller<'e>(entries: impl Iterator<Item = &'e SlowEntry>) -> usize {
    let mut callers = HashMap::<&str, (usize, usize)>::new();
    for (at, entry) in entries.enumerate() {
        let (count, oldest) = callers.entry(&entry.caller).or_default();
        (*count, *oldest) = (*count + 1, at);
    }
    callers.into_values().max().map_or(0, |(_, oldest)| oldest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(logs: &mut SlowLogs, pipeline: Pipeline, caller: &str, duration_us: u64, received: u64) {
        let (client_name, namespace, command, key, script) = Default::default();
        let (caller, address) = (caller.to_owned(), SocketAddr::from(([10, 0, 0, 1], 1)));
        let entry = SlowEntry {
            at_us: 0,
            caller,
            address,
            client_name,
            namespace,
            command,
            key,
            script,
            received,
            sent: 0,
            duration_us,
        };
        logs.add(pipeline, entry, true);
    }

    #[test]
    fn a_tenant_can_neither_hide_its_own_entries_nor_push_out_others() {
        let (mut logs, start) = (SlowLogs::default(), Instant::now());
        add(&mut logs, (0, start), "calm", 20_000, 0);
        logs.configure(Some("noisy"), SlowLogPatch { slower_than_us: Some(-1), ..SlowLogPatch::default() });
        (1..1_000).for_each(|connection| add(&mut logs, (connection, start), "noisy", 20_000, 0));
        logs.reset(Some("noisy"));
        let all = logs.entries(None);
        assert_eq!((all.len(), &all[127].caller[..]), (128, "calm"));
        assert_eq!([Some("calm"), Some("noisy")].map(|owner| logs.entries(owner).len()), [1, 0]);
        assert_eq!(logs.thresholds(Some("noisy")), (10_000, 256 << 10));
    }

    #[test]
    fn a_slow_pipeline_is_one_entry_and_each_large_request_is_another() {
        let (mut logs, pipeline) = (SlowLogs::default(), (1, Instant::now()));
        (0..500).for_each(|_| add(&mut logs, pipeline, "job", 20_000, 10));
        (0..2).for_each(|_| add(&mut logs, pipeline, "job", 1, 1 << 20));
        assert_eq!(logs.entries(None).iter().map(|entry| entry.duration_us).collect::<Vec<_>>(), [1, 1, 20_000]);
    }

    #[test]
    fn the_number_of_logs_is_bounded() {
        let (mut logs, start) = (SlowLogs::default(), Instant::now());
        (0..1_000).for_each(|owner| add(&mut logs, (owner, start), &owner.to_string(), 20_000, 0));
        assert_eq!((logs.own.len(), logs.entries(Some("999")).len()), (OWNERS_MAX, 1));
    }
}
