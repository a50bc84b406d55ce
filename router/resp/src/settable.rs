//! The settings that `CONFIG SET` accepts but that have no effect, such as Redis' memory encodings and latency
//! monitoring.
//!
//! They are stored because programs that set them also read them back. Each credential has its own values, so that no
//! tenant changes what another one reads.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use ringhold_router_core::cache::Caller;

/// The maximum length of a value, in bytes.
const BYTES_MAX: usize = 64;
/// The maximum number of credentials whose values are stored. Beyond that, the least recently set values return to
/// their defaults.
const OWNERS_MAX: usize = 1_024;

/// The accepted settings, with their defaults in Redis 7.2.
const DEFAULTS: &[(&str, &str)] = &[
    ("active-expire-effort", "1"),
    ("hash-max-listpack-entries", "128"),
    ("hash-max-listpack-value", "64"),
    ("hash-max-ziplist-entries", "128"),
    ("hash-max-ziplist-value", "64"),
    ("latency-monitor-threshold", "0"),
    ("latency-tracking", "yes"),
    ("lazyfree-lazy-expire", "no"),
    ("lazyfree-lazy-user-del", "no"),
    ("lfu-decay-time", "1"),
    ("lfu-log-factor", "10"),
    ("list-compress-depth", "0"),
    ("list-max-listpack-size", "-2"),
    ("list-max-ziplist-size", "-2"),
    ("maxmemory-samples", "5"),
    ("rdb-key-save-delay", "0"),
    ("save", ""),
    ("set-max-intset-entries", "512"),
    ("set-max-listpack-entries", "128"),
    ("set-max-listpack-value", "64"),
    ("zset-max-listpack-entries", "128"),
    ("zset-max-listpack-value", "64"),
    ("zset-max-ziplist-entries", "128"),
    ("zset-max-ziplist-value", "64"),
];

type Values = BTreeMap<&'static str, String>;

/// The values by their [owner], the most recently set first. Shared by all workers of a router.
#[derive(Debug, Default)]
pub(super) struct Settable(Mutex<VecDeque<(Option<String>, Values)>>);

/// Returns the name of the caller's credential, or `None` without authentication, when all callers share their values.
fn owner(caller: &Caller) -> Option<String> {
    caller.grant().map(|_| caller.payer().to_string())
}

impl Settable {
    /// Returns all settings with the values that this caller sees.
    pub(super) fn all(&self, caller: &Caller) -> Vec<(&'static str, String)> {
        let owner = owner(caller);
        let set =
            self.0.lock().iter().find(|(known, _)| *known == owner).map(|(_, set)| set.clone()).unwrap_or_default();
        DEFAULTS
            .iter()
            .map(|(name, default)| (*name, set.get(name).map_or_else(|| (*default).to_owned(), Clone::clone)))
            .collect()
    }

    /// Stores a setting for this caller. Returns false if the name is unknown or the value is invalid.
    pub(super) fn set(&self, caller: &Caller, name: &str, value: &[u8]) -> bool {
        let Some((name, _)) = DEFAULTS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) else { return false };
        let is_plain =
            value.len() <= BYTES_MAX && value.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-');
        if let Some(value) = std::str::from_utf8(value).ok().filter(|_| is_plain) {
            let (owner, mut all) = (owner(caller), self.0.lock());
            let known = all.iter().position(|(known, _)| *known == owner).and_then(|at| all.remove(at));
            let mut values = known.map(|(_, values)| values).unwrap_or_default();
            values.insert(name, value.to_owned());
            all.truncate(OWNERS_MAX - 1);
            all.push_front((owner, values));
        }
        is_plain
    }
}
