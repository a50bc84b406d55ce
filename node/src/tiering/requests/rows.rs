//! Helpers that join stubs with the rows that they refer to.

use bytes::Bytes;
use ringhold_backends::{Stamp, row::value_in};
use ringhold_engine::{Item, Outcome};
use ringhold_model::{
    Version,
    value::Stub,
    wire::{Action, PointOp},
};

use super::write_path::WritePath;
use crate::tiering::Store;

/// Returns the item with the row's value, or `None` if the row does not have the expected stamp. An older row tells the
/// `store` that it was set back.
pub(super) fn filled(store: &Store, item: &Item, body: &Bytes, stamp: Stamp) -> Option<Item> {
    // A placeholder lacks the item's type, tags and TTL.
    if item.block.is_placeholder() {
        return None;
    }
    let Some(value) = value_in(body, stamp) else {
        store.setbacks.note_row(body, stamp);
        return None;
    };
    let block = item.block.with_value(&value);
    Some(Item { block, ..item.clone() })
}

pub(super) fn stubs_of(outcomes: &[Outcome]) -> Vec<(usize, Stub)> {
    let stub = |(at, outcome): (usize, &Outcome)| match outcome {
        Outcome::Hit(item) => Some((at, item.block.absent()?)),
        _ => None,
    };
    outcomes.iter().enumerate().filter_map(stub).collect()
}

/// Returns a copy of `op` for the engine to execute. For a set, the record is converted to the form in which
/// `write_path` keeps it in memory, such as a stub for the row with this `stamp`.
pub(super) fn staged<'a>(op: &PointOp<'a>, stamp: Version, write_path: WritePath) -> PointOp<'a> {
    let mut staged = op.clone();
    if let Action::Set { record, .. } = &mut staged.action {
        (record.form, record.value) = write_path.kept(stamp, record.value);
    }
    staged
}
