//! Calls over a link that carries 1 MB per second in each direction, on a paused clock.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use ringhold_model::wire::{Fault, Method};
use ringhold_rpc::{
    BoxedStream, CallError, Caller, CallerOptions, Connector, Deadline, PendingCall, Probes, fair::Share,
    overload::Queueing,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, duplex, split},
    time::{Instant, sleep},
};
use tokio_util::task::TaskTracker;

use crate::support::{
    DEFERRED_ZEROS, ECHO, LOCKING_ZEROS, NODE, Net, PIPELINED_ZEROS, SHEDDABLE_ZEROS, SPLICED_ECHO, Server,
    TestService, ZEROS, hello,
};

const BYTES: usize = 100_000;
const TIMEOUT: Duration = Duration::from_secs(5);

struct Narrow {
    inner: Arc<dyn Connector>,
    tasks: TaskTracker,
    sent: Arc<AtomicUsize>,
}

impl Connector for Narrow {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let (own, near) = duplex(10_000);
            let (near, far) = (split(near), split(self.inner.connect(address).await?));
            self.tasks.spawn(forward(near.0, far.1, self.sent.clone()));
            self.tasks.spawn(forward(far.0, near.1, Arc::default()));
            Ok(Box::new(own) as BoxedStream)
        })
    }
}

async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    count: Arc<AtomicUsize>,
) -> io::Result<()> {
    let mut chunk = vec![0; 10_000];
    while let bytes @ 1.. = from.read(&mut chunk).await? {
        sleep(Duration::from_micros(bytes as u64)).await;
        count.fetch_add(bytes, SeqCst);
        to.write_all(&chunk[..bytes]).await?;
    }
    Ok(())
}

struct Fixture {
    net: Net,
    service: Arc<TestService>,
    caller: Caller,
    sent: Arc<AtomicUsize>,
    _server: Server,
}

impl Fixture {
    async fn start() -> Self {
        let (net, service, sent) = (Net::memory(), TestService::new(), Arc::<AtomicUsize>::default());
        let server = net.serve(&service).await;
        let narrow = Narrow { inner: net.connector(), tasks: TaskTracker::new(), sent: sent.clone() };
        let caller = Caller::new(CallerOptions::new(&server.address, hello()), Arc::new(narrow));
        caller.call(ECHO, "connected", Deadline::after(TIMEOUT)).await.unwrap();
        Self { net, service, caller, sent, _server: server }
    }

    /// Starts a call, and splices the second half of its body.
    fn call(&self, method: Method, body: &[u8], may_shed: bool) -> PendingCall {
        let (copied, shared) = body.split_at(body.len() / 2);
        let call = self.caller.start((method, None), (Deadline::after(TIMEOUT), None), |out, splices| {
            out.extend_from_slice(copied);
            splices.push(out.len(), Bytes::copy_from_slice(shared));
            Ok(())
        });
        call.inspect(|call| {
            if may_shed {
                call.allow_shedding()
            }
        })
        .unwrap()
    }

    /// Makes a call that may be shed, after a delay. Either its request or its response has `bytes`, and calls of the same
    /// size belong to one tenant. Returns how long it took.
    async fn transfer(&self, direction: Direction, bytes: usize, delay_ms: u64) -> Result<Duration, CallError> {
        sleep(Duration::from_millis(delay_ms)).await;
        let (method, body) = match direction {
            Direction::Up | Direction::PipelineUp => (ZEROS, vec![0; bytes]),
            Direction::DeferredDown => (DEFERRED_ZEROS, (bytes as u64).to_le_bytes().to_vec()),
            Direction::PipelineDown => (PIPELINED_ZEROS, (bytes as u64).to_le_bytes().to_vec()),
            Direction::LockingDown => (LOCKING_ZEROS, (bytes as u64).to_le_bytes().to_vec()),
            Direction::Down => (SHEDDABLE_ZEROS, (bytes as u64).to_le_bytes().to_vec()),
        };
        let is_pipeline = matches!(direction, Direction::PipelineUp | Direction::PipelineDown | Direction::LockingDown);
        let queueing = Queueing { may_shed: true, is_pipeline, ..Queueing::of(Share(bytes as u64)) };
        let (start, times) = (Instant::now(), (Deadline::after(TIMEOUT), None));
        let call = self.caller.start((method, Some(queueing)), times, |out, _| {
            out.extend_from_slice(&body);
            Ok(())
        })?;
        call.allow_shedding();
        call.await.map(|_| start.elapsed())
    }
}

#[derive(Clone, Copy, Debug)]
enum Direction {
    Up,
    Down,
    DeferredDown,
    PipelineUp,
    PipelineDown,
    LockingDown,
}

#[tokio::test(start_paused = true)]
async fn only_requests_that_allow_it_are_shed_and_none_of_those_is_executed() {
    let fixture = Fixture::start().await;
    let outcomes = join_all((0..80).map(|n| fixture.call(ECHO, &vec![n; BYTES], n % 10 != 0))).await;
    for (n, outcome) in (0..).zip(outcomes) {
        let body = Bytes::from(vec![n; BYTES]);
        match outcome {
            Ok(response) => assert!(response == body && (n < 44 || n % 10 == 0), "{n}"),
            Err(error) => {
                assert_eq!(error, CallError::Overloaded);
                assert!(n > 38 && n % 10 != 0 && !fixture.service.seen.lock().contains(&body), "{n}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_that_fits_its_timeout_is_served() {
    for direction in [Direction::Up, Direction::Down] {
        let fixture = Fixture::start().await;
        let outcomes = join_all((0..35).map(|n| fixture.transfer(direction, BYTES, 5 * n))).await;
        assert_eq!(outcomes.into_iter().find(Result::is_err), None, "{direction:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_fixed_number_of_large_transfers_fails_nothing() {
    for direction in [Direction::Up, Direction::Down] {
        let fixture = Fixture::start().await;
        let job = async |number: u64| {
            for file in 0..10 {
                let delay_ms = if file == 0 { 50 * number } else { 0 };
                fixture.transfer(direction, 4 * BYTES, delay_ms).await.unwrap();
            }
        };
        join_all((0..8).map(job)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_surge_fills_the_link_spares_a_quiet_tenant_and_ends_at_once() {
    for direction in [Direction::Up, Direction::Down] {
        let fixture = Fixture::start().await;
        let surge = join_all((0..500).map(|n| fixture.transfer(direction, BYTES, 20 * n)));
        let quiet = join_all((0..200).map(|n| fixture.transfer(direction, 100, 50 * n)));
        let after = join_all((0..20).map(|n| fixture.transfer(direction, BYTES, 11_000 + 200 * n)));
        let (surge, quiet, after) = tokio::join!(surge, quiet, after);
        let errors: Vec<_> = surge.into_iter().filter_map(Result::err).collect();
        let is_shed = |error: &CallError| matches!(error, CallError::Overloaded | CallError::Fault(Fault::Overloaded));
        assert!(errors.len() <= 410 && errors.iter().all(is_shed), "{direction:?}: {} {errors:?}", errors.len());
        let is_late = |outcome: &Result<Duration, _>| !outcome.as_ref().is_ok_and(|time| time.as_millis() < 500);
        assert_eq!(quiet.into_iter().chain(after).find(is_late), None, "{direction:?}");
    }
}

/// Makes small calls for ten seconds, and returns the first that fails or is slow.
async fn first_late_call(fixture: &Fixture) -> Option<Result<Duration, CallError>> {
    let outcomes = join_all((0..200).map(|n| fixture.transfer(Direction::Down, 100, 50 * n))).await;
    outcomes.into_iter().find(|outcome| !outcome.as_ref().is_ok_and(|time| time.as_millis() < 500))
}

#[tokio::test(start_paused = true)]
async fn neither_a_large_response_nor_a_burst_of_them_delays_another_tenant() {
    for direction in [Direction::Down, Direction::DeferredDown] {
        for (count, bytes) in [(1, 35 * BYTES), (35, BYTES)] {
            let fixture = Fixture::start().await;
            let large = join_all((0..count).map(|_| fixture.transfer(direction, bytes, 0)));
            let (large, late) = tokio::join!(large, first_late_call(&fixture));
            assert_eq!((large.into_iter().find(Result::is_err), late), (None, None), "{direction:?}, {count}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_fills_the_servers_memory_delays_no_write_of_another_tenant() {
    let fixture = Fixture::start().await;
    let large = fixture.transfer(Direction::PipelineDown, 400 * BYTES, 0);
    let writes = join_all((0..200).map(|n| fixture.transfer(Direction::DeferredDown, 2_000, 50 * n)));
    let (large, writes) = tokio::join!(large, writes);
    let is_late = |outcome: &Result<Duration, _>| !outcome.as_ref().is_ok_and(|time| time.as_millis() < 500);
    assert_eq!((large.err(), writes.into_iter().find(is_late)), (None, None));
}

#[tokio::test(start_paused = true)]
async fn responses_of_calls_with_locks_delay_no_write_of_another_tenant() {
    let fixture = Fixture::start().await;
    let large = join_all((0..8).map(|_| fixture.transfer(Direction::LockingDown, 250 * BYTES, 0)));
    let writes = join_all((0..80).map(|n| fixture.transfer(Direction::DeferredDown, 2_000, 50 * n)));
    let (_, writes) = tokio::join!(large, writes);
    let is_late = |outcome: &Result<Duration, _>| !outcome.as_ref().is_ok_and(|time| time.as_millis() < 500);
    assert_eq!(writes.into_iter().find(is_late), None);
}

#[tokio::test(start_paused = true)]
async fn many_reads_that_wait_at_the_server_get_no_call_of_another_tenant_refused() {
    let fixture = Fixture::start().await;
    let surge = join_all((0..2_000).map(|n| fixture.transfer(Direction::Down, BYTES, 5 * n)));
    assert_eq!(tokio::join!(surge, first_late_call(&fixture)).1, None);
}

#[tokio::test(start_paused = true)]
async fn responses_in_parts_arrive_intact() {
    let fixture = Fixture::start().await;
    let bodies = [251, 241, 7].map(|period| (0..period * 3_001).map(|at| (at % period) as u8).collect::<Vec<_>>());
    let responses = join_all(bodies.iter().map(|body| fixture.call(SPLICED_ECHO, body, false))).await;
    assert!(responses.into_iter().zip(bodies).all(|(response, body)| response.unwrap() == body));
}

#[tokio::test(start_paused = true)]
async fn only_a_pipeline_outlasts_its_timeout_and_only_while_it_makes_progress() {
    for (pipeline, single) in [(Direction::PipelineUp, Direction::Up), (Direction::PipelineDown, Direction::Down)] {
        let fixture = Fixture::start().await;
        assert!(fixture.transfer(pipeline, 90 * BYTES, 0).await.unwrap() > TIMEOUT, "{pipeline:?}");
        assert_eq!(fixture.transfer(single, 90 * BYTES, 0).await, Err(CallError::TimedOut));
        let (fixture, start) = (Fixture::start().await, Instant::now());
        let cut = async {
            sleep(TIMEOUT / 5).await;
            fixture.net.memory.as_ref().unwrap().cut("client", "server");
        };
        assert!(tokio::join!(fixture.transfer(pipeline, 90 * BYTES, 0), cut).0.is_err());
        assert!(start.elapsed() < TIMEOUT * 3 / 2, "{pipeline:?}: {:?}", start.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn the_pipelines_of_one_tenant_take_turns() {
    let fixture = Fixture::start().await;
    let outcomes = join_all((0..3).map(|n| fixture.transfer(Direction::PipelineDown, 60 * BYTES, 100 * n))).await;
    assert_eq!(outcomes.into_iter().find(Result::is_err), None);
}

#[tokio::test(start_paused = true)]
async fn the_rest_of_a_response_that_has_timed_out_is_not_sent() {
    let fixture = Fixture::start().await;
    assert_eq!(fixture.transfer(Direction::Down, 200 * BYTES, 0).await, Err(CallError::TimedOut));
    assert!(fixture.transfer(Direction::DeferredDown, 40 * BYTES, 0).await.is_ok(), "it has the whole link");
}

#[tokio::test(start_paused = true)]
async fn expired_and_cancelled_requests_are_not_sent() {
    let fixture = Fixture::start().await;
    join_all((0..200).map(|n| fixture.call(ECHO, &vec![n; BYTES], false))).await;
    (0..15).for_each(|n| drop(fixture.call(ECHO, &vec![n; BYTES], false)));
    fixture.call(ECHO, b"later", false).await.unwrap();
    assert!(fixture.sent.load(SeqCst) < 55 * BYTES);
}

#[tokio::test(start_paused = true)]
async fn reads_that_are_cancelled_while_they_wait_at_the_server_leave_the_link_free() {
    let (fixture, mut calls) = (Fixture::start().await, Vec::new());
    for _ in 0..30 {
        calls.push(fixture.call(SHEDDABLE_ZEROS, &(BYTES as u64).to_le_bytes(), true));
        sleep(Duration::from_millis(10)).await;
    }
    drop(calls);
    assert!(fixture.transfer(Direction::Down, BYTES, 0).await.unwrap() < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn an_interruption_sheds_nothing() {
    let fixture = Fixture::start().await;
    let (network, mut calls) = (fixture.net.memory.as_ref().unwrap(), Vec::new());
    network.cut("client", "server");
    for n in 0..10 {
        calls.push(fixture.call(ECHO, &vec![n; BYTES], true));
        sleep(Duration::from_millis(300)).await;
    }
    network.heal("client", "server");
    assert!(join_all(calls).await.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn a_long_request_gets_receipts_only_while_its_bytes_arrive() {
    let fixture = Fixture::start().await;
    let calls = [0, 1].map(|n| fixture.call(ECHO, &vec![n; 30 * BYTES], false));
    sleep(Duration::from_secs(1)).await;
    fixture.net.memory.as_ref().unwrap().cut("client", "server");
    for expected in [[true, false], [false, false]] {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(calls.each_ref().map(PendingCall::take_receipt), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_probes_wait_behind_other_calls_counts_as_reached() {
    let (fixture, probes) = (Fixture::start().await, Probes::default());
    let nodes = [(NODE, fixture.caller.clone())].into();
    let _calls: Vec<_> = (0..15).map(|n| fixture.call(ECHO, &vec![n; BYTES], false)).collect();
    probes.round(&nodes, None).await;
    assert_eq!(probes.links()[0].round_trip_us, Some(900_000));
    fixture.net.memory.as_ref().unwrap().cut("client", "server");
    for _ in 0..2 {
        probes.round(&nodes, None).await;
    }
    assert!(probes.is_failing(NODE));
}
