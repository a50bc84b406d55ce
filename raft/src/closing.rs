//! The primary's side of a planned handover (rule S6). Before a handover, the leader asks the primary to *close* the
//! ranges, which means to grant no new holds in them. This module forwards that request to the data plane.
//!
//! The data plane does the work on its own thread, because the control thread must never wait for a shard's lock.

use arc_swap::ArcSwapOption;
use ringhold_model::{
    RangeId,
    wire::{Fault, PrepareHandoverReply, PrepareHandoverRequest},
};
use tokio::sync::{mpsc, oneshot};

use crate::shared::Shared;

/// The capacity of the queue to the data plane. The leader sends one request at a time for each batch of handovers.
const WAITING_MAX: usize = 64;

/// The queue of handover requests to the data plane. It is unset until the data plane starts to serve them.
#[derive(Default)]
pub(crate) struct Closings(ArcSwapOption<mpsc::Sender<Closing>>);

struct Closing {
    request: PrepareHandoverRequest,
    is_ready: oneshot::Sender<bool>,
}

/// Handles a `Method::PrepareHandover` request by queueing it for the data plane.
pub(crate) async fn prepare_handover(
    shared: &Shared,
    request: PrepareHandoverRequest,
) -> Result<PrepareHandoverReply, Fault> {
    // Without a data plane there are no holds, so the ranges are ready at once.
    let Some(queue) = shared.closings.0.load_full() else { return Ok(PrepareHandoverReply { is_ready: true }) };
    let (is_ready, response) = oneshot::channel();
    match queue.try_send(Closing { request, is_ready }) {
        Ok(()) => response.await.map(|is_ready| PrepareHandoverReply { is_ready }).map_err(|_| Fault::ShuttingDown),
        Err(mpsc::error::TrySendError::Full(_)) => Ok(PrepareHandoverReply { is_ready: false }),
        Err(mpsc::error::TrySendError::Closed(_)) => Err(Fault::ShuttingDown),
    }
}

/// Calls `close` for each handover request, for as long as this future is polled.
pub(crate) async fn serve(shared: &Shared, mut close: impl FnMut(&[RangeId]) -> bool) {
    let (queue, mut closings) = mpsc::channel(WAITING_MAX);
    shared.closings.0.store(Some(queue.into()));
    while let Some(Closing { request, is_ready }) = closings.recv().await {
        let state = shared.view.state();
        let applied = if shared.settings.has_data_plane { *shared.data_plane_index().borrow() } else { state.applied };
        // Report the ranges as ready only if the data plane has applied the log entries that began their epochs.
        // Applying such an entry later would reopen a range that is closed now. An epoch's number is the index of that
        // entry.
        let is_current = request.ranges.iter().all(|(_, epoch)| epoch.0 <= applied);
        let unmoved =
            request.ranges.iter().filter(|(range, epoch)| state.range(*range).is_some_and(|it| it.epoch == *epoch));
        let ranges: Vec<RangeId> = unmoved.map(|(range, _)| *range).collect();
        // Ignore a failed send: the leader may have stopped waiting for the response.
        let _ = is_ready.send(close(&ranges) && is_current);
    }
}
