//! Learns whether a tenant's clients give up on slow requests. A router is not told their timeouts, but it sees whether
//! a connection is still open when its response is ready.

use std::{
    mem,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;
use ringhold_rpc::overload::HangUps;
use tokio::time::Instant;

use super::meter::{Meter, with_meter};

/// The duration in nanoseconds from which a request is a sample. Hardly any client gives up sooner.
const SLOW_NS: u64 = 50_000_000;
/// The time in nanoseconds for which a verdict holds.
const VERDICT_NS: u64 = 1_000_000_000;

/// The patience of one tenant's clients.
#[derive(Debug, Default)]
pub(super) struct Patience {
    samples: Mutex<HangUps>,
    /// The reading of the meters' clock until which the clients count as hanging up.
    hang_up_until_ns: AtomicU64,
}

impl Meter {
    /// Returns whether most slow requests of the connection's tenant have just been given up.
    #[inline]
    pub(super) fn clients_hang_up(&self) -> bool {
        self.since_ns < self.holder.account.tenant.patience.hang_up_until_ns.load(Relaxed)
    }

    #[cold]
    fn sample(&mut self, has_hung_up: bool) {
        // A client that has sent a long pipeline and closed its side still reads many responses, and counts only once.
        if mem::replace(&mut self.has_hung_up, has_hung_up) {
            return;
        }
        let patience = &self.holder.account.tenant.patience;
        if patience.samples.lock().record(has_hung_up, Instant::now()) {
            patience.hang_up_until_ns.store(self.since_ns + VERDICT_NS, Relaxed);
        }
    }
}

/// Notes that the current connection is about to write. If that begins the response to a slow request, `has_hung_up` is
/// asked about the client.
#[inline]
pub(crate) fn before_response(has_hung_up: impl FnOnce() -> bool) {
    with_meter(|meter| {
        if meter.since_ns.saturating_sub(mem::replace(&mut meter.asked_ns, u64::MAX)) >= SLOW_NS {
            meter.sample(has_hung_up());
        }
    });
}
