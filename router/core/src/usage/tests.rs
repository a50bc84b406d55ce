use std::{cell::Cell, sync::Arc, time::Duration};

use futures_util::future::join_all;
use ringhold_rpc::{
    Deadline,
    fair::{Share, worker_runtime},
    thread_cpu_time,
};

use super::{reservation::Holder, *};
use crate::{identity::Caller, view::ViewCell};

const MIB: usize = 1 << 20;

fn usage() -> Arc<Usage> {
    Usage::new(ViewCell::default(), 96 * MIB)
}

/// Returns a reservation of a new connection in the namespace with this id.
fn connection(usage: &Arc<Usage>, namespace: u64, mebibytes: usize) -> Result<Reservation, OutOfMemory> {
    let account = usage.account((Share(namespace), "name"), None);
    let mut reservation = Reservation::of(Some(Holder::new(usage.clone(), account)));
    reservation.resize(mebibytes * MIB).map(|()| reservation)
}

#[test]
fn when_the_budget_is_short_only_the_largest_namespace_is_refused() {
    let usage = usage();
    let _large = [connection(&usage, 1, 30).unwrap(), connection(&usage, 1, 30).unwrap()];
    assert_eq!(connection(&usage, 1, 10).unwrap_err(), OutOfMemory { limit: 96 * MIB });
    let _other = connection(&usage, 2, 29).unwrap();
    // The rest of the budget is kept for namespaces that hold little.
    assert!(connection(&usage, 2, 2).is_err());
    let little: Vec<_> = (3..20).map_while(|namespace| connection(&usage, namespace, 1).ok()).collect();
    assert_eq!(little.len(), 7);
}

#[test]
fn a_connection_that_is_alone_may_use_nearly_everything() {
    let usage = usage();
    let mut alone = connection(&usage, 1, 60).unwrap();
    assert_eq!(alone.resize(90 * MIB), Ok(()));
    assert!(alone.resize(91 * MIB).is_err());
    assert_eq!(alone.bytes(), 90 * MIB);
    drop(alone);
    assert!(usage.report().iter().all(|used| used.bytes == 0));
}

#[tokio::test(start_paused = true)]
async fn a_reservation_can_wait_for_memory() {
    let usage = usage();
    let (large, mut waiting) = (connection(&usage, 1, 60).unwrap(), connection(&usage, 1, 0).unwrap());
    let second = Duration::from_secs(1);
    assert!(waiting.resize_by(20 * MIB, Deadline::after(second)).await.is_err());
    let release = async {
        tokio::time::sleep(second).await;
        drop(large);
    };
    let (resized, ()) = tokio::join!(waiting.resize_by(20 * MIB, Deadline::after(2 * second)), release);
    assert_eq!(resized, Ok(()));
}

#[tokio::test]
async fn a_request_holds_memory_until_it_or_its_step_ends() {
    let usage = usage();
    let held = || usage.report().iter().map(|used| used.bytes).sum::<usize>() / MIB;
    let request = async {
        hold(2 * MIB).unwrap();
        let step = scope();
        hold(3 * MIB).unwrap();
        assert!(hold(90 * MIB).is_err());
        assert_eq!(held(), 5);
        drop(step);
        assert_eq!(held(), 2);
        end_request();
        assert_eq!(held(), 0);
        hold(MIB).unwrap();
    };
    usage.meter(None, request).await;
    assert_eq!(held(), 0, "a connection that ends releases everything");
}

#[tokio::test]
async fn namespaces_that_do_not_exist_share_one_account() {
    let (usage, caller) = (usage(), Caller::anyone([192, 0, 2, 1].into()));
    for name in ["one", "two"] {
        usage.meter(None, async { assign(name, &caller) }).await;
    }
    let mut accounts: Vec<_> = usage.report().into_iter().map(|used| (used.namespace, used.caller)).collect();
    accounts.sort();
    assert_eq!(accounts, [(String::new(), String::new()), (String::new(), "address 192.0.2.1".into())]);
}

#[tokio::test]
async fn work_on_a_blocking_thread_counts_for_the_command_that_waits_for_it() {
    const WORK: Duration = Duration::from_millis(50);
    let command = async {
        off_worker(|| {
            let start = thread_cpu_time();
            while thread_cpu_time() < start + WORK + Duration::from_millis(1) {}
        })
        .await;
        meter::with_meter(|meter| meter.tally.busy_ns)
    };
    assert!(usage().meter(None, command).await >= Some(WORK.as_nanos() as u64));
}

#[tokio::test]
async fn a_thread_that_does_not_run_uses_no_cpu_time() {
    const STALL: Duration = Duration::from_millis(200);
    let command = async {
        std::thread::sleep(STALL);
        pause().await;
        off_worker(|| std::thread::sleep(STALL)).await;
        meter::with_meter(|meter| meter.tally.busy_ns)
    };
    assert!(usage().meter(None, command).await.unwrap() < STALL.as_nanos() as u64 / 2);
}

/// Waits for memory in a new connection, keeps it for a second, and returns how long it waited.
async fn upload(usage: &Arc<Usage>, mebibytes: usize) -> Result<u64, OutOfMemory> {
    let request = async {
        let start = tokio::time::Instant::now();
        hold_in_turn(mebibytes * MIB).await?;
        let waited = start.elapsed().as_secs();
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(waited)
    };
    usage.meter(None, request).await
}

#[tokio::test(start_paused = true)]
async fn requests_wait_for_memory_and_a_large_one_does_not_block_the_small() {
    let usage = usage();
    let waits = join_all([30, 30, 60, 1, 30].map(|mebibytes| upload(&usage, mebibytes))).await;
    assert_eq!(waits, [0, 0, 1, 0, 2].map(Ok));
    assert_eq!(usage.overload().warnings(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_small_request_passes_many_large_ones_at_once() {
    let usage = usage();
    let _held = connection(&usage, Share::NO_NAMESPACE.0, 50).unwrap();
    let waits = join_all([30; 20].into_iter().chain([1]).map(|mebibytes| upload(&usage, mebibytes))).await;
    assert_eq!(waits[20], Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_small_request_passes_many_large_ones_once_it_fits() {
    let usage = usage();
    let mut held = connection(&usage, Share::NO_NAMESPACE.0, 63).unwrap();
    let releasing = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        held.resize_anyway(50 * MIB);
    };
    let uploads = join_all([30; 20].into_iter().chain([2]).map(|mebibytes| upload(&usage, mebibytes)));
    assert_eq!(tokio::join!(uploads, releasing).0[20], Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_another_client_leaves_the_wait_for_memory_whole() {
    let (usage, waited) = (usage(), Duration::from_secs(4));
    let reading = async {
        meter::with_meter(|meter| meter.asked_ns = meter.since_ns - waited.as_nanos() as u64);
        requests::note_wait(waited);
        hold_in_turn(30 * MIB).await
    };
    assert_eq!(tokio::join!(biased; upload(&usage, 55), usage.meter(None, reading)), (Ok(0), Ok(())));
}

#[tokio::test(start_paused = true)]
async fn requests_that_hold_memory_do_not_wait_for_each_other() {
    let usage = usage();
    let grow = async || {
        hold_in_turn(4 * MIB).await?;
        tokio::task::yield_now().await;
        hold_in_turn(10 * MIB).await?;
        tokio::time::sleep(Duration::from_millis(100)).await;
        Ok(usage.budget.used())
    };
    let used: Result<Vec<_>, OutOfMemory> =
        join_all([(); 16].map(|()| usage.meter(None, grow()))).await.into_iter().collect();
    assert!(used.unwrap().into_iter().all(|used| used <= 80 * MIB), "the last sixth is left to other namespaces");
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_needs_much_lets_those_finish_that_need_little() {
    let usage = usage();
    let grow = async |held: usize, after_ms: u64, more: usize| {
        hold_in_turn(held * MIB).await?;
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
        hold_in_turn(more * MIB).await
    };
    let requests = [(1, 1, 31)].into_iter().chain([(4, 2, 6); 15]);
    let outcomes = join_all(requests.map(|(held, after_ms, more)| usage.meter(None, grow(held, after_ms, more)))).await;
    assert_eq!(outcomes, [const { Ok(()) }; 16]);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_holds_memory_waits_for_those_that_are_running() {
    let (usage, start) = (usage(), tokio::time::Instant::now());
    let grow = async {
        hold_in_turn(4 * MIB).await?;
        hold_in_turn(10 * MIB).await.map(|()| start.elapsed().as_secs())
    };
    assert_eq!(tokio::join!(biased; upload(&usage, 55), usage.meter(None, grow)), (Ok(0), Ok(1)));
}

thread_local! {
    /// The mebibytes that the process of a [`measured`] router has allocated.
    static ALLOCATED: Cell<usize> = const { Cell::new(500) };
}

fn measured() -> Arc<Usage> {
    let usage = usage();
    usage.measure_with(|| ALLOCATED.get() * MIB);
    usage
}

fn allocate(mebibytes: isize) {
    ALLOCATED.set(ALLOCATED.get().strict_add_signed(mebibytes));
}

#[test]
fn memory_that_nobody_has_reserved_counts_while_it_is_allocated() {
    let usage = measured();
    let _held = connection(&usage, 1, 30).unwrap();
    allocate(30);
    assert!(connection(&usage, 1, 30).is_ok(), "what is reserved and allocated counts once");
    allocate(30);
    assert!(connection(&usage, 1, 10).is_err());
    assert!(!connection(&usage, 1, 0).unwrap().grow_if_plentiful(MIB));
    assert!(connection(&usage, 2, 10).is_ok(), "another namespace still gets memory");
    allocate(-30);
    assert!(connection(&usage, 1, 10).is_ok());
}

#[test]
fn some_requests_go_on_although_connections_make_the_budget_short() {
    let usage = measured();
    allocate(70);
    let running: Vec<_> = (0..20).map_while(|_| connection(&usage, 1, 2).ok()).collect();
    assert_eq!(running.len(), 4);
}

#[test]
fn an_admitted_request_goes_on_until_the_budget_is_nearly_used() {
    let usage = measured();
    let (admitted, _other) = (connection(&usage, 1, 30).unwrap(), connection(&usage, 1, 30).unwrap());
    allocate(75);
    assert!(admitted.check().is_err() && admitted.check_admitted().is_ok());
    allocate(10);
    assert!(admitted.check_admitted().is_err());
}

#[tokio::test(start_paused = true)]
async fn a_request_notices_that_unreserved_memory_was_freed() {
    let usage = measured();
    allocate(90);
    let freeing = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        allocate(-90);
    };
    assert_eq!(tokio::join!(upload(&usage, 10), freeing).0, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn new_connections_wait_only_while_nothing_but_the_reserve_is_left() {
    let usage = measured();
    let has_room = async || tokio::time::timeout(Duration::from_secs(60), usage.await_room_for_buffers()).await.is_ok();
    allocate(90);
    assert!(has_room().await);
    allocate(1);
    assert!(!has_room().await);
}

#[tokio::test]
async fn a_body_is_promised_its_frames_for_as_long_as_it_exists() {
    let usage = measured();
    let request = async {
        let body = Promise::for_frames(vec![0; MIB].into());
        let value = body.slice(..10);
        drop(body);
        assert_eq!(usage.budget.used(), MIB);
        drop(value);
        assert_eq!(usage.budget.used(), 0);
    };
    usage.meter(None, request).await;
}

#[tokio::test]
async fn operations_count_on_top_of_the_measurement_until_they_end() {
    let usage = measured();
    let request = async {
        allocate(40);
        let operations = Promise::try_operations(20 * MIB / OPERATION_BYTES).unwrap();
        assert_eq!(usage.budget.used(), 60 * MIB);
        assert!(connection(&usage, Share::NO_NAMESPACE.0, 10).is_err());
        drop(operations);
        assert_eq!(usage.budget.used(), 40 * MIB);
    };
    usage.meter(None, request).await;
}

#[tokio::test(start_paused = true)]
async fn a_request_that_can_never_fit_is_refused_at_once() {
    let (usage, start) = (usage(), tokio::time::Instant::now());
    assert!(upload(&usage, 91).await.is_err());
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_queue_for_memory_that_misses_its_deadlines_is_trimmed() {
    let usage = usage();
    // Two requests fit at a time, and ten arrive each second.
    let arrive = async |n: u32| {
        tokio::time::sleep(n * Duration::from_millis(100)).await;
        upload(&usage, 30).await
    };
    let waits = join_all((0..200).map(arrive)).await;
    let late: Vec<_> = waits[100..].iter().flatten().collect();
    assert!(late.len() >= 19 && late.iter().all(|waited| **waited <= 1), "{late:?}");
    assert!(usage.overload().warnings()[0].contains("RINGHOLD_ROUTER_MEMORY"));
}

#[tokio::test(start_paused = true)]
async fn clients_count_as_hanging_up_only_if_most_slow_requests_were_given_up() {
    /// Returns the verdict after each of some connections has answered some requests that took `took_ms`.
    async fn verdict(connections: usize, requests: usize, took_ms: u64, has_hung_up: bool) -> bool {
        let usage = usage();
        let connection = async |number: usize| {
            for _ in 0..requests {
                tokio::time::sleep(Duration::from_millis(20 * (number as u64 + 1))).await;
                meter::with_meter(|meter| meter.asked_ns = meter.since_ns - took_ms * 1_000_000);
                before_response(|| has_hung_up);
            }
        };
        join_all((0..connections).map(|number| usage.meter(None, connection(number)))).await;
        usage.meter(None, async { shedding().1 }).await
    }
    assert!(verdict(20, 1, 100, true).await);
    assert!(!verdict(20, 1, 100, false).await, "they wait");
    assert!(!verdict(20, 1, 10, true).await, "they only close their side after the request");
    assert!(!verdict(1, 100, 100, true).await, "one pipeline is one client");
}

#[test]
fn a_standing_queue_is_reported_although_nothing_is_refused() {
    /// The time for which each request keeps the worker from all others.
    const WORK: Duration = Duration::from_millis(100);
    let usage = usage();
    let client = async |usage: Arc<Usage>| {
        for _ in (0..10).take_while(|_| usage.overload().warnings().is_empty()) {
            admit(true).await.expect("the wait is within the timeout");
            std::thread::sleep(WORK);
        }
    };
    let runtime = worker_runtime(tokio::runtime::Builder::new_current_thread().enable_time()).unwrap();
    let clients =
        (0..15).map(|_| usage.clone()).map(|usage| async move { usage.meter(None, client(usage.clone())).await });
    for ended in runtime.block_on(join_all(clients.map(|client| runtime.spawn(client)))) {
        ended.unwrap();
    }
    let warnings = usage.overload().warnings();
    assert!(
        matches!(&warnings[..], [text] if text.contains("wait for a second") && text.contains("add routers")),
        "{warnings:?}"
    );
}
