//! The simulated hosts. Each has its own tokio runtime, whose paused clock advances only when the simulation runs it.
//!
//! One thread runs the hosts in turn, for one millisecond each, so that the order of all events depends only on the
//! seed. Skipping a host's turns pauses it, as SIGSTOP does. Giving it few turns simulates a slow or busy processor,
//! and dropping its runtime simulates a crash.

use std::{cell::Cell, future::Future, time::Duration};

use tokio::{
    runtime::{Builder, Runtime},
    time,
};

use crate::determinism::set_wall_ahead_ms;

/// The simulated time for which one host runs before the next host does. Messages take at least this long, so the order
/// in which hosts run cannot affect the result.
pub(crate) const TURN_MS: u64 = 1;

thread_local! {
    static TURN: Cell<HostId> = const { Cell::new(HostId(0)) };
}

/// Returns the host that is currently running.
pub(crate) fn current_host() -> HostId {
    TURN.get()
}

/// A host's index in [`Hosts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostId(pub(crate) usize);

#[derive(Default)]
struct Host {
    /// The host's runtime, or `None` while the host is down.
    runtime: Option<Runtime>,
    /// The simulated time up to which the host has run.
    ran_until_ms: u64,
    is_paused: bool,
    /// The delay before each of the host's turns, which simulates a slow processor.
    late_ms: u64,
    /// The offset of the host's wall clock.
    wall_ahead_ms: i64,
}

/// All hosts of a run.
#[derive(Default)]
pub(crate) struct Hosts(Vec<Host>);

impl Hosts {
    /// Adds a host without starting it.
    pub(crate) fn add(&mut self) -> HostId {
        self.0.push(Host::default());
        HostId(self.0.len() - 1)
    }

    /// Starts a host that is down, with `software` as its first task.
    pub(crate) fn start(&mut self, id: HostId, now_ms: u64, software: impl Future<Output = ()> + Send + 'static) {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without threads and files can be made");
        runtime.spawn(software);
        self.0[id.0] = Host { runtime: Some(runtime), ran_until_ms: now_ms, ..Host::default() };
    }

    /// Spawns another task on a host. Does nothing if the host is down.
    pub(crate) fn spawn(&self, id: HostId, software: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = &self.0[id.0].runtime {
            runtime.spawn(software);
        }
    }

    /// Drops the host's runtime and all of its tasks.
    pub(crate) fn crash(&mut self, id: HostId) {
        self.0[id.0] = Host::default();
    }

    pub(crate) fn set_paused(&mut self, id: HostId, is_paused: bool) {
        self.0[id.0].is_paused = is_paused;
    }

    /// Delays each of the host's turns by `late_ms`.
    pub(crate) fn set_late_ms(&mut self, id: HostId, late_ms: u64) {
        self.0[id.0].late_ms = late_ms;
    }

    /// Makes the host's wall clock jump to the given offset.
    pub(crate) fn set_wall_ahead_ms(&mut self, id: HostId, ahead_ms: i64) {
        self.0[id.0].wall_ahead_ms = ahead_ms;
    }

    pub(crate) fn is_paused(&self, id: HostId) -> bool {
        self.0[id.0].is_paused
    }

    /// Returns whether the host is up and neither paused nor slow.
    pub(crate) fn is_fine(&self, id: HostId) -> bool {
        let host = &self.0[id.0];
        host.runtime.is_some() && !host.is_paused && host.late_ms == 0
    }

    /// Gives every host its turn, up to `until_ms`. A host that has missed turns sees its clock jump forward.
    pub(crate) fn run_until(&mut self, until_ms: u64) {
        let has_turn = |host: &&mut Host| !host.is_paused && until_ms > host.ran_until_ms + host.late_ms;
        let all = self.0.iter_mut().enumerate();
        for (at, host) in all.filter(|(_, host)| has_turn(host)) {
            TURN.set(HostId(at));
            let Some(runtime) = &host.runtime else { continue };
            set_wall_ahead_ms(host.wall_ahead_ms);
            let missed_ms = (until_ms - host.ran_until_ms).saturating_sub(TURN_MS);
            runtime.block_on(async {
                if missed_ms > 0 {
                    time::advance(Duration::from_millis(missed_ms)).await;
                }
                time::sleep(Duration::from_millis(TURN_MS)).await;
            });
            host.ran_until_ms = until_ms;
        }
        set_wall_ahead_ms(0);
    }
}
