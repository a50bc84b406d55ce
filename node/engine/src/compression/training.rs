//! Trains a new dictionary for a space, and judges it on values that it was not trained on.
//!
//! The primary of one range, which the namespace's id selects, trains for the whole cluster. Two nodes can both believe
//! that they have this role. Their dictionaries then both work, and the one with the greater label prevails.

use std::sync::Arc;

use ringhold_model::NamespaceId;

use super::sample::{Sample, VALUES_MIN, plain_value};
use crate::{
    seal::{Compressor, Dictionary, train},
    table::{Engine, Now, SpaceInfo, View},
};

/// The number of suitable values in the cluster from which a dictionary is trained. It is well below a thousand, because
/// the training node judges it by its own part of them.
const CLUSTER_VALUES_MIN: u64 = 750;
/// A new dictionary must save this many percent of the values' stored bytes.
const GAIN_PERCENT_MIN: u64 = 10;
/// While a namespace's values use this many dictionaries, it gets no new one.
const DICTIONARIES_MAX: usize = 4;
/// The most bytes of values in a sample, which bounds the time of a training.
const BYTES_MAX: usize = 5 << 18;
/// One value of this many is held out of the training.
const HELD_OUT_EVERY: usize = 5;
/// A dictionary is at most this many times smaller than the memory that its namespace may use.
const LIMIT_PER_BYTE: u64 = 64;
/// Under a lower limit, zstd's tables would take too much of the room that they gain.
const LIMIT_MIN: u64 = 1 << 20;

/// The figures of a dictionary that this node has trained and adopted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Trained {
    /// The dictionary's namespace.
    pub namespace: NamespaceId,
    /// Its position among the namespace's dictionaries since the last clear, from 1 on.
    pub number: u64,
    /// The original size of sampled values, divided by their compressed size.
    pub ratio: f64,
}

/// Trains one space's dictionaries.
pub(super) struct Trainer<'a> {
    pub(super) engine: &'a Engine,
    pub(super) info: &'a SpaceInfo,
}

impl Trainer<'_> {
    pub(super) fn has_dictionary(&self) -> bool {
        self.info.sealing.dictionary.as_ref().and_then(|current| current.label()).is_some()
    }

    pub(super) fn is_due(&self, view: &View, now: Now) -> bool {
        let is_trainer = view.is_led.get(self.info.namespace.0 as usize % view.is_led.len().max(1)) == Some(&true);
        let Some(current) = self.info.sealing.dictionary.as_ref().filter(|_| is_trainer) else { return false };
        current.schedule.is_sample_due(|| view.led_part_of(CLUSTER_VALUES_MIN).max(1), now.mono_ms)
    }

    /// Samples the space and, if it has enough values, trains a dictionary and adopts it for a clear gain.
    pub(super) fn step(&self, view: &View, now: Now) -> Option<Trained> {
        let current = self.info.sealing.dictionary.as_ref()?;
        current.schedule.note_sample(now.mono_ms);
        let sample = Sample::take(self.engine, self.info);
        let needed = CLUSTER_VALUES_MIN * view.hosted_ranges / view.is_led.len() as u64;
        let has_enough = sample.suitable.len() >= VALUES_MIN && sample.suitable_in_space() >= needed;
        // Only a small space is cheap enough to be sampled again soon.
        if !has_enough && !sample.is_partial {
            return None;
        }
        let labels =
            self.engine.shared.dictionaries.of(self.info.namespace).into_iter().map(|dictionary| dictionary.label);
        let numbers: Vec<_> =
            labels.filter(|label| label.generation == self.info.generation).map(|label| label.number).collect();
        let number = numbers.iter().max().map_or(1, |newest| newest.saturating_add(1));
        let may_train = has_enough && (numbers.len() < DICTIONARIES_MAX || current.label().is_none());
        let is_better =
            |trial: &Trial| trial.after.value_bytes * 100 <= trial.before.value_bytes * (100 - GAIN_PERCENT_MIN);
        let trial = may_train.then(|| self.try_dictionary(&sample, number)).flatten().filter(is_better);
        current.schedule.note_training(trial.is_some());
        let Trial { compressor, plain_bytes, after, .. } = trial?;
        let label = self.engine.add_dictionary(Dictionary::from_ref(&compressor.dictionary.to_ref())?).label;
        let ratio = plain_bytes as f64 / after.value_bytes.max(1) as f64;
        (current.label() == Some(label)).then_some(Trained { namespace: self.info.namespace, number, ratio })
    }

    /// Returns the memory that the space's records, which take `bytes` now, would take together with a new dictionary.
    pub(super) fn estimate(&self, bytes: u64) -> Option<u64> {
        let sample = Some(Sample::take(self.engine, self.info)).filter(|sample| sample.suitable.len() >= VALUES_MIN)?;
        let trial = self.try_dictionary(&sample, 0)?;
        let suitable = sample.suitable.iter().map(self.engine.shared.charge).sum::<u64>() as f64;
        let (other, shrinkage) =
            (sample.other_bytes as f64, trial.after.charge as f64 / trial.before.charge.max(1) as f64);
        let records = bytes as f64 * (suitable * shrinkage + other) / (suitable + other);
        Some(records as u64 + trial.compressor.memory() + trial.compressor.dictionary.memory())
    }

    /// Trains the dictionary with this number on a sample. Returns `None` if zstd fails, or if the space's limits are too
    /// low for a dictionary.
    fn try_dictionary(&self, sample: &Sample, number: u64) -> Option<Trial> {
        let limit = self.lowest_limit().unwrap_or(u64::MAX);
        let (mut training, mut held_out, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (at, block) in sample.suitable.iter().enumerate().filter(|_| limit >= LIMIT_MIN) {
            let Some(plain) = (bytes < BYTES_MAX).then(|| plain_value(self.engine, self.info, block)).flatten() else {
                continue;
            };
            bytes += plain.len();
            if at % HELD_OUT_EVERY == 0 { held_out.push((block, plain)) } else { training.push(plain) }
        }
        let trained = train(&training, usize::try_from(limit / LIMIT_PER_BYTE).unwrap_or(usize::MAX))?;
        let compressor =
            Compressor::new(Arc::new(Dictionary::new(self.info.namespace, self.info.generation, number, &trained)?))?;
        let current = self.info.sealing.dictionary.as_ref().and_then(|current| current.compressor.load_full());
        let size_with = |compressor: Option<&Compressor>| {
            held_out.iter().fold(Size::default(), |sum, (block, plain)| {
                let compressed = compressor.and_then(|compressor| block.compressed(plain, compressor));
                let block = compressed.as_ref().unwrap_or(block);
                Size {
                    value_bytes: sum.value_bytes + block.value().len() as u64,
                    charge: sum.charge + (self.engine.shared.charge)(block),
                }
            })
        };
        let (before, after) = (size_with(current.as_deref()), size_with(Some(&compressor)));
        let plain_bytes = held_out.iter().map(|(_, plain)| plain.len() as u64).sum();
        Some(Trial { compressor, plain_bytes, before, after })
    }

    /// Returns the lowest of the limits and the quota on the space's memory, in bytes.
    fn lowest_limit(&self) -> Option<u64> {
        let budgets = self.info.pool.budget.iter().chain([&self.engine.shared.total]);
        let quota = self.info.allowance.as_ref().map(|allowance| &allowance.led);
        budgets.chain(quota).map(|budget| budget.max_bytes()).filter(|max| *max > 0).min()
    }
}

/// A new dictionary, with its results on the values that were held out.
struct Trial {
    compressor: Compressor,
    /// The values' original size in bytes.
    plain_bytes: u64,
    /// The values' size with the space's current dictionary or, if it has none, as they are stored.
    before: Size,
    after: Size,
}

#[derive(Clone, Copy, Default)]
struct Size {
    value_bytes: u64,
    /// The charge of the whole records.
    charge: u64,
}
