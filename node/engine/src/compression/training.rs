//! Decides when a space gets a new dictionary.
//!
//! The primary of one range, which the namespace's id selects, trains for the whole cluster. Two nodes can both believe
//! that they have this role. Their dictionaries then both work, and the one with the greater label prevails.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::NamespaceId;

use super::sample::{Trial, VALUES_MIN};
use crate::{
    seal::Dictionary,
    table::{Engine, Now, SpaceInfo, View},
};

/// The number of suitable values in the cluster from which a dictionary is trained. It is well below a thousand, because
/// the training node judges it by its own part of them.
const CLUSTER_VALUES_MIN: u64 = 750;
/// A space that has too few values is sampled again at this interval while it is being written to.
const RESAMPLE_MS: u64 = 50;
/// Without writes, the interval is this long. A fill can still bring values.
const RESAMPLE_IDLE_MS: u64 = 5_000;
/// The pause after a training. It doubles with each one that gives no better dictionary.
const PAUSE_MS: u64 = 2_000;
const DOUBLINGS_MAX: u32 = 7;
/// A new dictionary must save this many percent of the values' stored bytes.
const GAIN_PERCENT_MIN: u64 = 10;
/// While a namespace's values use this many dictionaries, it gets no new one.
const DICTIONARIES_MAX: usize = 4;

/// The figures of a dictionary that this node has trained and adopted.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Trained {
    /// The dictionary's namespace.
    pub namespace: NamespaceId,
    /// Its position among the namespace's dictionaries since the last clear, from 1 on.
    pub number: u64,
    /// The original size of sampled values, divided by their compressed size.
    pub ratio: f64,
}

impl Engine {
    pub(super) fn is_training_due(&self, view: &View, info: &SpaceInfo, now: Now) -> bool {
        let is_trainer = view.is_led.get(info.namespace.0 as usize % view.is_led.len().max(1)) == Some(&true);
        let Some(current) = info.sealing.dictionary.as_ref().filter(|_| is_trainer) else { return false };
        let schedule = *current.schedule.lock();
        let Some((writes_before, at_ms)) = schedule.sampled else { return true };
        let (writes, elapsed_ms) = (current.writes.load(Relaxed) - writes_before, now.mono_ms.saturating_sub(at_ms));
        match schedule.fruitless {
            None => elapsed_ms >= if writes > 0 { RESAMPLE_MS } else { RESAMPLE_IDLE_MS },
            Some(count) => {
                elapsed_ms >= PAUSE_MS << count.min(DOUBLINGS_MAX)
                    && writes >= view.led_part_of(CLUSTER_VALUES_MIN).max(1)
            }
        }
    }

    /// Samples a space and, if it has enough values, trains a dictionary and adopts it for a clear gain.
    pub(super) fn train_dictionary(&self, view: &View, info: &SpaceInfo, now: Now) -> Option<Trained> {
        let current = info.sealing.dictionary.as_ref()?;
        current.schedule.lock().sampled = Some((current.writes.load(Relaxed), now.mono_ms));
        let sample = self.sample_values(info);
        let needed = CLUSTER_VALUES_MIN * view.held_ranges / view.is_led.len() as u64;
        let has_enough = sample.suitable.len() >= VALUES_MIN && sample.suitable_in_space() >= needed;
        // Only a small space is cheap enough to be sampled again soon.
        if !has_enough && !sample.is_partial {
            return None;
        }
        let labels = self.shared.dictionaries.of(info.namespace).into_iter().map(|dictionary| dictionary.label);
        let numbers: Vec<_> =
            labels.filter(|label| label.generation == info.generation).map(|label| label.number).collect();
        let number = numbers.iter().max().map_or(1, |newest| newest.saturating_add(1));
        let may_train = has_enough && (numbers.len() < DICTIONARIES_MAX || current.label().is_none());
        let is_better =
            |trial: &Trial| trial.after.value_bytes * 100 <= trial.before.value_bytes * (100 - GAIN_PERCENT_MIN);
        let trial = may_train.then(|| self.try_dictionary(info, &sample, number)).flatten().filter(is_better);
        {
            let fruitless = &mut current.schedule.lock().fruitless;
            *fruitless = Some(if trial.is_some() { 0 } else { fruitless.map_or(0, |count| count.saturating_add(1)) });
        }
        let Trial { compressor, plain_bytes, after, .. } = trial?;
        let label = self.add_dictionary(Dictionary::from_ref(&compressor.dictionary.to_ref())?).label;
        let ratio = plain_bytes as f64 / after.value_bytes.max(1) as f64;
        (current.label() == Some(label)).then_some(Trained { namespace: info.namespace, number, ratio })
    }
}
