//! Decides when the control plane's loops may slow down.
//!
//! The fastest loops check their timeouts 40 times per second. In a healthy cluster no timeout is near, so ten times
//! per second is enough. The loops are back at their usual periods before a failover needs them:
//!
//! - The health check here notices missing heartbeats and renewals before an election is due or a lease ends.
//! - A proposal, a new state or leader, an election message, and a renewal that reports a problem call
//!   [`Pace::note_activity`].
//! - So does a leader that is committing, has a slow disk, or has a high latency to its majority.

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
/// The period of idle loops, and of the health check. It must stay far below the 500 ms gap between checks after which
/// a leader assumes that it was paused.
const IDLE_PERIOD: Duration = Duration::from_millis(100);

/// Creates the timer of the control plane's loops.
pub(crate) fn pace() -> Pace {
    Pace::new(IDLE_AFTER, IDLE_PERIOD)
}

/// Keeps the loops at their usual periods unless the cluster is healthy and unchanged. It runs until it is cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let check_health = async {
        loop {
            shared.pace.next(IDLE_PERIOD).await;
            if !is_healthy(&shared) {
                shared.pace.note_activity();
            }
        }
    };
    let follow_changes = async {
        let mut states = shared.view.subscribe();
        loop {
            tokio::select! {
                // The wait cannot fail, because `shared` holds the sender.
                _ = states.changed() => {}
                () = shared.wait_for_leader_change(shared.leader()) => {}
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

/// Returns whether a renewal reports something that the leader may have to act on.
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

/// Returns whether no election can become due within the next idle period. A follower starts its pre-vote earlier by
/// its round-trip time to a majority, `distance`.
fn is_election_far(silence: Duration, distance: Duration, timings: &Timings) -> bool {
    silence + distance + IDLE_PERIOD < timings.election_max
}

/// Returns whether the leases of earlier leaders have ended, and every node holds a lease and has missed at most one
/// renewal.
fn all_renew(leases: &Leases, timings: &Timings) -> bool {
    let renews = |node: &Standing| node.holds && Duration::from_millis(node.since_ms) < timings.renew_every * 5 / 2;
    leases.may_remove && leases.nodes.values().all(renews)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ringhold_model::{Incarnation, NodeId};

    use super::*;

    #[test]
    fn a_follower_resumes_before_its_election_timeout() {
        let is_far = |silence, distance| {
            is_election_far(Duration::from_millis(silence), Duration::from_millis(distance), &Timings::default())
        };
        assert!(is_far(150, 1), "the usual gap between two heartbeats");
        assert!(!is_far(350, 0));
        assert!(!is_far(100, 250));
    }

    #[test]
    fn the_leader_resumes_long_before_a_lease_ends() {
        let is_healthy = |since_ms| {
            let standing = Standing {
                incarnation: Incarnation(1),
                holds: true,
                may_hold: true,
                is_stopping: false,
                down_ms: None,
                since_ms,
                unreachable: BTreeSet::new(),
                waits_for: Vec::new(),
                has_asked: true,
                is_cut_off: false,
            };
            let leases = Leases { nodes: [(NodeId(1), standing)].into(), may_remove: true, ..Leases::default() };
            all_renew(&leases, &Timings::default())
        };
        assert!(is_healthy(499));
        assert!(!is_healthy(500));
    }
}
