//! Clients that use structure members, locks and scripts through the router's Redis front end, for the linearizability
//! check.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use parking_lot::Mutex;
use rand::{RngExt as _, rngs::StdRng};
use ringhold_harness::linear::{
    judge::{Input, OPERATIONS_MAX, Operation},
    kinds::{Outcome, Place},
};
use ringhold_router::simulated::Client as Router;

use crate::{client::Workload, determinism::now_ms};

/// A [`Place`] (a structure member, lock or counter) and the history of its operations.
type Asked = (Place, Vec<Operation>);

/// The operation histories of all structure members, locks and counters that the Redis clients use.
#[derive(Clone)]
pub(crate) struct Places(Arc<Mutex<Vec<Asked>>>);

impl Default for Places {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Place::all("").into_iter().map(|place| (place, Vec::new())).collect())))
    }
}

impl Places {
    pub(crate) fn all(&self) -> Vec<Asked> {
        self.0.lock().clone()
    }

    /// Picks a random structure member, lock or counter. Returns `None` if its history is already close to the longest
    /// that the linearizability checker can handle.
    fn any(&self, random: &mut StdRng) -> Option<Place> {
        let all = self.0.lock();
        let (place, operations) = &all[random.random_range(0..all.len())];
        (operations.len() < OPERATIONS_MAX / 2).then(|| place.clone())
    }

    fn add(&self, place: &Place, operation: Operation) {
        let mut all = self.0.lock();
        let own = all.iter_mut().find(|(other, _)| (&other.key, other.member) == (&place.key, place.member));
        own.expect("it is one of them").1.push(operation);
    }
}

/// Performs a random operation on a random structure member, lock or counter.
pub(crate) async fn perform_random(router: &Router, work: &Workload, client: usize, random: &mut StdRng) {
    let Some(place) = work.places.any(random) else { return };
    // Values are far apart, so that increments cannot turn one written value into another.
    let number = work.values.fetch_add(1, Relaxed) as i64 * 1_000_000;
    let input = place.draw(random, (client as i64, number));
    perform(router, work, &place, input).await;
}

/// Performs one operation and records it in the history. Returns the reply if the operation was rejected or its outcome
/// is unknown.
pub(crate) async fn perform(router: &Router, work: &Workload, place: &Place, input: Input) -> Option<String> {
    let (began_ms, command) = (now_ms(), place.command(input));
    work.trace.record(began_ms, "says", &command);
    let reply = router.say(&format!("SELECT 1\r\n{command}\r\n")).await;
    let (ended_ms, reply) = (now_ms(), reply.strip_prefix("+OK\r\n").unwrap_or(&reply));
    work.trace.log(ended_ms, "hears", &(&command, reply, began_ms));
    // Double the times and round the end up, so that an operation that ends in the millisecond in which another begins
    // counts as concurrent with it.
    let (begin, end) = (2 * began_ms, 2 * ended_ms + 1);
    let output = match place.outcome(input, reply) {
        Outcome::Known(output) => Some(output),
        Outcome::Unknown => None,
        Outcome::NotApplied => return Some(reply.to_owned()),
    };
    let end = output.map_or(u64::MAX, |_| end);
    work.places.add(place, Operation { input, output, begin, end });
    output.is_none().then(|| reply.to_owned())
}

/// Reads every structure member, lock and counter once the cluster has converged. Returns a violation for each read
/// that fails.
pub(crate) async fn read(router: &Router, work: &Workload) -> Vec<String> {
    let mut found = Vec::new();
    for (place, _) in work.places.all() {
        let refused = perform(router, work, &place, Input::Get).await;
        found.extend(refused.map(|refused| format!("at rest: a read of {place:?} was answered with {refused}")));
    }
    found
}
