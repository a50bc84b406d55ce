//! Shows that the checker rejects bad histories, and accepts the exceptions that the manual makes.

use std::time::Duration;

use ringhold_harness::oracle::items::{
    Change, Edit, Fact, History, Operation, Outage, Rules,
    Strategy::{self, Behind, Plain, Through},
    Ttl, Written,
};

const FROM_DISK: Rules = Rules { is_in_memory: true, evicts: false, acknowledges_from_memory: false };
const FROM_MEMORY: Rules = Rules { acknowledges_from_memory: true, ..FROM_DISK };

enum Step {
    Done(Change),
    InDoubt(Change),
    Seen(Fact),
    Wait(u64),
    Crash,
    /// A crash of nodes whose disks have hung from the start.
    CrashAfterStall,
    Stop,
}
use Step::{Crash, CrashAfterStall, Done, InDoubt, Seen, Stop, Wait};

fn item(value: &str, strategy: Strategy, ttl: u64) -> Change {
    Change::Set(Written { value: value.into(), ttl: Ttl::Seconds(ttl), tag: Some(value.into()), strategy })
}

fn set(value: &str, strategy: Strategy) -> Step {
    Done(item(value, strategy, 0))
}

fn is_accepted<'a>(rules: Rules, steps: impl IntoIterator<Item = &'a Step>) -> bool {
    let (mut history, mut now) = (History::new(rules), Duration::ZERO);
    steps.into_iter().all(|step| {
        let (mut before, mut change) = (Vec::new(), Change::Nothing);
        match step {
            Done(made) | InDoubt(made) => change = made.clone(),
            Seen(fact) => before.push(fact.clone()),
            Wait(seconds) => now += Duration::from_secs(*seconds),
            Crash => history.suffer(Outage::Crash(now)),
            CrashAfterStall => history.suffer(Outage::Crash(Duration::ZERO)),
            Stop => history.suffer(Outage::Stop),
        }
        let is_in_doubt = matches!(step, InDoubt(_));
        history.record(&Operation { begin: now, end: now, before, change, after: Vec::new(), is_in_doubt }).is_ok()
    })
}

/// Returns what a read may find after the stored value `1` and then `steps`.
fn readable(rules: Rules, steps: &[Step]) -> Vec<&'static str> {
    let is_readable = |value: &&str| {
        let fact = if *value == "miss" { Fact::Exists(false) } else { Fact::Value((*value).into()) };
        is_accepted(rules, [set("1", Through)].iter().chain(steps).chain(&[Seen(fact)]))
    };
    ["1", "2", "3", "miss"].into_iter().filter(is_readable).collect()
}

#[test]
fn a_stored_item_survives_a_crash_and_a_deleted_one_stays_gone() {
    assert_eq!(readable(FROM_DISK, &[set("2", Behind), Crash]), ["2"]);
    assert_eq!(readable(Rules::default(), &[set("2", Plain), Crash]), ["2"]);
    assert_eq!(readable(FROM_DISK, &[Done(Change::Delete), Crash]), ["miss"]);
}

#[test]
fn an_item_without_a_row_may_be_lost_but_never_gives_way_to_an_older_one() {
    assert_eq!(readable(FROM_DISK, &[set("2", Plain)]), ["2"]);
    assert_eq!(readable(FROM_DISK, &[set("2", Plain), Crash]), ["2", "miss"]);
    assert_eq!(readable(FROM_DISK, &[set("2", Plain), Stop, Seen(Fact::Exists(false))]), ["miss"]);
    let small = Rules { evicts: true, ..FROM_DISK };
    assert_eq!(readable(small, &[set("2", Plain)]), ["2", "miss"]);
    assert_eq!(readable(small, &[]), ["1"]);
}

#[test]
fn acknowledging_from_memory_loses_only_the_last_writes_before_a_crash() {
    assert_eq!(readable(FROM_MEMORY, &[set("2", Behind), Wait(3), set("3", Behind), Crash]), ["2", "3"]);
    assert_eq!(readable(FROM_MEMORY, &[set("2", Behind), Wait(9), CrashAfterStall]), ["1", "2"]);
    assert_eq!(readable(FROM_MEMORY, &[set("2", Behind), Wait(3), set("3", Behind), CrashAfterStall]), ["2", "3"]);
    assert_eq!(readable(FROM_MEMORY, &[set("2", Behind), Stop]), ["2"]);
    assert_eq!(readable(FROM_MEMORY, &[set("2", Behind), set("3", Through), Crash]), ["3"]);
    assert_eq!(readable(FROM_MEMORY, &[Done(Change::Delete), set("2", Behind), Crash]), ["2", "miss"]);
    assert_eq!(readable(FROM_MEMORY, &[set("2", Behind), Done(Change::Invalidate("1".into())), Crash]), ["2", "miss"]);
}

#[test]
fn a_write_with_an_unknown_outcome_takes_effect_at_most_once() {
    let increment = || InDoubt(Change::Edit(Edit::Add(1), Through));
    assert_eq!(readable(FROM_DISK, &[increment(), Seen(Fact::Value("1".into()))]), ["1", "2"]);
    assert_eq!(readable(FROM_DISK, &[increment(), Seen(Fact::Value("2".into()))]), ["2"]);
    assert_eq!(readable(FROM_DISK, &[increment(), Seen(Fact::Value("2".into())), set("3", Through), Crash]), ["3"]);
}

#[test]
fn an_item_expires_on_time_and_uncovers_nothing() {
    assert_eq!(readable(FROM_DISK, &[Done(item("2", Behind, 10)), Crash, Wait(5)]), ["2"]);
    assert_eq!(readable(FROM_DISK, &[Done(item("2", Behind, 10)), Crash, Wait(15)]), ["miss"]);
}

#[test]
fn a_wrong_ttl_tag_or_strategy_is_a_violation() {
    let accepts = |fact| is_accepted(FROM_DISK, &[Done(item("1", Plain, 600)), Wait(100), Seen(fact)]);
    assert!(accepts(Fact::Ttl(Some(500))));
    for fact in [Fact::Ttl(Some(600)), Fact::Ttl(Some(400)), Fact::Ttl(None), Fact::Tag(None), Fact::Strategy(Through)]
    {
        assert!(!accepts(fact.clone()), "{fact:?}");
    }
}
