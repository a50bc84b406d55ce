//! Samples the shards' usage counters into the timelines, and starts the hot-key windows.

use std::ops::Deref;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use crate::table::{
    key_stats::{timeline::Totals, times::Times},
    now::Now,
    shard::Shard,
    view::View,
};

/// The usage history of all spaces. The view is loaded under its lock, so that no sample uses an older view than the
/// sample before it.
#[derive(Debug, Default)]
pub(crate) struct UsageHistory(Mutex<Times>);

impl UsageHistory {
    /// Takes a sample if the current interval has ended. Otherwise it is nearly free.
    pub(crate) fn sample_if_due(&self, view: &ArcSwap<View>, shards: &[Mutex<Shard>], now: Now) {
        // If another thread holds the lock, it is already updating the timelines, so there is no need to wait.
        let Some(mut times) = self.0.try_lock() else { return };
        if times.lines.is_over(now) {
            take_sample(&mut times, view, shards, now);
        }
    }

    /// Takes a sample and returns the history, which stays locked until the result is dropped.
    pub(crate) fn up_to_date(
        &self,
        view: &ArcSwap<View>,
        shards: &[Mutex<Shard>],
        now: Now,
    ) -> impl Deref<Target = Times> {
        let mut times = self.0.lock();
        take_sample(&mut times, view, shards, now);
        times
    }
}

fn take_sample(times: &mut Times, view: &ArcSwap<View>, shards: &[Mutex<Shard>], now: Now) {
    let is_new_window = times.start_window(now);
    let view = view.load();
    let mut totals = vec![Totals::default(); view.spaces.len()];
    for shard in shards {
        let mut shard = shard.lock();
        for (totals, info) in totals.iter_mut().zip(&view.spaces) {
            let Some(Some(space)) = shard.spaces.get_mut(usize::from(info.number)) else { continue };
            totals.add(space.tally.totals());
            if is_new_window {
                space.key_stats.start_window();
            }
        }
    }
    let keys = view.spaces.iter().map(|info| info.key());
    times.lines.sample(now, keys.zip(totals));
}
