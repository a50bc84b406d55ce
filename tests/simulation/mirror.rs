//! Clients that keep a local cache up to date from the change feed, and check the feed's events.
//!
//! Between a `Ready` notice and the next reset, a key's events must arrive in order, no acknowledged write may be
//! skipped, and a read after an event must not return an older version. Once the cluster has converged, no cached entry
//! may be stale.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::{Version, events::EventKind};
use ringhold_router::simulated::{Answer, Client as Router, Notice, Position};
use ringhold_rpc::Deadline;
use tokio::time::{sleep, timeout};

use crate::{
    client::{Workload, name},
    determinism::now_ms,
    history::{Call, Event},
};

/// The time within which a healed cluster's change feed must have delivered all events or been reset.
const SETTLED_AFTER: Duration = Duration::from_secs(5);

/// A client with a local cache, which listens to one router's change feed.
#[derive(Clone, Default)]
pub(crate) struct Mirror(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The version of each cached key, or `None` for a key that is known to be missing.
    cache: BTreeMap<String, Option<Version>>,
    /// The key whose read is in flight. An event for the key clears this, so that the outdated result is not cached.
    reading: Option<String>,
    periods: Vec<Period>,
    is_ready: bool,
    violations: Vec<String>,
}

/// The events that arrived between `Ready` and the next reset.
#[derive(Default)]
struct Period {
    began_ms: u64,
    versions: BTreeMap<String, BTreeSet<Version>>,
    cleared_ms: Option<u64>,
}

impl Mirror {
    /// Listens to the change feed and refills the cache, forever. With `reconnects`, it disconnects at random and
    /// resumes from its serialised position.
    pub(crate) async fn run(self, router: Arc<Router>, work: Workload, reconnects: bool, seed: u64) {
        let mut random = StdRng::seed_from_u64(seed);
        let listening = async {
            let mut position: Option<String> = None;
            loop {
                let mut listener = router.changes("default", position.as_deref().map(Position::from_text));
                let stay =
                    if reconnects { Duration::from_millis(random.random_range(100..3_000)) } else { Duration::MAX };
                let _ = timeout(stay, async {
                    loop {
                        let notice = listener.next().await;
                        self.0.lock().receive(notice, &work);
                    }
                })
                .await;
                position = listener.position().map(Position::to_text);
                drop(listener);
                sleep(Duration::from_millis(random.random_range(0..800))).await;
            }
        };
        tokio::join!(listening, self.fill_cache(&router, &work));
    }

    async fn fill_cache(&self, router: &Router, work: &Workload) {
        for key in (0..work.keys).cycle().map(name) {
            sleep(Duration::from_millis(10)).await;
            let heard = {
                let mut state = self.0.lock();
                if !state.is_ready || state.cache.contains_key(&key) || work.is_idle.load(Relaxed) {
                    continue;
                }
                state.reading = Some(key.clone());
                state.periods.last().and_then(|period| period.versions.get(&key)?.last().copied())
            };
            let version = read(router, work, &key, false).await;
            let mut state = self.0.lock();
            if let Some(Some(version)) = version.filter(|version| version.is_some() && *version < heard) {
                state.violations.push(format!("{key} was read at {version} after the event of {heard:?}"));
            }
            if let (Some(key), Some(version)) = (state.reading.take(), version) {
                state.cache.insert(key, version);
            }
        }
    }

    /// Waits for the change feed to catch up, and then compares the cache with the cluster. The clients must have
    /// stopped writing.
    pub(crate) async fn check_at_rest(&self, router: &Router, work: &Workload) -> Vec<String> {
        sleep(SETTLED_AFTER).await;
        let (cache, is_ready) = {
            let state = self.0.lock();
            (state.cache.clone(), state.is_ready)
        };
        let mut found: Vec<String> =
            (!is_ready).then(|| "at rest: the change feed is not ready".to_owned()).into_iter().collect();
        for (key, copy) in cache {
            let actual = read(router, work, &key, true).await;
            if actual != Some(copy) {
                found.push(format!("at rest: the copy of {key} has version {copy:?}, but the cluster has {actual:?}"));
            }
        }
        found
    }

    /// Checks the received events against the acknowledged writes, and returns the violations.
    pub(crate) fn judge(&self, history: &[Event], allows_resets: bool) -> Vec<String> {
        let state = self.0.lock();
        let mut found = state.violations.clone();
        if !allows_resets && state.periods.len() > 1 {
            found.push(format!("planned changes have reset the change feed before {} ms", state.periods[1].began_ms));
        }
        for write in history.iter().filter(|event| matches!(event.call, Call::Set { .. })) {
            let (Some(key), Answer::Stored(version)) = (write.key.map(name), &write.response) else { continue };
            let Some(period) = state.periods.iter().rfind(|period| period.began_ms < write.began_ms) else { continue };
            let Some(heard) = period.versions.get(&key) else { continue };
            // Report a write whose event is missing although a later version's event arrived. Excuse it if a clear
            // followed the write, because the clear's event may replace the write's.
            if !heard.contains(version) && heard.last() > Some(version) && period.cleared_ms < Some(write.began_ms) {
                found.push(format!("the change feed has skipped version {version} of {key} without a reset"));
            }
        }
        found
    }
}

impl State {
    fn receive(&mut self, notice: Notice, work: &Workload) {
        let batch = match notice {
            Notice::Ready if std::mem::replace(&mut self.is_ready, true) => return,
            Notice::Ready => return self.periods.push(Period { began_ms: now_ms(), ..Period::default() }),
            Notice::Reset(cause) => {
                work.trace.log(now_ms(), "resets", &cause);
                (self.cache, self.reading, self.is_ready) = Default::default();
                return;
            }
            Notice::Events(batch) => batch,
        };
        for change in batch.events.iter().map(|event| &event.change) {
            work.trace.record(now_ms(), "hears", &(change.kind, &change.key, change.version));
            let Some(period) = self.periods.last_mut().filter(|_| self.is_ready) else { continue };
            if change.kind == EventKind::Clear {
                (self.cache, self.reading, period.cleared_ms) = (BTreeMap::new(), None, Some(now_ms()));
                continue;
            }
            self.cache.remove(&*change.key);
            self.reading.take_if(|key| **key == *change.key);
            let heard = period.versions.entry(change.key.to_string()).or_default();
            if heard.insert(change.version) && heard.last() != Some(&change.version) {
                self.violations.push(format!(
                    "version {} of {} was reported after {:?}",
                    change.version,
                    change.key,
                    heard.last()
                ));
            }
        }
    }
}

/// Returns a key's version, `Some(None)` if the key is missing, or `None` if the read fails.
async fn read(router: &Router, work: &Workload, key: &str, is_strict: bool) -> Option<Option<Version>> {
    match router.get(work.items, key, is_strict, Deadline::after(Duration::from_secs(2))).await {
        Answer::Hit(_, version) => Some(Some(version)),
        Answer::Miss => Some(None),
        _ => None,
    }
}
