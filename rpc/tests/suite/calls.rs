//! Tests of calls on a working connection: responses, errors, deadlines and overload.

use std::{
    future::poll_fn,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use ringhold_model::{
    NodeId,
    wire::{self, Fault, Method, StatsRequest},
};
use ringhold_rpc::{CallError, CallerOptions, Deadline, FRAME_BYTES_MAX, Progress, ServeLimits, ServeOptions};
use tokio::time::Instant;

use crate::support::{
    ECHO, FAILS, GATED, GATED_WRITE, NEVER, Net, TestService, ZEROS, hello, number, soon, wait_until,
};

crate::on_every_transport!(
    many_calls_in_flight_are_answered_in_any_order,
    calls_from_many_tasks_get_their_own_answers,
    large_frames_pass_both_ways,
    spliced_values_arrive_in_their_own_requests,
    a_fault_reaches_the_caller_without_the_reply_begun_before_it,
    a_reply_above_the_limit_is_a_fault,
    a_request_above_the_limit_is_not_sent,
    a_call_over_its_deadline_ends_and_the_connection_goes_on,
    a_call_given_up_waits_no_longer,
    a_slow_call_is_told_and_answered_later,
    a_call_that_would_miss_its_deadline_in_the_queue_is_shed,
    more_calls_than_the_queue_takes_are_overload,
    more_later_answers_than_the_server_takes_are_overload,
    typed_calls_encode_and_decode,
    many_large_replies_at_once_all_arrive,
);

async fn many_calls_in_flight_are_answered_in_any_order(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    let mut answers: FuturesUnordered<_> = (0..200u64).map(|n| caller.call(GATED, n.to_le_bytes(), soon())).collect();
    for n in (0..200u64).rev() {
        service.gate.send_replace(n);
        let reply = answers.next().await.unwrap().unwrap();
        assert_eq!(number(&reply), n);
    }
    assert_eq!(caller.waiting(), 0);
}

async fn calls_from_many_tasks_get_their_own_answers(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    join_all((0..64u64).map(|task| {
        let caller = caller.clone();
        async move {
            for n in 0..100u64 {
                let body: Vec<u8> = std::iter::repeat_n(task * 1000 + n, 1 + usize::try_from(n * 7 % 150).unwrap())
                    .flat_map(u64::to_le_bytes)
                    .collect();
                let reply = caller.call(ECHO, &body, soon()).await.unwrap();
                assert_eq!(&reply[..], &body[..]);
            }
        }
    }))
    .await;
}

async fn large_frames_pass_both_ways(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    for bytes in [0usize, 1, 70_000, 9 << 20] {
        let body: Vec<u8> = (0..bytes).map(|at| u8::try_from(at % 251).unwrap()).collect();
        let reply = caller.call(ECHO, &body, soon()).await.unwrap();
        assert!(reply == body, "{bytes} bytes came back changed");
    }
}

async fn spliced_values_arrive_in_their_own_requests(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    let start = |value: &Bytes| {
        caller.start((ECHO, None), (soon(), None), |out, splices| {
            out.push(b'<');
            splices.push(out.len(), value.clone());
            out.push(b'|');
            splices.push(out.len(), value.clone());
            Ok(())
        })
    };
    let too_large = Bytes::from(vec![0; FRAME_BYTES_MAX / 2]);
    let mut calls = Vec::new();
    for bytes in [3 << 20, 1, 200_000, 0, 1 << 20, 70_000usize] {
        let value: Bytes = (bytes..2 * bytes).map(|at| u8::try_from(at % 251).unwrap()).collect();
        calls.push((start(&value).unwrap(), value));
        assert!(matches!(start(&too_large), Err(CallError::Fault(Fault::TooLarge { .. }))));
        // Some requests are queued together, and some while an earlier one is half sent.
        if bytes % 3 == 0 {
            tokio::task::yield_now().await;
        }
    }
    for (call, value) in calls {
        assert!(call.await.unwrap() == [b"<", &value[..], b"|", &value[..]].concat(), "{} bytes", value.len());
    }
}

async fn a_fault_reaches_the_caller_without_the_reply_begun_before_it(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    let (failed, echoed) = tokio::join!(caller.call(FAILS, "", soon()), caller.call(ECHO, "next", soon()));
    let expected = Fault::NotPrimary { primary: Some(NodeId(9)), view: 12 };
    assert_eq!(failed, Err(CallError::Fault(expected)));
    assert_eq!(&echoed.unwrap()[..], b"next");
}

async fn a_reply_above_the_limit_is_a_fault(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    let outcome = caller.call(ZEROS, (FRAME_BYTES_MAX as u64 + 1).to_le_bytes(), soon()).await;
    assert!(matches!(outcome, Err(CallError::Fault(Fault::TooLarge { .. }))), "{outcome:?}");
    assert!(caller.call(ECHO, "next", soon()).await.is_ok());
}

async fn a_request_above_the_limit_is_not_sent(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    let outcome = caller.call(ECHO, vec![0; FRAME_BYTES_MAX + 1], soon()).await;
    assert!(matches!(outcome, Err(CallError::Fault(Fault::TooLarge { .. }))), "{outcome:?}");
    assert_eq!(caller.waiting(), 0);
    assert!(caller.call(ECHO, "next", soon()).await.is_ok());
}

async fn a_call_over_its_deadline_ends_and_the_connection_goes_on(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    // Connect first, because that may take longer than the short deadline below.
    caller.call(ECHO, "", soon()).await.unwrap();
    let gated = caller.call(GATED, 5u64.to_le_bytes(), soon());
    let late = async {
        let outcome = caller.call(NEVER, "", Deadline::after(Duration::from_millis(40))).await;
        // The error depends on whether the caller's or the server's timer fires first.
        assert!(matches!(outcome, Err(CallError::TimedOut | CallError::Fault(Fault::DeadlinePassed))), "{outcome:?}");
        service.gate.send_replace(0);
    };
    let (gated, ()) = tokio::join!(gated, late);
    assert_eq!(number(&gated.unwrap()), 5, "another call of the connection was not disturbed");
    assert_eq!(caller.waiting(), 0);
}

async fn a_call_given_up_waits_no_longer(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    tokio::select! {
        answer = caller.call(NEVER, "", Deadline::after(Duration::from_secs(3_600))) => panic!("{answer:?}"),
        () = service.wait_executed(1) => {}
    }
    assert_eq!(caller.waiting(), 0);
    wait_until("the peer to stop working for it", || service.dropped.load(Ordering::SeqCst) == 1).await;
    assert!(caller.call(ECHO, "next", soon()).await.is_ok());
}

async fn a_slow_call_is_told_and_answered_later(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    let slow_at = Some(Instant::now() + Duration::from_millis(5));
    let mut call = caller
        .start((GATED, None), (soon(), slow_at), |out, _| wire::encode_onto(&[7u8, 0, 0, 0, 0, 0, 0, 0], out))
        .unwrap();
    assert!(matches!(poll_fn(|cx| call.poll_progress(cx)).await, Progress::Slow));
    service.gate.send_replace(0);
    let Progress::Over(answer) = poll_fn(|cx| call.poll_progress(cx)).await else { panic!("told twice") };
    assert_eq!(number(&answer.unwrap()), 7);
}

/// Tests load shedding: the peer responds, but at its rate a new call would miss its deadline in the queue.
async fn a_call_that_would_miss_its_deadline_in_the_queue_is_shed(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller_with(CallerOptions { shed_calls_min: 1, ..CallerOptions::new(&server.address, hello()) });
    let waiting = caller.start((NEVER, None), (soon(), None), |_, _| Ok(())).unwrap();
    let end = soon();
    while caller.call(ECHO, "", Deadline::after(Duration::from_nanos(1))).await != Err(CallError::Overloaded) {
        assert!(!end.has_passed(), "never refused");
        assert!(caller.call(ECHO, "next", soon()).await.is_ok(), "there is time enough for this one");
    }
    drop(waiting);
    assert_ne!(caller.call(ECHO, "", Deadline::after(Duration::from_nanos(1))).await, Err(CallError::Overloaded));
}

async fn more_calls_than_the_queue_takes_are_overload(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller_with(CallerOptions { queue_calls_max: 2, ..CallerOptions::new(&server.address, hello()) });
    let mut calls: FuturesUnordered<_> = (0..3u64).map(|n| caller.call(GATED, n.to_le_bytes(), soon())).collect();
    assert_eq!(calls.next().await.unwrap(), Err(CallError::Overloaded));
    service.gate.send_replace(0);
    assert!(calls.next().await.unwrap().is_ok());
    assert!(calls.next().await.unwrap().is_ok());
}

async fn more_later_answers_than_the_server_takes_are_overload(net: Net) {
    let service = TestService::new();
    let limits = ServeLimits { in_flight_max: 2, ..ServeLimits::default() };
    let server = net.serve_with(&service, ServeOptions { limits, ..ServeOptions::default() }, None).await;
    let caller = net.caller(&server.address);
    let mut calls: FuturesUnordered<_> = (0..3u64).map(|n| caller.call(GATED, n.to_le_bytes(), soon())).collect();
    assert_eq!(calls.next().await.unwrap(), Err(CallError::Fault(Fault::Overloaded)));
    assert_eq!(caller.call(GATED_WRITE, 0u64.to_le_bytes(), soon()).await, Err(CallError::Fault(Fault::Unknown)));
    service.gate.send_replace(0);
    assert!(calls.next().await.unwrap().is_ok());
    assert!(calls.next().await.unwrap().is_ok());
}

async fn typed_calls_encode_and_decode(net: Net) {
    let service = TestService::new();
    let server = net.serve(&service).await;
    let caller = net.caller(&server.address);
    let request = StatsRequest { namespace: None };
    let reply: StatsRequest = caller.call_typed(ECHO, &request, soon()).await.unwrap();
    assert_eq!(reply, request);
    let wrong = caller.call_typed::<_, u64>(ECHO, "text", soon()).await;
    assert!(matches!(wrong, Err(CallError::Malformed(_))));
    assert!(service.seen.lock().iter().any(|body| wire::decode::<StatsRequest>(body).is_ok()));
    assert_eq!(
        caller.call(Method::Consent, "", soon()).await,
        Err(CallError::Fault(Fault::Malformed)),
        "what the service does not know it refuses"
    );
}

/// The responses far exceed all buffers and limits, so backpressure stops and resumes both sides many times.
async fn many_large_replies_at_once_all_arrive(net: Net) {
    let service = TestService::new();
    let limits = ServeLimits { reply_bytes_max: 100_000, ..ServeLimits::default() };
    let server = net.serve_with(&service, ServeOptions { limits, ..ServeOptions::default() }, None).await;
    let caller = net.caller(&server.address);
    let replies = join_all((0..300u64).map(|n| caller.call(ZEROS, (n * 500).to_le_bytes(), soon()))).await;
    for (n, reply) in replies.into_iter().enumerate() {
        assert_eq!(reply.unwrap().len(), n * 500);
    }
    wait_until("no call to wait", || caller.waiting() == 0).await;
}

/// The callers run on other threads than the connection's task, so wake-ups have to cross threads.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn calls_from_several_threads_are_all_answered() {
    let service = TestService::new();
    let net = Net::tcp();
    let server = net.serve(&service).await;
    let caller = Arc::new(net.caller(&server.address));
    let mut tasks = tokio::task::JoinSet::new();
    for task in 0..16u64 {
        let caller = Arc::clone(&caller);
        tasks.spawn(async move {
            for n in 0..300u64 {
                let body = (task << 32 | n).to_le_bytes();
                assert_eq!(&caller.call(ECHO, body, soon()).await.unwrap()[..], body);
            }
        });
    }
    while let Some(joined) = tasks.join_next().await {
        joined.unwrap();
    }
}

#[tokio::test]
async fn small_calls_wait_one_turn_for_others_and_one_that_is_alone_does_not() {
    for (first, together) in [(2, vec![3]), (1, vec![])] {
        let (service, net) = (TestService::new(), Net::memory());
        let server = net.serve(&service).await;
        let caller = net.caller(&server.address);
        caller.call(ECHO, b"connects", soon()).await.unwrap();
        let start = |caller: &ringhold_rpc::Caller| caller.start((ECHO, None), (soon(), None), |_, _| Ok(())).unwrap();
        let calls: Vec<_> = (0..first).map(|_| start(&caller)).collect();
        // Spawning twice delays this call until the connection's task has run once. If that task wrote to the server,
        // the server's task has run by then too.
        let other = caller.clone();
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(async move {
            let mut tasks = tokio::task::JoinSet::new();
            tasks.spawn(async move { start(&other).await });
            tasks.join_all().await
        });
        let (answers, later) = tokio::join!(join_all(calls), tasks.join_all());
        assert!(answers.iter().chain(later.iter().flatten()).all(Result::is_ok));
        assert_eq!(*service.together.lock(), together, "{first} at first");
    }
}
