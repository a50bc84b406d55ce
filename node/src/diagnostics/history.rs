//! Per-minute history of the last hour, for figures that are not plain counters: memory use, items and latencies. The
//! node takes a sample at the end of every minute, regardless of its load.

use std::{collections::VecDeque, iter};

use parking_lot::Mutex;
use ringhold_engine::Now;
use ringhold_model::{
    NamespaceId,
    config::Backend,
    stats::MINUTES_KEPT,
    wire::{AnalyticsRequest, HistogramParts, MinuteEnd},
};

use super::times::Times;
use crate::base::Base;

/// The samples of the last hour, oldest first.
#[derive(Debug, Default)]
pub(crate) struct History(Mutex<VecDeque<Sample>>);

/// A sample of the node's figures.
#[derive(Debug, Default)]
struct Sample {
    /// The minute at whose end this sample was taken, in minutes since the Unix epoch.
    minute: u64,
    ranges: u64,
    /// The live items in the ranges that this node leads, by namespace and backend.
    items: Vec<((NamespaceId, Backend), u64)>,
    /// The bytes in use, and their limit.
    held: (u64, u64),
    /// The cumulative latency histogram since the process started.
    times_us: HistogramParts,
}

impl History {
    /// Returns whether a minute has ended since the last sample.
    pub(crate) fn is_due(&self, now: Now) -> bool {
        self.0.lock().back().is_none_or(|last| last.minute + 1 != minute(now))
    }

    /// Takes the sample for the minute that has just ended.
    pub(crate) fn note(&self, base: &Base, times: &Times) {
        let ended = minute(base.clock.now()).saturating_sub(1);
        if let Some(sample) = Sample::at(base, times, None, ended) {
            self.keep(sample);
        }
    }

    /// Returns the figures for each minute of the last hour, including the current one. Returns `None` if the node has
    /// not joined a cluster yet.
    pub(crate) fn report(&self, base: &Base, times: &Times, asked: &AnalyticsRequest) -> Option<Vec<MinuteEnd>> {
        let now = Sample::at(base, times, Some(asked.namespace), minute(base.clock.now()))?;
        Some(self.until(&now, (asked.namespace, asked.backend)))
    }

    fn keep(&self, sample: Sample) {
        let mut samples = self.0.lock();
        // Drop expired samples, and also those that lie in the future because the clock was set back.
        samples.retain(|known| known.minute < sample.minute && known.minute + MINUTES_KEPT > sample.minute);
        samples.push_back(sample);
    }

    fn until(&self, now: &Sample, space: (NamespaceId, Backend)) -> Vec<MinuteEnd> {
        let samples = self.0.lock();
        let known =
            samples.iter().filter(|sample| sample.minute < now.minute && sample.minute + MINUTES_KEPT >= now.minute);
        let ends = known.clone().skip(1).chain(iter::once(now));
        let reported = known.zip(ends).map(|(before, end)| MinuteEnd {
            minute: end.minute,
            ranges: end.ranges,
            items: end.items.iter().find(|(known, _)| *known == space).map_or(0, |(_, items)| *items),
            fullest: end.held,
            times_us: end.times_us.since(&before.times_us),
        });
        reported.collect()
    }
}

impl Sample {
    fn at(base: &Base, times: &Times, namespace: Option<NamespaceId>, minute: u64) -> Option<Self> {
        let engine = base.engine()?;
        let counts = engine.counts(namespace, base.clock.now());
        let spaces = counts.spaces.iter().filter(|space| space.items > 0);
        Some(Self {
            minute,
            ranges: counts.primary_ranges.into(),
            items: spaces.map(|space| ((space.namespace, space.backend), space.items)).collect(),
            held: (counts.total_bytes, engine.limits().1),
            times_us: times.latency().unwrap_or_default(),
        })
    }
}

fn minute(now: Now) -> u64 {
    now.wall_ms / 60_000
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPACE: (NamespaceId, Backend) = (NamespaceId(1), Backend::Memory);

    fn sample(minute: u64) -> Sample {
        // The cumulative count in the first bucket and the number of items both equal `minute`, so each minute appears
        // to add one operation and one item.
        let times_us = HistogramParts(vec![(40, minute), (90, 7)]);
        Sample { minute, ranges: 4, items: vec![(SPACE, minute)], held: (minute * 100, 9_000), times_us }
    }

    fn reported(history: &History, now: u64) -> Vec<(u64, u64, u64)> {
        let ends = history.until(&sample(now), SPACE);
        ends.iter().map(|end| (end.minute, end.items, end.times_us.total())).collect()
    }

    #[test]
    fn an_hour_is_reported_with_the_latencies_of_each_minute() {
        let history = History::default();
        assert_eq!(reported(&history, 5), [], "nobody knows how the minute began");
        (100..300).for_each(|minute| history.keep(sample(minute)));
        let expected: Vec<_> = (241..=300).map(|minute| (minute, minute, 1)).collect();
        assert_eq!(reported(&history, 300), expected);
        assert!(history.0.lock().len() as u64 <= MINUTES_KEPT);
        let other = history.until(&sample(300), (NamespaceId(2), Backend::Memory));
        assert!(other.iter().all(|end| end.items == 0 && end.fullest.1 == 9_000), "{other:?}");
    }

    #[test]
    fn a_clock_that_is_set_shows_no_minute_twice() {
        let history = History::default();
        (10..20).for_each(|minute| history.keep(sample(minute)));
        history.keep(sample(15));
        assert_eq!(reported(&history, 16).last(), Some(&(16, 16, 1)));
        assert!(reported(&history, 16).is_sorted_by(|one, next| one.0 < next.0));
        history.keep(sample(400));
        assert_eq!(reported(&history, 401), [(401, 401, 1)], "what is older than an hour is forgotten");
        let at = |minute: u64| Now { mono_ms: 0, wall_ms: minute * 60_000 };
        assert!(!history.is_due(at(401)) && history.is_due(at(402)) && history.is_due(at(400)));
    }
}
