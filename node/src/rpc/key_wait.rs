//! Waits until a key holds a structure, such as a list, for blocking commands like `BLPOP`.

use std::{sync::Arc, time::Duration};

use ringhold_model::wire::{KEY_WAIT_MARGIN_MS, KeyWaitRequest};
use ringhold_rpc::{Call, Handled, fair::Share};
use tokio::time::timeout_at;

use super::{many::read, walk_result::write};
use crate::node::Node;

/// Handles `Method::KeyWait`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    // Copy the body, so that the wait does not keep the connection's read buffer alive.
    let (node, body, deadline) = (node.clone(), bytes::Bytes::copy_from_slice(&call.body), call.deadline);
    Handled::later(async move {
        let request: KeyWaitRequest<'_> = read(&body)?;
        let share = Share::from(request.namespace);
        let _ = share.turn(false).await;
        let waiting = async {
            let engine = node.base.caught_up(request.view, deadline).await?;
            let end = deadline.instant() - Duration::from_millis(KEY_WAIT_MARGIN_MS).min(deadline.remaining() / 2);
            while let Some(written) = engine.key_wait(&request, node.base.clock.now())? {
                if timeout_at(end, written).await.is_err() {
                    return write(&false);
                }
            }
            write(&true)
        };
        share.measure(waiting).await
    })
}
