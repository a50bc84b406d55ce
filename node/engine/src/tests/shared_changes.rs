//! Tests which writes to a stored item share one change.

use ringhold_model::{
    FeatureLevel,
    config::{CacheConfig, Strategy},
    members::Member,
    value::Kind,
    wire::{Action, Edit},
};

use super::rig::{Rig, unlimited};
use crate::{KeyWrite, Spent};

fn put(name: &[u8]) -> Edit<'_> {
    Edit { put: vec![Member { name, value: b"1" }], ..Edit::new(Kind::Hash) }
}

/// Returns how many of these edits of a missing key share the first one's change.
fn sharing(rig: &Rig, edits: &[Edit<'_>]) -> usize {
    let ops: Vec<_> = (1..).zip(edits).map(|(n, edit)| rig.op("k", Action::Edit { n, edit: edit.clone() })).collect();
    let (frame, spent) = (&rig.request(ops[0].clone(), false, 1).with_ops(()), &Spent::default());
    let writes: Vec<_> = ops.iter().map(|op| KeyWrite { frame, op, spent }).collect();
    rig.engine.stage_change(&writes, &[], rig.now).unwrap().unwrap().write_count()
}

#[test]
fn writes_that_cancel_each_other_share_no_change() {
    let rig = Rig::new(CacheConfig { strategy: Strategy::WriteThrough, ..unlimited() });
    let remove = Edit { remove: vec![b"a"], ..Edit::new(Kind::Hash) };
    assert_eq!(sharing(&rig, &[put(b"a"), put(b"b"), remove.clone()]), 3);
    assert_eq!(sharing(&rig, &[put(b"a"), remove]), 1);
}

#[test]
fn no_writes_share_a_change_while_a_replica_may_be_of_the_previous_release() {
    let mut rig = Rig::new(unlimited());
    assert_eq!(sharing(&rig, &[put(b"a"), put(b"b")]), 2);
    rig.state.level = FeatureLevel(7);
    rig.apply();
    assert_eq!(sharing(&rig, &[put(b"a"), put(b"b")]), 1);
}
