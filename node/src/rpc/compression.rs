//! Reports on the compression of a namespace.

use std::sync::Arc;

use ringhold_model::wire::{CompressionRequest, Fault};
use ringhold_rpc::{Call, Handled};

use super::{many::read, walk_result::write};
use crate::{execution::threads::off_worker, node::Node};

/// Handles `Method::Compression`. An estimate is expensive, so it waits for its namespace's turn and is charged to it.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, body, deadline) = (node.clone(), call.body, call.deadline);
    Handled::later(async move {
        let request: CompressionRequest = read(&body)?;
        off_worker(&node.executor, request.namespace.into(), move |base| {
            if deadline.has_passed() {
                return Err(Fault::DeadlinePassed);
            }
            write(&base.engine().ok_or(Fault::NotFormed)?.compression_report(request).unwrap_or_default())
        })
        .await
    })
}
