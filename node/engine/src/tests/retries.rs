//! Tests requests that are retried after a failover.

use ringhold_model::{
    RouterId,
    config::Backend,
    wire::{Action, Fault, PointRequest},
};

use super::rig::{DEFAULT, New, Rig, unlimited};
use crate::Outcome;

/// A write that changed nothing is not replicated, so after a failover the new primary does not know that it ran. A
/// retry must not run it again if a later write of the same key is known to have been applied.
#[test]
fn a_write_without_effect_is_not_repeated_after_a_later_write_of_its_key() {
    let rig = Rig::new(unlimited());
    let set = |key, n, value| rig.op(key, Action::Set { n, record: New::value(value).record() });
    let delete = |key, n| rig.op(key, Action::Delete { n, when: Vec::new() });
    let execute = |retry, ops| {
        let (namespace, backend, router) = (DEFAULT, Backend::Memory, RouterId(7));
        let request = PointRequest { view: 0, namespace, backend, router, lowest_open: 1, retry, any_copy: false, ops };
        rig.engine.execute(&request, rig.now).outcomes
    };
    execute(false, vec![set("a", 2, b"2"), set("b", 4, b"4")]);
    let outcomes =
        execute(true, vec![delete("a", 1), set("a", 2, b"2"), set("b", 3, b"3"), set("b", 4, b"4"), set("c", 5, b"5")]);
    assert_eq!(["a", "b", "c"].map(|key| rig.peek(key)), [b"2", b"4", b"5"].map(|value| Some(value.to_vec())));
    assert!(matches!(outcomes[0], Outcome::Deleted { found: false }), "{outcomes:?}");
    assert!(matches!(outcomes[2], Outcome::Failed(Fault::Unknown)), "{outcomes:?}");
}
