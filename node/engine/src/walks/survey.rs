//! Scans a space's records and breaks them down by type, key prefix and remaining TTL.

use std::{collections::HashMap, ops::ControlFlow};

use ringhold_model::{
    RangeId,
    config::DataType,
    stats::ttl_bucket,
    wire::{Amount, Fault, Survey, SurveyRequest, TTL_BUCKETS},
};

use super::selection::{Selected, Stop, WalkLimits};
use crate::table::{Commit, Engine, Now, PREFIXES_MAX, Shard, Shared, prefix_of};

/// The maximum number of distinct key prefixes in one survey. Once that many are found, all further prefixes are
/// counted together.
const ROWS_MAX: usize = PREFIXES_MAX * 4;

/// The result of a survey.
#[derive(Debug)]
pub struct Surveyed {
    /// The figures for the `done` ranges.
    pub survey: Survey,
    /// The ranges that were served in the requested epoch.
    pub done: Vec<RangeId>,
    /// The commit to wait for before responding, if any. If it reports a lost range, the whole result is invalid and
    /// must be computed again.
    pub commit: Option<Commit>,
}

/// The totals of the records that a survey has seen, before they are extrapolated to all records.
#[derive(Default)]
struct Totals {
    /// The text that the pattern gives all keys, up to its last `:`. Their prefixes reach to the next one.
    stem: String,
    seen: Amount,
    types: HashMap<DataType, Amount>,
    prefixes: HashMap<Box<str>, Amount>,
    /// The keys without a prefix.
    plain: Amount,
    other_prefixes: Amount,
    ttl: [Amount; TTL_BUCKETS],
}

impl Engine {
    /// Surveys records until `records_max` have been seen or the walk is stopped. The result is then extrapolated to
    /// the total, which the per-range counters provide.
    pub fn survey(&self, request: &SurveyRequest<'_>, now: Now, stop: Stop<'_>) -> Result<Surveyed, Fault> {
        let mut selected = self.select(&request.selection, WalkLimits::whole(stop))?;
        let (survey, done, commit) = self.repeat_until_stable(&mut selected, |selected| {
            let (mut totals, mut is_full) = (Totals { stem: stem_of(selected), ..Totals::default() }, false);
            self.walk(selected, 0, now, &mut |shard, _, found, _| {
                found.iter().for_each(|at| totals.note(&self.shared, shard, *at, now));
                is_full = totals.seen.items >= request.records_max;
                if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            let total = if is_full || selected.stopped_at.is_some() {
                self.extrapolated(selected, totals.seen)
            } else {
                totals.seen
            };
            totals.scaled_to(total)
        });
        Ok(Surveyed { survey, done, commit })
    }

    /// Returns the total of the selected records, of which a walk that ended early has found `seen`.
    fn extrapolated(&self, selected: &Selected<'_>, seen: Amount) -> Amount {
        let (led, examined) = (self.led(selected), selected.examined as u64);
        if !selected.has_pattern() {
            return led;
        }
        let [items, bytes] = [seen.items, seen.bytes].map(|part| scale(part, led.items, examined));
        // A sample is recognised by a total above the number seen, so it must have one even if nothing has matched.
        Amount { items: items.max(seen.items + u64::from(examined < led.items)), bytes }
    }

    /// Returns the space's totals in the requested ranges, from the per-range counters. They include expired records
    /// that have not been freed.
    fn led(&self, selected: &Selected<'_>) -> Amount {
        let mut held = Amount::default();
        for number in self.shards_of(selected) {
            let shard = self.shards[number].lock();
            for part in shard.parts.iter().filter(|part| selected.wants(part.range.id())) {
                let sum = part.sums.of(selected.info.number);
                held.add(Amount { items: sum.items, bytes: sum.bytes });
            }
        }
        held
    }
}

impl Totals {
    fn note(&mut self, shared: &Shared, shard: &Shard, at: u32, now: Now) {
        let slot = shard.slots.get(at);
        let block = slot.block();
        let amount = Amount { items: 1, bytes: (shared.charge)(block) };
        self.seen.add(amount);
        self.types.entry(block.data_type().data_type()).or_default().add(amount);
        self.ttl[ttl_bucket(slot.ttl_ms(now.mono_ms))].add(amount);
        let Some(prefix) = prefix_below(&self.stem, block.key()) else { return self.plain.add(amount) };
        let is_full = self.prefixes.len() >= ROWS_MAX;
        match self.prefixes.get_mut(prefix) {
            Some(known) => known.add(amount),
            None if is_full => self.other_prefixes.add(amount),
            None => {
                self.prefixes.insert(prefix.into(), amount);
            }
        }
    }

    /// Scales the figures from the records that were seen to `total`.
    fn scaled_to(self, total: Amount) -> Survey {
        // The total cannot be less than what was seen, although the counters may say so if records were removed since.
        let total = Amount { items: total.items.max(self.seen.items), bytes: total.bytes.max(self.seen.bytes) };
        let seen = self.seen;
        let scaled = |amount: Amount| Amount {
            items: scale(amount.items, total.items, seen.items),
            bytes: scale(amount.bytes, total.bytes, seen.bytes),
        };
        let mut types: Vec<_> = self.types.into_iter().map(|(name, amount)| (name, scaled(amount))).collect();
        types.sort_unstable_by_key(|(name, _)| *name);
        let named = self.prefixes.into_iter().map(|(name, amount)| (Some(String::from(name)), amount));
        let plain = (self.plain.items > 0).then_some((None, self.plain));
        let mut prefixes: Vec<_> = named.chain(plain).map(|(name, amount)| (name, scaled(amount))).collect();
        prefixes.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        Survey {
            total,
            looked_at: seen.items,
            types,
            prefixes,
            other_prefixes: scaled(self.other_prefixes),
            ttl: self.ttl.map(scaled),
        }
    }
}

fn stem_of(selected: &Selected<'_>) -> String {
    let literal = selected.keys.prefixes.last().map_or("", String::as_str);
    literal.rfind(':').map_or("", |at| &literal[..=at]).to_owned()
}

/// Returns the prefix of a key, counted from the end of `stem`. Below `shop:`, that of `shop:user:7` is `shop:user`.
fn prefix_below<'k>(stem: &str, key: &'k str) -> Option<&'k str> {
    match key.strip_prefix(stem).filter(|_| !stem.is_empty()) {
        Some(rest) => key.get(..prefix_of(rest).map_or(stem.len() - 1, |own| stem.len() + own.len())),
        None => prefix_of(key),
    }
}

/// Returns `part * total / seen`, saturating.
fn scale(part: u64, total: u64, seen: u64) -> u64 {
    let scaled = u128::from(part) * u128::from(total) / u128::from(seen.max(1));
    u64::try_from(scaled).unwrap_or(u64::MAX)
}
