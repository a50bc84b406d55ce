//! Replaces the placeholders of rows whose encryption key was missing, once their primary has that key.

use std::time::Duration;

use ringhold_model::{Epoch, RangeId, config::Backend, wire::Fault};

use super::{IncompleteRanges, Index};
use crate::tiering::Tiering;

/// The interval at which the node looks for ranges that it has taken over.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The maximum number of rows in one read.
const ROWS_MAX: usize = 32;

/// Tries the placeholders of each range once per epoch, because a node's keys change only with a restart.
pub(super) async fn run(tiering: &Tiering, backend: Backend) {
    let (mut tried, mut has_warned) = (IncompleteRanges::new(), false);
    loop {
        tiering.base.pace.next(POLL_INTERVAL).await;
        let engine = tiering.engine().filter(|engine| engine.has_placeholders());
        let index = engine.and_then(|engine| Index::of(tiering, engine, backend));
        let Some((index, me)) = index.zip(tiering.base.control.node_id()) else { continue };
        for (range, record) in index.state.primaries_of(me) {
            if tried.get(&range) == Some(&record.epoch) {
                continue;
            }
            let Ok(remaining) = index.replace_placeholders(range, record.epoch).await else { break };
            tried.insert(range, record.epoch);
            if remaining > 0 && !std::mem::replace(&mut has_warned, true) {
                tracing::error!(%backend, "stored items need an encryption key that this node lacks; `ringhold encryption-keys` names it");
            }
        }
    }
}

impl Index<'_> {
    /// Returns the number of the range's placeholders that remain.
    async fn replace_placeholders(&self, range: RangeId, epoch: Epoch) -> Result<usize, Fault> {
        let (found, ranges) = (self.engine.placeholders(self.backend, range), [(range, epoch)].into());
        let namespaces: Vec<_> = found.chunk_by(|one, other| one.0.namespace == other.0.namespace).collect();
        for records in namespaces {
            let keys: Vec<_> = records.iter().map(|(location, block)| (location.hash, block.key())).collect();
            for keys in keys.chunks(ROWS_MAX) {
                self.adopt_with_retries(records[0].0.namespace, keys, &ranges).await?;
            }
        }
        Ok(self.engine.placeholders(self.backend, range).len())
    }
}
