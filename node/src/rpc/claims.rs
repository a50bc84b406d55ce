//! Lets a caller wait for the end of a claim, while another client computes the missing value.

use std::{sync::Arc, time::Duration};

use ringhold_engine::RecordLocation;
use ringhold_model::wire::{ClaimEndRequest, Fault, decode};
use ringhold_rpc::{Call, Handled};

use crate::node::Node;

/// Handles `Method::ClaimEnd`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let Ok(ClaimEndRequest { namespace, backend, hash, token }) = decode(&call.body) else {
        return Handled::Failed(Fault::Malformed);
    };
    let Some(engine) = node.engine() else { return Handled::Failed(Fault::NotFormed) };
    match engine.claim_end(RecordLocation { namespace, backend, hash }, token, node.base.clock.now()) {
        None => Handled::Replied,
        Some((end, left_ms)) => Handled::later(async move {
            // Whether the claim ends or expires, the caller should read the key again.
            let _ = tokio::time::timeout(Duration::from_millis(left_ms), end).await;
            Ok(Vec::new())
        }),
    }
}
