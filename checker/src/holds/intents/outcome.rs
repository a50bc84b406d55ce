//! Judges a state in which no request, effect or intent is outstanding.

use std::array;

use super::state::State;
use crate::holds::{
    history::{Response, Violation, is_from_the_start},
    state::{ABSENT, Model, Values, digit},
};

impl State {
    pub(super) fn check(&self, model: &Model) -> Result<(), Violation> {
        let last: Values = array::from_fn(|key| self.ranges[key].replicated.value);
        let invalidated = || model.scenario.invalidation.iter().filter(|key| self.ranges[**key].is_invalidated);
        let (holds, violation) = if self.ranges.iter().any(|range| range.resets > 0) {
            (self.has_common_outcome(model, last), Violation::NoCommonOutcome)
        } else if invalidated().next().is_some() {
            let is_done = invalidated().count() == model.scenario.invalidation.len();
            (!is_done || !invalidated().any(|key| is_from_the_start(last[*key])), Violation::OutlivedInvalidation)
        } else {
            (self.history.is_serializable(model.scenario, last), Violation::NotSerializable)
        };
        if holds { Ok(()) } else { Err(violation) }
    }

    /// Returns whether the only transaction has appended its digit once to all of its keys that are left, or to none of them
    /// without being reported as done.
    fn has_common_outcome(&self, model: &Model, last: Values) -> bool {
        let left = last
            .into_iter()
            .enumerate()
            .filter(|(key, value)| model.scenario.transactions[0].uses(*key) && *value != ABSENT);
        let counts =
            left.map(|(_, value)| [value % 10, value / 10 % 10].into_iter().filter(|own| *own == digit(0)).count());
        let all_have = |count: usize| counts.clone().all(|own| own == count);
        all_have(1) || (all_have(0) && !self.history.has_ended(0, Response::Done))
    }
}
