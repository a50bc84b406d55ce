//! The node's part in backups and restores: wrapping a backup's data key, and finding another cluster's rows in the
//! backends.

use std::sync::Arc;

use ringhold_model::{
    ClusterId,
    wire::{DataKeyRequest, Fault, ForeignRowsRequest},
};
use ringhold_rpc::{Call, Deadline, Handled};

use super::{many::read, walk_result::write};
use crate::{
    node::Node,
    tiering::{Store, fault_of},
};

/// Number of rows in one page of a scan.
const ROWS_MAX: usize = 512;

/// Handles `Method::DataKey`.
pub(super) fn data_key(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, body) = (node.clone(), call.body);
    Handled::later(async move {
        match read(&body)? {
            DataKeyRequest::Wrap(key) => write(&node.sealer.wrap_key(&key)?),
            DataKeyRequest::Unwrap(wrapped) => write(&node.sealer.unwrap_key(&wrapped)?),
        }
    })
}

/// Handles `Method::ForeignRows`.
pub(super) fn foreign_rows(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, body, deadline) = (node.clone(), call.body, call.deadline);
    Handled::later(async move {
        let ForeignRowsRequest { namespace } = read(&body)?;
        let cluster = node.base.control.state().cluster;
        let mut backends = Vec::new();
        for store in node.tiering.stores.all().filter(|store| store.can_rebuild_index()) {
            for (_, folder) in node.tiering.stores.folders(store, &namespace) {
                if begins_with_foreign_rows(store, &folder, cluster, deadline).await? {
                    backends.push(store.backend());
                    break;
                }
            }
        }
        write(&backends)
    })
}

/// Scans a backend's folder up to its first non-empty page, and returns whether that page has rows of another cluster.
/// Rows of this cluster are ignored here, because the restore checks for those separately.
async fn begins_with_foreign_rows(
    store: &Store,
    folder: &str,
    cluster: ClusterId,
    deadline: Deadline,
) -> Result<bool, Fault> {
    let mut after = None::<String>;
    loop {
        let page = store.scan(folder, after.as_deref(), ROWS_MAX, deadline).await;
        let page = page.map_err(|error| fault_of(store.backend(), error, false))?;
        if !page.rows.is_empty() || page.next.is_none() {
            return Ok(page.rows.iter().any(|(_, stamp)| stamp.cluster != cluster));
        }
        if deadline.has_passed() {
            return Err(Fault::DeadlinePassed);
        }
        after = page.next;
    }
}
