//! Tests that planned handovers wait for the holds at their primary, but only for a limited time.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use ringhold_model::{NodeId, RangeId};
use ringhold_raft::Handle;

use crate::cluster::{Cluster, block_on, wait_for};

/// The longest lifetime of a hold.
const HOLD_MAX: Duration = Duration::from_millis(2_500);

/// A follower whose data plane has open holds until the test ends them.
struct Primary {
    handle: Handle,
    id: NodeId,
    holds: Arc<Holds>,
    serving: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Holds {
    have_ended: AtomicBool,
    requests: AtomicUsize,
    closed: Mutex<BTreeSet<RangeId>>,
}

impl Primary {
    fn of(cluster: &Cluster) -> Self {
        let handle = cluster.handle(cluster.follower());
        let holds = Arc::new(Holds::default());
        let (served, seen) = (handle.clone(), Arc::clone(&holds));
        let (started, has_started) = std::sync::mpsc::sync_channel(1);
        let serving = thread::spawn(move || {
            let close = |ranges: &[RangeId]| {
                seen.closed.lock().extend(ranges);
                seen.requests.fetch_add(1, SeqCst);
                seen.have_ended.load(SeqCst)
            };
            let until_the_end = async {
                started.send(()).unwrap();
                served.ending().await;
            };
            block_on(async {
                tokio::select! {
                    biased;
                    () = served.serve_handovers(close) => {}
                    () = until_the_end => {}
                }
            });
        });
        has_started.recv().unwrap();
        Self { id: handle.node_id().unwrap(), handle, holds, serving: Some(serving) }
    }

    fn ranges(&self) -> BTreeSet<RangeId> {
        self.handle.state().primaries_of(self.id).map(|(range, _)| range).collect()
    }
}

impl Drop for Primary {
    fn drop(&mut self) {
        self.handle.shutdown();
        drop(self.serving.take().map(JoinHandle::join));
    }
}

#[test]
fn a_primary_that_stops_keeps_its_ranges_until_their_holds_have_ended() {
    let cluster = Cluster::started(3);
    let primary = Primary::of(&cluster);
    let ranges = primary.ranges();
    assert!(!ranges.is_empty());
    primary.handle.set_stopping();
    wait_for("the leader to ask again and again", || primary.holds.requests.load(SeqCst) >= 5);
    assert_eq!(primary.ranges(), ranges);
    assert_eq!(*primary.holds.closed.lock(), ranges);
    primary.holds.have_ended.store(true, SeqCst);
    let before = primary.holds.requests.load(SeqCst);
    wait_for("its ranges to go", || primary.ranges().is_empty());
    let after = primary.holds.requests.load(SeqCst) - before;
    assert!(after < 30, "the leader went on polling: {after} requests");
}

#[test]
fn holds_that_never_end_delay_a_handover_only_by_the_lifetime_of_a_hold() {
    let cluster = Cluster::started(3);
    let primary = Primary::of(&cluster);
    let began = Instant::now();
    primary.handle.set_stopping();
    wait_for("its ranges to go", || primary.ranges().is_empty());
    assert!(began.elapsed() >= HOLD_MAX, "the leader waited only {:?}", began.elapsed());
}
