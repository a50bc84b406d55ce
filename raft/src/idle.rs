//! Decides when the control plane's loops may slow down.
//!
//! The loops check their timeouts up to 40 times per second. In a healthy cluster no timeout is near, so once per renewal period is enough.
//! Failover does not get slower, because the loops are back at their usual periods before they have anything to do:
//!
//! - Silence is noticed here, at least one idle period before an election is due or a lease ends.
//! - Everything else is an event that calls [`Pace::note_activity`]: a log entry, a new state or leader, a message about an election, or a
//!   renewal that reports a problem.

use std::{sync::Arc, time::Duration};

use ringhold_model::wire::LeaseRequest;
use ringhold_rpc::Pace;

use crate::{
    lease::{Leases, Standing},
    options::Timings,
    shared::Shared,
};

/// The loops slow down after this long without activity.
const IDLE_AFTER: Duration = Duration::from_secs(1);
/// The period of the health check while the loops are not idle.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// Creates the timer of the control plane's loops.
pub(crate) fn pace(timings: &Timings) -> Pace {
    Pace::new(IDLE_AFTER, timings.renew_every)
}

/// Keeps the loops at their usual periods unless the cluster is healthy and unchanged. It runs until it is cancelled.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let check_health = async {
        loop {
            shared.pace.next(CHECK_EVERY).await;
            if !is_healthy(&shared) {
                shared.pace.note_activity();
            }
        }
    };
    let follow_changes = async {
        let mut states = shared.view.watch();
        loop {
            tokio::select! {
                // It does not fail, because `shared` holds the sender.
                _ = states.changed() => {}
                () = shared.another_leader(shared.leader()) => {}
            }
            shared.pace.note_activity();
        }
    };
    tokio::select! {
        () = shared.cancel.cancelled() => {}
        () = shared.pace.watch() => {}
        () = check_health => {}
        () = follow_changes => {}
    }
}

/// Whether the leader may have to act on this renewal.
pub(crate) fn reports_problem(request: &LeaseRequest) -> bool {
    request.renewal.is_stopping || !request.renewal.unreachable.is_empty() || !request.waits_for.is_empty()
}

fn is_healthy(shared: &Shared) -> bool {
    let timings = &shared.settings.timings;
    let distance = Duration::from_millis(shared.distance_ms().unwrap_or(0));
    match shared.leases() {
        Some((_, leases)) => all_renew(&leases, timings),
        None => shared.election.silence().is_some_and(|silence| is_election_far(silence, distance, timings)),
    }
}

/// Whether no election can become due within the next idle period. A follower that is far from the others starts one earlier.
fn is_election_far(silence: Duration, distance: Duration, timings: &Timings) -> bool {
    silence + distance + timings.renew_every < timings.election_max
}

/// Whether every node holds a lease and has missed at most one renewal.
fn all_renew(leases: &Leases, timings: &Timings) -> bool {
    let renews = |node: &Standing| node.holds && Duration::from_millis(node.since_ms) < timings.renew_every * 5 / 2;
    leases.may_remove && leases.nodes.values().all(renews)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_resumes_a_whole_idle_period_before_its_election_timeout() {
        let is_far = |silence, distance| {
            is_election_far(Duration::from_millis(silence), Duration::from_millis(distance), &Timings::default())
        };
        assert!(is_far(150, 1), "the usual gap between two heartbeats");
        assert!(!is_far(250, 0));
        assert!(!is_far(0, 250));
    }
}
