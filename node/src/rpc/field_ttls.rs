//! Serves hashes with field TTLs to routers below feature level 4, which cannot decode the deadlines.
//!
//! Such a router gets the hash without them if it only shows the value. It is refused if it may write the hash again
//! somewhere, because the copy would silently lack the TTLs.

use ringhold_engine::{Engine, Item};
use ringhold_model::{
    members::split_deadlines,
    wire::{Fault, ScanReply, decode_next},
};

use super::walk_result::write;
use crate::execution::Job;

fn refusal() -> Fault {
    Fault::Unsupported("a hash with TTLs on its fields can be copied or exported only by an upgraded router".into())
}

/// Opens a hash with field TTLs for an older router.
pub(super) fn open(engine: &Engine, job: Job, item: &mut Item) -> Result<(), Fault> {
    if job.is_older_fetch {
        return Err(refusal());
    }
    engine.open(job.key, item)?;
    item.block = item.block.with_value(split_deadlines(item.data_type(), item.block.value()).0);
    Ok(())
}

/// Re-encodes a scan page for an older router. Only the page of an export has data after the [`ScanReply`].
pub(super) fn page_without_deadlines(encoded: Vec<u8>) -> Result<Vec<u8>, Fault> {
    let (mut page, export_data) = decode_next::<ScanReply<'_>>(&encoded).map_err(|_| Fault::Malformed)?;
    let mut has_deadlines = false;
    for entry in &mut page.entries {
        let (members, deadlines) = split_deadlines(entry.item.data_type, entry.item.value);
        entry.item.value = members;
        has_deadlines |= !deadlines.is_empty();
    }
    match (has_deadlines, export_data) {
        (false, _) => Ok(encoded),
        (true, []) => write(&page),
        (true, _) => Err(refusal()),
    }
}
