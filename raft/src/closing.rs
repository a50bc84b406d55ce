//! The primary's side of a planned handover: the leader's request to close ranges to holds is passed on to the data plane.
//!
//! The data plane does the work on its own thread, because the control thread must never wait for a shard's lock.

use arc_swap::ArcSwapOption;
use ringhold_model::{
    RangeId,
    wire::{Fault, PrepareHandoverReply, PrepareHandoverRequest},
};
use tokio::sync::{mpsc, oneshot};

use crate::shared::Shared;

/// The most requests that wait for the data plane. The leader sends one at a time for each batch of handovers.
const WAITING_MAX: usize = 64;

/// The queue to the data plane, once that serves it.
#[derive(Default)]
pub(crate) struct Closings(ArcSwapOption<mpsc::Sender<Closing>>);

struct Closing {
    request: PrepareHandoverRequest,
    is_ready: oneshot::Sender<bool>,
}

/// Answers `Method::PrepareHandover`.
pub(crate) async fn prepare_handover(
    shared: &Shared,
    request: PrepareHandoverRequest,
) -> Result<PrepareHandoverReply, Fault> {
    // Without a data plane there are no holds.
    let Some(queue) = shared.closings.0.load_full() else { return Ok(PrepareHandoverReply { is_ready: true }) };
    let (is_ready, response) = oneshot::channel();
    match queue.try_send(Closing { request, is_ready }) {
        Ok(()) => response.await.map(|is_ready| PrepareHandoverReply { is_ready }).map_err(|_| Fault::ShuttingDown),
        Err(mpsc::error::TrySendError::Full(_)) => Ok(PrepareHandoverReply { is_ready: false }),
        Err(mpsc::error::TrySendError::Closed(_)) => Err(Fault::ShuttingDown),
    }
}

/// Calls `close` for each request, for as long as it is polled.
pub(crate) async fn serve(shared: &Shared, mut close: impl FnMut(&[RangeId]) -> bool) {
    let (queue, mut closings) = mpsc::channel(WAITING_MAX);
    shared.closings.0.store(Some(queue.into()));
    while let Some(Closing { request, is_ready }) = closings.recv().await {
        let state = shared.view.state();
        let applied = if shared.settings.has_data_plane { *shared.data_plane_index().borrow() } else { state.applied };
        // An epoch is the index of the entry that began it. A data plane that has yet to apply that entry would reopen the range then.
        let is_current = request.ranges.iter().all(|(_, epoch)| epoch.0 <= applied);
        let unmoved =
            request.ranges.iter().filter(|(range, epoch)| state.range(*range).is_some_and(|it| it.epoch == *epoch));
        let ranges: Vec<RangeId> = unmoved.map(|(range, _)| *range).collect();
        // The leader may have stopped waiting.
        let _ = is_ready.send(close(&ranges) && is_current);
    }
}
