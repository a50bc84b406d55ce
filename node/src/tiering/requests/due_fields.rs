//! Removes the expired fields of stored hashes. That changes their rows, so the engine leaves it to a write.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use ringhold_engine::{Engine, RecordLocation};
use ringhold_model::{
    FeatureLevel,
    value::Kind,
    wire::{Action, Edit, PointOp, PointOptions},
};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use crate::{execution::Terms, tiering::Tiering};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of hashes that are written at the same time.
const WRITES_MAX: usize = 32;

pub(crate) async fn remove_due_fields(tiering: &Tiering) {
    loop {
        tiering.base.next_poll(POLL_INTERVAL).await;
        let Some(engine) = tiering.engine() else { continue };
        let write = |(location, key)| write(tiering, engine, location, key);
        stream::iter(engine.take_due_hashes()).for_each_concurrent(WRITES_MAX, write).await;
    }
}

/// Makes an empty edit. If that fails, the engine reports the hash again.
async fn write(tiering: &Tiering, engine: &Engine, location: RecordLocation, key: Box<str>) {
    let (RecordLocation { namespace, backend, hash }, state) = (location, tiering.base.control.state());
    let Some(epoch) = state.range(state.range_of(hash)).map(|range| range.epoch) else { return };
    let operation = tiering.stores.operations.begin();
    let ops =
        vec![PointOp { hash, epoch, key: &key, action: Action::Edit { n: operation.n, edit: Edit::new(Kind::Hash) } }];
    let request = tiering.stores.operations.request(state.applied, (namespace, backend), operation.lowest_open, ops);
    let terms = Terms {
        deadline: Deadline::after(CALL_TIMEOUT),
        level: FeatureLevel::CURRENT,
        options: PointOptions::default(),
    };
    super::call(tiering, engine, request, (terms, Instant::now())).await;
}
