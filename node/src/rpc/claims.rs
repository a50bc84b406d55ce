//! Waiting until somebody else has loaded what is missing.

use std::{sync::Arc, time::Duration};

use ringhold_engine::RecordLocation;
use ringhold_model::wire::{ClaimEndRequest, Fault, decode};
use ringhold_rpc::{Call, Handled};

use super::Node;

/// Answers `Method::ClaimEnd`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let Ok(ClaimEndRequest { namespace, backend, hash, token }) = decode(&call.body) else {
        return Handled::Failed(Fault::Malformed);
    };
    let Some(engine) = node.engine() else { return Handled::Failed(Fault::NotFormed) };
    match engine.claim_end(RecordLocation { namespace, backend, hash }, token, node.clock.now()) {
        None => Handled::Replied,
        Some((end, left_ms)) => Handled::later(async move {
            // Either way there is news.
            let _ = tokio::time::timeout(Duration::from_millis(left_ms), end).await;
            Ok(Vec::new())
        }),
    }
}
