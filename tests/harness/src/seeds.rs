//! The choice of seeds for the random tests on real processes.

use std::{env, time::Instant};

/// Returns `RINGHOLD_SEED`, or the seeds from `RINGHOLD_FIRST_SEED` on: `RINGHOLD_SEEDS` of them, or as many as are taken
/// within `RINGHOLD_MINUTES`. Without any of these variables, it returns the first `usual` seeds.
pub fn chosen(usual: u64) -> impl Iterator<Item = u64> {
    let (only, minutes) = (number("RINGHOLD_SEED"), number("RINGHOLD_MINUTES"));
    let first = only.or(number("RINGHOLD_FIRST_SEED")).unwrap_or(0);
    let count = only.and(Some(1)).or(number("RINGHOLD_SEEDS")).or(minutes.and(Some(u64::MAX))).unwrap_or(usual);
    let start = Instant::now();
    let has_time = move |_: &u64| minutes.is_none_or(|minutes| start.elapsed().as_secs() < 60 * minutes);
    (first..first.saturating_add(count)).take_while(has_time)
}

fn number(variable: &str) -> Option<u64> {
    env::var(variable).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{variable} must be a number")))
}
