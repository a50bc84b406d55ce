//! Tests that the eviction order survives a change of primary and a warm restart.

use std::ops::Range;

use ringhold_model::{
    Epoch,
    config::{CacheConfig, Strategy},
    wire::{Action, Ttl},
};

use super::{
    policies::check_lists,
    rig::{DEFAULT, LISTS, ME, New, Rig, unlimited},
};
use crate::{Engine, Loader, Options, Outcome};

const RECORDS: u64 = 900;
/// The records that are written first and read last.
const HOT: Range<u64> = 0..50;

fn options() -> Options {
    Options { shards: 4, ..Options::new(4) }
}

fn key(n: u64) -> String {
    format!("k{n:04}")
}

/// Returns a full cache whose records were written in the order of their numbers, at an uneven rate.
fn filled(strategy: Strategy) -> Rig {
    let mut rig = Rig::with(options(), CacheConfig { strategy, max_items: RECORDS, ..unlimited() });
    for n in 0..RECORDS {
        rig.advance(if n < 200 { 50 } else { 2 });
        rig.put(&key(n), b"1");
        if n % 10 == 0 {
            rig.settle();
        }
    }
    HOT.chain(HOT).for_each(|n| drop(rig.get(&key(n))));
    rig.advance(10);
    rig
}

fn kept(rig: &Rig, numbers: Range<u64>) -> usize {
    numbers.filter(|n| matches!(rig.run_in_epoch(&key(*n), Action::Peek), Outcome::Hit(_))).count()
}

/// Evicts a third of the records after `change`, and checks which are left.
fn check_order_after(change: impl Fn(&mut Rig)) {
    for strategy in LISTS {
        let mut rig = filled(strategy);
        change(&mut rig);
        rig.settle();
        check_lists(&rig);
        rig.configure(DEFAULT, CacheConfig { strategy, max_items: 600, ..unlimited() });
        rig.settle();
        let hot = if matches!(strategy, Strategy::Fifo | Strategy::Ttl) { 0 } else { 50 };
        assert_eq!(kept(&rig, HOT), hot, "{strategy}: hot records");
        // S3-FIFO's order depends on the queue that a record was in, which only its primary knows.
        if strategy != Strategy::S3Fifo {
            assert_eq!((kept(&rig, 50..270), kept(&rig, 380..870)), (0, 490), "{strategy}: old and recent records");
        }
    }
}

#[test]
fn records_of_new_ranges_take_their_places_among_the_others() {
    check_order_after(|rig| {
        for step in [3, 2, 1] {
            rig.lead(|range| range % step == 0);
            rig.settle();
        }
    });
}

#[test]
fn the_eviction_order_survives_a_warm_restart() {
    check_order_after(|rig| {
        let saved_at = rig.now;
        rig.advance(5_000);
        let mut loader = Loader::new(Engine::new(options()), &rig.state, ME, 5_000, rig.now);
        rig.engine.save(saved_at, |part| loader.add(part.clone()).ok_or(())).unwrap();
        rig.engine = loader.finish();
        rig.state.ranges.iter_mut().for_each(|record| record.epoch = Epoch(11));
        rig.apply();
    });
}

#[test]
fn writes_evict_old_records_before_any_background_work_is_done() {
    let mut rig = filled(Strategy::Lru);
    rig.lead(|_| false);
    rig.settle();
    rig.lead(|_| true);
    (RECORDS..RECORDS + 100).for_each(|n| rig.put_in_epoch(&key(n), &New::value(b"1")));
    assert_eq!((kept(&rig, HOT), kept(&rig, 700..RECORDS + 100)), (50, 300));
    rig.settle();
    check_lists(&rig);
}

#[test]
fn records_expire_although_roles_and_records_change_while_they_are_being_listed() {
    for strategy in LISTS {
        let mut rig = Rig::with(Options { shards: 1, ..options() }, CacheConfig { strategy, ..unlimited() });
        let new = New { ttl: Ttl::Millis(1_000), ..New::value(b"1") };
        (0..RECORDS).for_each(|n| rig.put_in_epoch(&key(n), &new));
        for round in 0..30 {
            let is_led = |range: usize| !(range + round / 4).is_multiple_of(3);
            rig.lead(is_led);
            rig.advance(1);
            rig.engine.relist_one();
            for key in (round as u64..RECORDS).step_by(29).map(key) {
                if is_led(usize::from(rig.range_of(&key).0)) {
                    if round % 2 == 0 {
                        let n = rig.next();
                        rig.run_in_epoch(&key, Action::Delete { n, when: Vec::new() });
                    }
                    rig.put_in_epoch(&key, &new);
                }
            }
        }
        rig.lead(|_| true);
        rig.settle();
        check_lists(&rig);
        rig.advance(1_000);
        rig.settle();
        assert_eq!(rig.engine.occupancy(), (0, 0), "{strategy}");
    }
}
