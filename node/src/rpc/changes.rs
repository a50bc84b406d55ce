//! Serves the node's change logs, from which the routers build the change feed.

use std::{future::poll_fn, sync::Arc, time::Duration};

use ringhold_engine::Engine;
use ringhold_model::wire::{CHANGES_WAIT_MS, ChangesPage, ChangesRequest, ChangesStart, Fault, LogCursor};
use ringhold_rpc::{Call, Deadline, Handled, fair::Share};
use tokio::time::timeout;

use super::{many::read, walk_result::write};
use crate::node::Node;

/// Handles `Method::Changes`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, request, deadline) = (node.clone(), read::<ChangesRequest>(&call.body), call.deadline);
    Handled::later(async move {
        let request = request?;
        let engine = node.base.caught_up(request.stamp, deadline).await?;
        engine.open_changes(&request, node.base.clock.now())?;
        let namespace = node.base.control.state().namespace_id(&request.namespace);
        let share = namespace.map_or(Share::NO_NAMESPACE, Share::from);
        let _ = share.turn(false).await;
        let reading = async {
            match request.start {
                ChangesStart::End => write(&Some(end(engine, &request, deadline).await?)),
                ChangesStart::From(cursor) => write(&next_page(&node, engine, &request, cursor).await?),
            }
        };
        share.measure(reading).await
    })
}

/// Returns the position at the end of the change log, from which a new listener starts. Writes that are already in
/// flight may never be logged, so this first waits until they are committed and visible to reads.
async fn end(engine: &Engine, request: &ChangesRequest, deadline: Deadline) -> Result<ChangesPage, Fault> {
    if let Some(commit) = engine.earlier_writes()?
        && !timeout(deadline.remaining(), commit).await.is_ok_and(|outcome| outcome.lost.is_empty())
    {
        return Err(Fault::Busy);
    }
    engine.end_of_changes(&request.namespace).filter(|page| page.stamp >= request.stamp).ok_or(Fault::Busy)
}

async fn next_page(
    node: &Node,
    engine: &Engine,
    request: &ChangesRequest,
    cursor: Option<LogCursor>,
) -> Result<Option<ChangesPage>, Fault> {
    let news = poll_fn(|context| engine.poll_changes(request, cursor, Some(context.waker()), node.base.clock.now()));
    match timeout(Duration::from_millis(CHANGES_WAIT_MS), news).await {
        Ok(page) => page,
        Err(_) => poll_fn(|_| engine.poll_changes(request, cursor, None, node.base.clock.now())).await,
    }
}
