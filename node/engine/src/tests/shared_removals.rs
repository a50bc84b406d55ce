//! Tests removals that share a fence and a walk.

use ringhold_model::{
    RouterId,
    config::Backend,
    wire::{Action, Fault, HOLD_MS, PointRequest, Selector, SharedFenceRequest, SharedRemoveRequest, Step},
};

use super::{
    holds::{packed, program, replies, step},
    rig::{DEFAULT, New, Rig, unlimited},
};
use crate::{Options, walks::sweep::SHARED_DELETES_MAX};

/// Reads a word with a star as a pattern, and any other as a tag.
fn selector(word: &str) -> Selector<'_> {
    match word.contains('*') {
        true => Selector { pattern: Some(word), tags: Vec::new() },
        false => Selector { pattern: None, tags: vec![word] },
    }
}

/// Returns the count of each selector, or `None` if it is unfinished.
fn remove(rig: &Rig, words: &[&str]) -> Vec<Option<u64>> {
    let selectors = words.iter().map(|word| (selector(word), None)).collect();
    let request = SharedRemoveRequest { selection: rig.selection(None), fence: None, selectors };
    let (removal, results) = rig.engine.remove_shared(&request, rig.now, &|| false).expect("the namespace is there");
    assert_eq!(removal.done.len(), rig.state.ranges.len());
    results.iter().map(|result| (!result.is_unfinished).then_some(result.removed)).collect()
}

fn put(rig: &mut Rig, prefix: &str, count: u64, tags: &[&str]) {
    (0..count).for_each(|n| _ = rig.set(&format!("{prefix}{n}"), &New { tags: tags.to_vec(), ..New::value(b"1") }));
}

#[test]
fn an_item_counts_for_the_first_selector_that_matches_it() {
    let mut rig = Rig::new(unlimited());
    put(&mut rig, "a", 10, &["x", "y"]);
    put(&mut rig, "b", 7, &["y"]);
    put(&mut rig, "c", 5, &["z"]);
    put(&mut rig, "d", 1, &[]);
    assert_eq!(remove(&rig, &["a1*", "y", "x", "unused", "c*", "z"]), [1, 16, 0, 0, 5, 0].map(Some));
    assert_eq!(rig.keys(None, 100), ["d0"]);
}

#[test]
fn a_large_selector_gives_up_and_the_others_finish() {
    for shards in [1, 16] {
        let mut rig = Rig::with(Options { shards, ..Options::new(4) }, unlimited());
        put(&mut rig, "large:", 20 * SHARED_DELETES_MAX, &["large"]);
        put(&mut rig, "tagged:", 3, &["small"]);
        put(&mut rig, "small:", 4, &[]);
        assert_eq!(remove(&rig, &["large", "small", "small:*"]), [None, Some(3), None], "there is no prefix index yet");
        rig.remove(Some("nothing*"), &[]);
        rig.settle();
        assert_eq!(remove(&rig, &["large:*", "small:*"]), [None, Some(4)]);
        assert!(rig.keys(None, 10_000).len() as u64 >= 16 * SHARED_DELETES_MAX);
    }
}

#[test]
fn a_shared_fence_reports_each_selector_and_whether_it_has_lapsed() {
    let mut rig = Rig::new(unlimited());
    let hold =
        |rig: &mut Rig, key: &str| replies(step(rig, 1, key, true, Step::Run(program(&packed(&format!("get {key}"))))));
    put(&mut rig, "a", 2, &["x"]);
    put(&mut rig, "b", 1, &["y"]);
    hold(&mut rig, "a0").unwrap();
    let (id, selectors) = ((RouterId(9), 1), ["y", "x", "a0*", "c*"].map(selector).into());
    let request = SharedFenceRequest { id, view: 0, namespace: DEFAULT, selectors };
    assert_eq!(rig.engine.shared_fence(&request, rig.now), Ok(vec![false, true, true, false]));
    assert_eq!([hold(&mut rig, "a1"), hold(&mut rig, "b0")], [Err(Fault::HoldLost), Err(Fault::HoldLost)]);
    assert_eq!([(); 2].map(|()| rig.engine.lift_fence(DEFAULT, id, rig.now)), [true, false]);
    assert!(hold(&mut rig, "b0").is_ok());

    rig.engine.shared_fence(&request, rig.now).unwrap();
    rig.advance(HOLD_MS);
    assert!(!rig.engine.lift_fence(DEFAULT, id, rig.now));
}

#[test]
fn an_empty_backend_is_in_use_while_it_has_a_claim() {
    let mut rig = Rig::new(unlimited());
    assert!(!rig.engine.has_used(DEFAULT, Backend::File));
    let n = rig.next();
    let claim = rig.op("missing", Action::Claim { n, seen: None, lease_ms: 1_000 });
    rig.engine.execute(&PointRequest { backend: Backend::File, ..rig.request(claim, false, 0) }, rig.now);
    assert_eq!([Backend::File, Backend::Redis].map(|backend| rig.engine.has_used(DEFAULT, backend)), [true, false]);
}
