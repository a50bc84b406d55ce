//! Tests quotas: which writes are refused, and that usage covers exactly the ranges that the node leads.

use ringhold_model::{
    NodeId,
    cluster::Quota,
    config::{Backend, CacheConfig},
    key::OWN_NAMESPACE,
    members::{self, Member},
    value::Kind,
    wire::{Action, Allotted, Fault, NewRecord, Ttl},
};

use super::rig::{DEFAULT, New, OTHER, Rig, unlimited};
use crate::{Options, Outcome, Prepared};

const ITEMS: Outcome = Outcome::Failed(Fault::OverQuota(Allotted::Items));
const MEMORY: Outcome = Outcome::Failed(Fault::OverQuota(Allotted::Memory));

fn limited(quota: Quota) -> Rig {
    let mut rig = Rig::new(unlimited());
    allow(&mut rig, quota);
    rig
}

fn allow(rig: &mut Rig, quota: Quota) {
    rig.state.namespaces.get_mut(&DEFAULT).unwrap().quota = quota;
    rig.apply();
}

#[track_caller]
fn assert_refused(outcome: &Outcome, expected: &Outcome) {
    assert_eq!(format!("{outcome:?}"), format!("{expected:?}"));
}

/// Writes items until one is refused, and returns how many were stored.
fn fill(rig: &mut Rig, value: &[u8], expected: &Outcome) -> u64 {
    for n in 0..10_000 {
        let outcome = rig.set(&format!("fill-{n}"), &New::value(value));
        if !matches!(outcome, Outcome::Stored { .. }) {
            assert_refused(&outcome, expected);
            return rig.stats().items;
        }
    }
    panic!("nothing is refused");
}

#[test]
fn a_write_over_the_quota_is_refused_and_evicts_nothing() {
    let mut rig = limited(Quota { max_items: 10, ..Quota::default() });
    assert_eq!(fill(&mut rig, b"1", &ITEMS), 10);
    assert_eq!(rig.stats().evictions, 0);
    rig.put("fill-3", b"\"longer than it was\"");
    assert!(rig.delete("fill-4"));
    rig.put("in its place", b"1");
    assert_refused(&rig.set("one more", &New::value(b"1")), &ITEMS);
    rig.namespace = OTHER;
    rig.put("another namespace", b"1");
}

#[test]
fn the_memory_quota_holds_and_a_shrinking_write_is_always_accepted() {
    let mut rig = limited(Quota { max_memory: 50_000, ..Quota::default() });
    let value = vec![b'1'; 1_000];
    let items = fill(&mut rig, &value, &MEMORY);
    assert!((30..50).contains(&items), "{items}");
    assert!(rig.stats().bytes <= 50_000);
    allow(&mut rig, Quota { max_memory: 1_000, ..Quota::default() });
    rig.put("fill-1", b"1");
    assert_refused(&rig.set("fill-2", &New::value(&[b'1'; 5_000])), &MEMORY);
}

#[test]
fn expired_items_do_not_fill_a_quota() {
    let mut rig = limited(Quota { max_items: 3, ..Quota::default() });
    for n in 0..3 {
        rig.set(&format!("short-{n}"), &New { ttl: Ttl::Millis(50), ..New::value(b"1") });
    }
    assert_refused(&rig.set("next", &New::value(b"1")), &ITEMS);
    rig.advance(50);
    rig.put("next", b"1");
}

#[test]
fn expired_items_do_not_fill_the_quota_of_a_write_to_a_backend() {
    let mut rig = limited(Quota { max_items: 1, ..Quota::default() });
    rig.set("short", &New { ttl: Ttl::Millis(50), ..New::value(b"1") });
    let prepare = |rig: &Rig| {
        let op = rig.op("next", Action::Set { n: 9, record: New::value(b"1").record() });
        rig.engine.prepare(&rig.request(op, false, 9), rig.now).remove(0)
    };
    assert!(matches!(prepare(&rig), Prepared::Told(_)));
    rig.advance(50);
    assert!(matches!(prepare(&rig), Prepared::Go(_)));
}

/// Returns a rig with 1,000 items in the same list of the expiry wheel. Only one has expired, and the wheel examines
/// nearly all the others before it.
fn with_one_expired(config: CacheConfig, quota: Quota) -> Rig {
    let mut rig = Rig::with(Options { shards: 1, ..Options::new(5) }, config);
    allow(&mut rig, quota);
    let ttl = |end_ms: u64| New { ttl: Ttl::Millis(end_ms - 1_000), ..New::value(b"1") };
    rig.set("oldest", &ttl(12_000));
    rig.set("short", &ttl(8_192));
    (2..1_000).for_each(|n| drop(rig.set(&format!("k{n}"), &ttl(12_000))));
    rig.advance(8_192 - 1_000);
    rig
}

#[test]
fn an_expired_item_goes_first_while_many_move_down_the_wheel_or_another_thread_sweeps() {
    for (max_items, quota) in [(1_000, 0), (0, 1_000)] {
        for is_swept in [false, true] {
            let mut rig = with_one_expired(
                CacheConfig { max_items, ..unlimited() },
                Quota { max_items: quota, ..Quota::default() },
            );
            if is_swept {
                rig.engine.shared.next_due.begin_sweep();
            }
            rig.put("new", b"1");
            assert!(rig.peek("oldest").is_some(), "limit {max_items}, quota {quota}, swept {is_swept}");
        }
    }
}

#[test]
fn the_value_size_quota_counts_only_the_value() {
    let mut rig = limited(Quota { max_value_size: 10, ..Quota::default() });
    rig.put("k", b"0123456789");
    let outcome = rig.set("k", &New::value(b"01234567890"));
    assert_refused(&outcome, &Outcome::Failed(Fault::ValueTooLarge { bytes: 11, max: 10 }));
}

#[test]
fn a_lowered_value_size_keeps_no_stored_structure_from_being_restored() {
    let rig = limited(Quota { max_value_size: 10, ..Quota::default() });
    let mut value = Vec::new();
    members::append(&mut value, Member { name: b"field", value: b"01234567890" });
    let record = NewRecord { data_type: Kind::Hash, ..New::value(&value).record() };
    let request = |n| rig.request(rig.op("k", Action::Set { n, record: record.clone() }), false, n);
    let too_large = Outcome::Failed(Fault::ValueTooLarge { bytes: 11, max: 10 });
    assert_refused(&rig.engine.execute(&request(1), rig.now).outcomes[0], &too_large);
    let restored = rig.engine.restore(&request(2), rig.now);
    assert!(matches!(restored[..], [Outcome::Stored { .. }]), "{restored:?}");
}

#[test]
fn a_quota_counts_what_is_there_and_what_a_clear_leaves() {
    let mut rig = Rig::new(unlimited());
    (0..20).for_each(|n| rig.put(&format!("k{n}"), b"1"));
    allow(&mut rig, Quota { max_items: 21, ..Quota::default() });
    rig.put("the last one", b"1");
    assert_refused(&rig.set("one more", &New::value(b"1")), &ITEMS);
    assert_eq!(rig.clear(), 21);
    assert_eq!(fill(&mut rig, b"1", &ITEMS), 21);
    allow(&mut rig, Quota::default());
    rig.put("without a quota", b"1");
    allow(&mut rig, Quota { max_items: 22, ..Quota::default() });
    assert_refused(&rig.set("one more", &New::value(b"1")), &ITEMS);
}

/// When another node leads half of the ranges, this node gets half of the quota. The records that it only replicates do
/// not count towards that half.
#[test]
fn a_node_has_the_part_of_the_ranges_that_it_leads() {
    let mut rig = limited(Quota { max_items: 100, ..Quota::default() });
    (0..60).for_each(|n| rig.put(&format!("k{n}"), b"1"));
    let (half, epoch) = (rig.state.ranges.len() / 2, rig.state.ranges[0].epoch);
    let other = NodeId(2);
    for record in &mut rig.state.ranges[half..] {
        let mut member = record.in_sync[0];
        member.node = other;
        record.in_sync.push(member);
        record.primary = Some(other);
        record.epoch.0 += 1;
    }
    rig.apply();
    let mut keys = (0..).map(|n| format!("n{n}"));
    let mut led = || {
        let is_led = |key: &String| usize::from(rig.state.range_of(rig.hash(key)).0) < half;
        keys.by_ref().find(is_led).expect("there are more")
    };
    let names: Vec<String> = (0..60).map(|_| led()).collect();
    let stored = names.iter().filter(|key| matches!(rig.set(key, &New::value(b"1")), Outcome::Stored { .. })).count();
    assert_eq!(rig.stats().items, 50, "{stored} were stored");
    // Give all ranges back to this node. The items that it only replicated then count towards its quota again.
    for record in &mut rig.state.ranges[half..] {
        record.in_sync.truncate(1);
        (record.primary, record.epoch) = (Some(record.in_sync[0].node), epoch);
        record.epoch.0 += 2;
    }
    rig.apply();
    assert!(rig.stats().items > 60);
}

#[test]
fn the_internal_namespace_is_hidden_from_users() {
    let mut rig = Rig::new(unlimited());
    rig.namespace = OWN_NAMESPACE;
    let record = || New { ttl: Ttl::Millis(60_000), ..New::value(b"0") };
    for expected in [20, 40] {
        let (n, new) = (rig.next(), record());
        let outcome = rig.run("address 10.0.0.1", Action::Increment { n, by: 20, initial: 0, record: new.record() });
        let Outcome::Counted { value, ttl_ms, .. } = outcome else { panic!("{outcome:?}") };
        assert_eq!((value, ttl_ms), (expected, Some(60_000)));
    }
    let counts = rig.engine.stats(None, rig.now);
    assert_eq!((counts.total_records, counts.total_bytes), (0, 0));
    assert!(counts.spaces.iter().all(|space| space.namespace != OWN_NAMESPACE));
    assert!(rig.engine.has_space(OWN_NAMESPACE, Backend::Memory));
}
