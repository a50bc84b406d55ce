//! Tests programs and holds on one node: which operations wait, which are refused before the commit, and what can
//! change under a hold.

use std::task::{Context, Poll, Waker};

use ringhold_model::{
    Epoch, RouterId,
    cluster::{ConfigRecord, Quota},
    config::{Backend, CacheConfig},
    value::Kind,
    wire::{
        Action, Allotted, Code, Condition, Fault, FenceRequest, GRANT_MIN_MS, HOLD_MS, NewRecord, PointRequest,
        Program, Step, append_command,
    },
};

use super::rig::{DEFAULT, EPOCH, New, Rig, unlimited};
use crate::{Commit, Execution, Outcome, Place};

/// Encodes semicolon-separated commands as a program.
pub(super) fn packed(commands: &str) -> Vec<u8> {
    let mut packed = Vec::new();
    for command in commands.split(';') {
        let words: Vec<&str> = command.split_whitespace().collect();
        append_command(&mut packed, words[0], &words[1..]);
    }
    packed
}

pub(super) fn program(packed: &[u8]) -> Program<'_> {
    Program { code: Code::Commands(packed), is_resp3: false, is_access: true, seed: 1, value_bytes_max: 1 << 20 }
}

/// Returns a program's replies with spaces in place of line ends, or its error.
pub(super) fn replies(outcome: Outcome) -> Result<String, Fault> {
    match outcome {
        Outcome::Ran { replies, .. } => Ok(String::from_utf8_lossy(&replies).trim_end().replace("\r\n", " ")),
        Outcome::Failed(fault) => Err(fault),
        other => panic!("{other:?}"),
    }
}

pub(super) fn run(rig: &mut Rig, key: &str, commands: &str) -> Result<String, Fault> {
    let n = rig.next();
    replies(rig.run(key, Action::Run { n, program: program(&packed(commands)), when: Vec::new() }))
}

pub(super) fn step(rig: &mut Rig, transaction: u64, key: &str, acquires: bool, step: Step<'_>) -> Outcome {
    let n = rig.next();
    rig.run(key, Action::Transact { n, transaction, acquires, step: Box::new(step) })
}

/// Acquires a key for transaction 1, and stages commands on it.
fn stage(rig: &mut Rig, key: &str, commands: &str) -> Result<String, Fault> {
    replies(step(rig, 1, key, true, Step::Run(program(&packed(commands)))))
}

fn commit(rig: &mut Rig, key: &str) -> Result<bool, Fault> {
    match step(rig, 1, key, false, Step::Commit) {
        Outcome::Committed { has_written, .. } => Ok(has_written),
        other => Err(fault(other)),
    }
}

fn fault(outcome: Outcome) -> Fault {
    let Outcome::Failed(fault) = outcome else { panic!("{outcome:?}") };
    fault
}

fn is_woken(wait: &mut Option<(Commit, u64)>) -> bool {
    let (commit, _) = wait.as_mut().expect("it waits");
    matches!(std::pin::Pin::new(commit).poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(_))
}

fn with_quota(quota: Quota) -> Rig {
    let mut rig = Rig::new(unlimited());
    rig.state.namespaces.get_mut(&DEFAULT).expect("it is there").quota = quota;
    rig.apply();
    rig
}

#[test]
fn a_program_that_passes_a_limit_leaves_nothing_behind() {
    let mut rig = with_quota(Quota { max_value_size: 4, ..Quota::default() });
    assert_eq!(
        run(&mut rig, "h", "hset h a 1; hincrby h a 2; get h; hlen h").as_deref(),
        Ok(":1 :3 -WRONGTYPE Operation against a key holding the wrong kind of value :1")
    );
    assert_eq!(run(&mut rig, "h", "hdel h a; hset h b 12345"), Err(Fault::ValueTooLarge { bytes: 5, max: 4 }));
    assert_eq!(run(&mut rig, "h", "hgetall h").as_deref(), Ok("*2 $1 a $1 3"));
    assert_eq!(run(&mut rig, "h", "del other"), Err(Fault::RunInRouter));
}

#[test]
fn a_retry_gets_the_first_reply_or_learns_that_it_was_applied() {
    let mut rig = Rig::new(unlimited());
    for (bytes, is_kept) in [(1, true), (1_000, true), (300_000, false)] {
        rig.put("k", format!("\"{}\"", "v".repeat(bytes)).as_bytes());
        let (n, code) = (rig.next(), packed("getdel k"));
        let op = rig.op("k", Action::Run { n, program: program(&code), when: Vec::new() });
        let first = replies(rig.send(op.clone(), false, n));
        assert!(first.as_ref().is_ok_and(|reply| reply.ends_with('v')));
        assert_eq!(replies(rig.send(op, true, n)), if is_kept { first } else { Err(Fault::ReplyLost) });
    }
}

#[test]
fn a_staged_write_is_invisible_and_blocks_the_key_until_its_commit() {
    let mut rig = Rig::new(unlimited());
    rig.put("k", b"1");
    assert_eq!(stage(&mut rig, "k", "incr k; incr k").as_deref(), Ok(":2 :3"));
    assert_eq!(fault(rig.run("k", Action::Get)), Fault::Held);
    assert_eq!(fault(rig.set("k", &New::value(b"9"))), Fault::Held);
    assert_eq!(fault(rig.run("k", Action::Claim { n: 99, seen: None, lease_ms: 1 })), Fault::Held);
    assert_eq!(fault(step(&mut rig, 2, "k", true, Step::Hold)), Fault::Held);
    assert_eq!(fault(step(&mut rig, 2, "k", false, Step::Commit)), Fault::HoldLost);
    assert_eq!(commit(&mut rig, "k"), Ok(true));
    assert_eq!(rig.get("k").as_deref(), Some(&b"3"[..]));
}

#[test]
fn a_key_that_a_transaction_only_reads_blocks_writes_but_no_reads_until_it_expires() {
    let mut rig = Rig::new(unlimited());
    assert!(run(&mut rig, "k", "set k 1 px 100").is_ok());
    assert_eq!(stage(&mut rig, "k", "get k; setnx k 2").as_deref(), Ok("$1 1 :0"));
    assert_eq!(rig.get("k").as_deref(), Some(&b"1"[..]));
    assert_eq!(fault(rig.set("k", &New::value(b"9"))), Fault::Held);
    rig.advance(200);
    assert_eq!(fault(rig.run("k", Action::Get)), Fault::Held);
}

#[test]
fn a_hold_ends_with_its_time_or_its_epoch_and_gives_its_room_back() {
    let ends: [fn(&mut Rig); 3] = [
        |rig| rig.advance(HOLD_MS),
        |rig| _ = step(rig, 1, "k", false, Step::Release),
        |rig| {
            rig.state.ranges.iter_mut().for_each(|range| range.epoch = Epoch(EPOCH.0 + 1));
            rig.apply();
        },
    ];
    for end in ends {
        let mut rig = Rig::new(unlimited());
        assert!(stage(&mut rig, "k", "set k 1").is_ok());
        assert_eq!(rig.engine.shared.total.items(), 1);
        end(&mut rig);
        rig.settle();
        assert_eq!((rig.engine.shared.total.items(), rig.engine.shared.total.bytes()), (0, 0));
        assert!(commit(&mut rig, "k").is_err());
        assert_eq!(rig.stats().items, 0);
    }
}

#[test]
fn a_step_that_may_be_a_duplicate_is_never_staged_twice() {
    let mut rig = Rig::new(unlimited());
    assert!(stage(&mut rig, "k", "incr k").is_ok());
    let (n, code) = (rig.next(), packed("incr k"));
    let op =
        rig.op("k", Action::Transact { n, transaction: 1, acquires: false, step: Box::new(Step::Run(program(&code))) });
    assert_eq!(replies(rig.send(op.clone(), true, n)), Err(Fault::HoldLost));
    assert_eq!(replies(rig.send(op.clone(), false, n)).as_deref(), Ok(":2"));
    assert_eq!(replies(rig.send(op, false, n)), Err(Fault::HoldLost));
}

#[test]
fn staged_writes_count_against_the_quota_so_that_no_commit_is_refused() {
    let mut rig = with_quota(Quota { max_items: 2, ..Quota::default() });
    assert!(stage(&mut rig, "a", "set a 1").is_ok() && stage(&mut rig, "b", "set b 1").is_ok());
    assert_eq!(stage(&mut rig, "c", "set c 1"), Err(Fault::OverQuota(Allotted::Items)));
    assert_eq!(fault(rig.set("d", &New::value(b"1"))), Fault::OverQuota(Allotted::Items));
    assert_eq!((commit(&mut rig, "a"), commit(&mut rig, "b")), (Ok(true), Ok(true)));
    assert!(rig.delete("a"));
    rig.put("d", b"1");
}

#[test]
fn a_refused_step_ends_the_steps_of_its_own_transaction_only() {
    let mut rig = with_quota(Quota { max_items: 1, ..Quota::default() });
    rig.put("a", b"1");
    let set = Step::Set(NewRecord::new(b"2", Kind::Bytes));
    let ops = [(1, "new", 10), (1, "a", 11), (2, "a", 12)].map(|(transaction, key, n)| {
        rig.op(key, Action::Transact { n, transaction, acquires: true, step: Box::new(set.clone()) })
    });
    let request = PointRequest { ops: ops.to_vec(), ..rig.request(ops[0].clone(), false, 0) };
    let outcomes = rig.engine.execute(&request, rig.now).outcomes;
    let is_refused = |outcome: &Outcome| matches!(outcome, Outcome::Failed(Fault::OverQuota(_)));
    assert_eq!(outcomes.iter().map(is_refused).collect::<Vec<_>>(), [true, true, false]);
}

#[test]
fn a_held_record_is_neither_evicted_nor_expired() {
    let mut rig = Rig::new(CacheConfig { max_items: 4, ..unlimited() });
    assert!(run(&mut rig, "held", "set held 1 px 100").is_ok());
    assert!(stage(&mut rig, "held", "incr held").is_ok());
    (0..20).for_each(|at| rig.put(&format!("other:{at}"), b"1"));
    rig.advance(200);
    rig.settle();
    assert!(replies(step(&mut rig, 1, "held", false, Step::Run(program(&packed("persist held"))))).is_ok());
    assert_eq!(commit(&mut rig, "held"), Ok(true));
    assert_eq!(rig.get("held").as_deref(), Some(&b"2"[..]));
    assert_eq!((rig.stats().items, rig.engine.shared.total.items()), (4, 4));
}

#[test]
fn a_commit_does_not_bring_back_what_was_invalidated_or_cleared_under_the_hold() {
    let removals: [fn(&mut Rig) -> u64; 2] = [|rig| rig.remove(Some("k"), &[]), Rig::clear];
    for remove in removals {
        let mut rig = Rig::new(unlimited());
        rig.put("k", b"1");
        assert!(stage(&mut rig, "k", "append k 123456789012345678901234567890").is_ok());
        assert_eq!(remove(&mut rig), 1);
        assert_eq!(commit(&mut rig, "k"), Ok(false));
        assert_eq!((rig.get("k"), rig.engine.shared.total.bytes()), (None, 0));
    }
}

#[test]
fn a_new_item_that_is_staged_when_a_removal_passes_is_not_stored() {
    let removals: [fn(&mut Rig) -> u64; 3] =
        [|rig| rig.remove(Some("k*"), &[]), |rig| rig.remove(None, &["t"]), Rig::clear];
    for remove in removals {
        let mut rig = Rig::new(unlimited());
        rig.put("k:replaced", b"0");
        for key in ["k:new", "k:replaced"] {
            step(
                &mut rig,
                1,
                key,
                true,
                Step::Set(NewRecord { tags: vec!["t"], ..NewRecord::new(b"1", Kind::Number) }),
            );
        }
        remove(&mut rig);
        assert_eq!(fault(step(&mut rig, 1, "k:new", false, Step::Hold)), Fault::HoldLost);
        assert!(commit(&mut rig, "k:new").is_ok() && commit(&mut rig, "k:replaced").is_ok());
        assert_eq!((rig.get("k:new"), rig.get("k:replaced"), rig.engine.shared.total.bytes()), (None, None, 0));
    }
}

#[test]
fn a_fence_waits_for_holds_on_the_items_that_it_covers_and_grants_no_new_ones() {
    let mut rig = Rig::new(unlimited());
    let request = FenceRequest {
        id: (RouterId(9), 1),
        namespaces: vec![DEFAULT],
        pattern: Some("p*"),
        tags: vec!["t"],
        lifts: false,
    };
    rig.set("tagged", &New { tags: vec!["t"], ..New::value(b"1") });
    ["page", "other"].into_iter().for_each(|key| rig.put(key, b"1"));
    assert!(stage(&mut rig, "tagged", "del tagged").is_ok() && stage(&mut rig, "other", "get other").is_ok());
    assert_eq!(rig.engine.fence(&request, rig.now), Ok(false));
    assert_eq!(fault(step(&mut rig, 1, "tagged", false, Step::Hold)), Fault::HoldLost, "it is not renewed");
    assert_eq!(commit(&mut rig, "tagged"), Ok(true));
    assert_eq!(rig.engine.fence(&request, rig.now), Ok(true));
    assert_eq!(stage(&mut rig, "page", "get page"), Err(Fault::HoldLost));
    assert!(stage(&mut rig, "pristine", "set pristine 1").is_ok(), "a missing key has nothing to carry");

    rig.advance(HOLD_MS);
    assert!(stage(&mut rig, "page", "get page").is_ok(), "the fence of a dead router ends");
    assert_eq!(rig.engine.fence(&request, rig.now), Ok(false));
    assert_eq!(commit(&mut rig, "page"), Ok(false));
    assert_eq!(rig.engine.fence(&FenceRequest { lifts: true, ..request }, rig.now), Ok(true));
    assert!(stage(&mut rig, "page", "get page").is_ok());
}

#[test]
fn a_fence_waits_for_the_holds_in_every_backend() {
    let mut rig = Rig::new(unlimited());
    let config = CacheConfig { backend: Backend::File, ..unlimited() };
    rig.state.configs.insert((DEFAULT, Backend::File), ConfigRecord { config, version: 1 });
    rig.apply();
    let read = Box::new(Step::Read { pick: None, is_access: true });
    for action in [
        Action::Set { n: rig.next(), record: NewRecord::new(b"1", Kind::Json) },
        Action::Transact { n: rig.next(), transaction: 1, acquires: true, step: read },
    ] {
        let request = PointRequest { backend: Backend::File, ..rig.request(rig.op("page", action), false, 0) };
        let outcomes = rig.engine.execute_steps(&request, Execution::default(), &[], rig.now).outcomes;
        assert!(matches!(outcomes[..], [Outcome::Stored { .. } | Outcome::Hit(_)]), "{outcomes:?}");
    }
    let request = FenceRequest {
        id: (RouterId(9), 1),
        namespaces: vec![DEFAULT],
        pattern: Some("*"),
        tags: vec![],
        lifts: false,
    };
    assert_eq!(rig.engine.fence(&request, rig.now), Ok(false));
}

#[test]
fn a_fence_and_a_write_that_reads_nothing_do_not_wait_for_each_other() {
    let mut rig = Rig::new(unlimited());
    let fence =
        FenceRequest { id: (RouterId(9), 1), namespaces: vec![DEFAULT], pattern: None, tags: vec!["t"], lifts: false };
    for key in ["replaced", "deleted", "compared"] {
        rig.set(key, &New { tags: vec!["t"], ..New::value(b"1") });
    }
    assert_eq!(rig.engine.fence(&fence, rig.now), Ok(true));
    let record = NewRecord::new(b"2", Kind::Bytes);
    assert!(matches!(step(&mut rig, 1, "replaced", true, Step::Set(record.clone())), Outcome::Stored { .. }));
    assert!(matches!(step(&mut rig, 1, "deleted", true, Step::Delete(Vec::new())), Outcome::Deleted { found: true }));
    let compared = NewRecord { when: vec![Condition::Present], ..record };
    assert_eq!(fault(step(&mut rig, 1, "compared", true, Step::Set(compared))), Fault::HoldLost);

    assert_eq!(rig.engine.fence(&fence, rig.now), Ok(true));
    assert!(matches!(step(&mut rig, 1, "replaced", false, Step::HoldAll), Outcome::Miss));
    assert_eq!((commit(&mut rig, "replaced"), commit(&mut rig, "deleted")), (Ok(true), Ok(true)));
}

#[test]
fn a_removal_and_a_repeated_read_do_not_disturb_each_other() {
    let mut rig = Rig::new(unlimited());
    let fence = FenceRequest {
        id: (RouterId(9), 1),
        namespaces: vec![DEFAULT],
        pattern: Some("k"),
        tags: vec![],
        lifts: false,
    };
    rig.put("k", b"1");
    assert_eq!(rig.engine.fence(&fence, rig.now), Ok(true));
    assert!(matches!(step(&mut rig, 1, "k", true, Step::HoldToReread), Outcome::Miss));
    assert_eq!(rig.engine.fence(&fence, rig.now), Ok(true));

    assert_eq!(rig.remove(Some("k"), &[]), 1);
    assert_eq!(rig.get("k"), None);
    assert!(matches!(step(&mut rig, 1, "k", false, Step::HoldAll), Outcome::Miss));
    assert!(matches!(step(&mut rig, 1, "k", false, Step::Read { pick: None, is_access: false }), Outcome::Hit(_)));
    assert_eq!((commit(&mut rig, "k"), rig.get("k")), (Ok(false), None));
}

#[test]
fn an_invalidation_of_the_former_tags_spares_the_item_that_a_transaction_puts_in_its_place() {
    for (commands, left) in [("set k 2", Some(b"2".to_vec())), ("incr k", None)] {
        let mut rig = Rig::new(unlimited());
        rig.set("k", &New { tags: vec!["old"], ..New::value(b"1") });
        assert!(stage(&mut rig, "k", commands).is_ok());
        assert_eq!(rig.remove(None, &["old"]), 1);
        assert_eq!((commit(&mut rig, "k"), rig.get("k")), (Ok(left.is_some()), left));
    }
}

#[test]
fn waiters_get_a_key_in_their_order_and_newcomers_do_not_overtake_them() {
    let mut rig = Rig::new(unlimited());
    assert!(stage(&mut rig, "k", "set k 1").is_ok());
    let hash = rig.hash("k");
    let mut reader = rig.engine.queue_for(hash, None, false, rig.now);
    let mut next = rig.engine.queue_for(hash, None, true, rig.now);
    assert!(!is_woken(&mut reader.wait));
    assert_eq!(commit(&mut rig, "k"), Ok(true));
    assert!(is_woken(&mut reader.wait) && !is_woken(&mut next.wait));
    assert_eq!(fault(step(&mut rig, 3, "k", true, Step::Hold)), Fault::Held);
    assert!(rig.get("k").is_some());
    rig.engine.leave_queue(hash, reader.turn);
    assert!(is_woken(&mut next.wait));
    let acquire = Action::Transact { n: rig.next(), transaction: 2, acquires: true, step: Box::new(Step::Hold) };
    let executed = rig.engine.execute_in_turn(&rig.request(rig.op("k", acquire), false, 1), next.turn, rig.now);
    assert!(matches!(executed.outcomes[..], [Outcome::Miss]));
}

#[test]
fn only_a_renewal_extends_a_hold() {
    for (next, is_extended) in [(Step::Hold, true), (Step::Read { pick: None, is_access: false }, false)] {
        let mut rig = Rig::new(unlimited());
        assert!(stage(&mut rig, "k", "set k 1").is_ok());
        rig.advance(HOLD_MS - 1);
        step(&mut rig, 1, "k", false, next);
        rig.advance(1);
        assert_eq!(matches!(step(&mut rig, 2, "k", true, Step::Hold), Outcome::Failed(Fault::Held)), is_extended);
    }
}

#[test]
fn one_step_renews_all_holds_of_its_own_transaction() {
    let mut rig = Rig::new(unlimited());
    let keys = ["a", "b", "c", "d", "e", "f"];
    keys.iter().for_each(|key| assert!(stage(&mut rig, key, &format!("set {key} 1")).is_ok()));
    step(&mut rig, 2, "other", true, Step::Hold);
    rig.advance(HOLD_MS - 1);
    assert!(matches!(step(&mut rig, 1, "a", false, Step::HoldAll), Outcome::Miss));
    rig.advance(1);
    assert!(matches!(step(&mut rig, 2, "other", false, Step::Hold), Outcome::Failed(Fault::HoldLost)));
    keys.iter().for_each(|key| assert_eq!(commit(&mut rig, key), Ok(true)));
}

#[test]
fn the_queued_transactions_of_a_stalled_router_do_not_block_a_key_one_after_the_other() {
    let mut rig = Rig::new(unlimited());
    assert!(stage(&mut rig, "k", "set k 1").is_ok());
    let mut stalled = rig.engine.queue_for(rig.hash("k"), None, true, rig.now);
    rig.advance(HOLD_MS);
    assert!(rig.get("k").is_none() && is_woken(&mut stalled.wait));
    let acquire = Action::Transact { n: rig.next(), transaction: 2, acquires: true, step: Box::new(Step::Hold) };
    let executed = rig.engine.execute_in_turn(&rig.request(rig.op("k", acquire), false, 1), stalled.turn, rig.now);
    assert!(matches!(executed.outcomes[..], [Outcome::Failed(Fault::HoldLost)]));

    rig.engine.queue_for(rig.hash("k"), None, false, rig.now);
    assert_eq!(stage(&mut rig, "k", "set k 1"), Err(Fault::Held));
    rig.advance(250);
    assert!(stage(&mut rig, "k", "set k 1").is_ok(), "a waiter that never takes its turn loses it");
}

#[test]
fn the_wait_for_a_hold_counts_against_its_time() {
    for (waited_ms, left_ms) in [(1_000, HOLD_MS - 1_000), (HOLD_MS, GRANT_MIN_MS)] {
        let mut rig = Rig::new(unlimited());
        let turn = rig.engine.queue_for(rig.hash("k"), None, true, rig.now).turn;
        let acquire = Action::Transact { n: rig.next(), transaction: 2, acquires: true, step: Box::new(Step::Hold) };
        let (request, execution) =
            (rig.request(rig.op("k", acquire), false, 1), &mut Execution::after_wait(turn, waited_ms));
        rig.engine.execute_slice(&request, execution, (Place::Worker, &|| false), rig.now);
        rig.advance(left_ms - 1);
        assert!(rig.engine.holder(rig.hash("k"), rig.now).is_some());
        rig.advance(1);
        assert_eq!(rig.engine.holder(rig.hash("k"), rig.now), None);
    }
}

#[test]
fn a_range_that_is_to_be_handed_over_finishes_its_holds_and_grants_no_new_ones() {
    let mut rig = Rig::new(unlimited());
    let ranges = [rig.range_of("k")];
    assert!(stage(&mut rig, "k", "set k 1").is_ok());
    assert!(!rig.engine.close_to_holds(&ranges, rig.now));
    assert_eq!(commit(&mut rig, "k"), Ok(true));
    assert!(rig.engine.close_to_holds(&ranges, rig.now));
    assert_eq!(stage(&mut rig, "k", "set k 2"), Err(Fault::HoldLost));
    rig.advance(1_000);
    assert!(stage(&mut rig, "k", "set k 2").is_ok(), "the handover has not come");
}
