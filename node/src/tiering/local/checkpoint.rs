//! Makes the writes durable that were acknowledged from memory: periodically, and at a stop.

use std::time::Duration;

use ringhold_engine::{Engine, RecordLocation, Rows};
use ringhold_model::{config::Backend, wire::Fault};
use ringhold_rpc::Deadline;

use super::{replicas, write};
use crate::tiering::{Tiering, removals};

/// Interval between checkpoints, and the pause after a failed one.
const INTERVAL: Duration = Duration::from_millis(100);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping node tries to write its last rows.
const STOP_MAX: Duration = Duration::from_secs(20);

/// Runs the checkpoints of one backend. Each waits for the disks as the writes themselves otherwise would.
pub(super) async fn run(tiering: &Tiering, backend: Backend) {
    let unsynced = tiering.unsynced(backend);
    loop {
        tiering.base.pace.next(INTERVAL).await;
        let Some(engine) = tiering.engine() else { continue };
        let Some(locations) = unsynced.lock().begin() else { continue };
        let locations = Vec::from_iter(locations);
        loop {
            let deadline = Deadline::after(CALL_TIMEOUT);
            let here = sync(tiering, engine, backend, &locations, deadline);
            if let (Ok(()), Ok(())) =
                tokio::join!(here, replicas::settled(tiering, backend, &locations, true, deadline))
            {
                break;
            }
            tokio::time::sleep(INTERVAL).await;
        }
        unsynced.lock().confirm(tiering.base.clock.now().mono_ms);
    }
}

/// Writes the rows at `locations` to this node's disk, and deletes those that records have left behind there.
async fn sync(
    tiering: &Tiering,
    engine: &Engine,
    backend: Backend,
    locations: &[RecordLocation],
    deadline: Deadline,
) -> Result<(), Fault> {
    if !write(tiering, engine, locations, deadline).await {
        return Err(Fault::Unknown);
    }
    let is_shared = tiering.stores.require(backend)?.is_shared();
    removals::settled(tiering, if is_shared { Rows::Journal } else { backend.into() }, deadline).await
}

impl Tiering {
    /// Writes the last rows of a stopping node, which must no longer receive writes.
    pub(crate) async fn sync_before_stop(&self) {
        let Some(engine) = self.engine().filter(|engine| engine.has_deferred_rows()) else { return };
        let (deadline, all) = (Deadline::after(STOP_MAX), &engine.unwritten_locations(None, usize::MAX));
        let syncing = self.stores.served().map(|(backend, _)| async move {
            let locations: Vec<_> = all.iter().copied().filter(|location| location.backend == backend).collect();
            while sync(self, engine, backend, &locations, deadline).await.is_err() {
                if deadline.has_passed() {
                    tracing::error!(%backend, "this node stops before its disk has taken the last writes; they are lost unless another replica has them");
                    return;
                }
                tokio::time::sleep(INTERVAL).await;
            }
        });
        futures_util::future::join_all(syncing).await;
    }
}
