//! The runtime that openraft runs on: tokio, with longer timeouts for calls.
//!
//! openraft 0.9 derives the timeouts of its calls from its timers: an append times out after one heartbeat interval,
//! and a vote after the shortest election timeout. A peer that is 150 ms away would never respond in time. This runtime
//! raises those timeouts above the deadlines that [`network`](crate::network) sets. [`election`](crate::election)
//! decides how long a node waits for a leader.

use std::{future::Future, time::Duration};

use openraft::{AsyncRuntime, TokioRuntime};

/// The timeout of a Raft message. It allows for a round trip of 600 ms, and an fsync on a healthy disk.
pub(crate) const CALL_MAX: Duration = Duration::from_secs(1);
/// The minimum for openraft's own call timeouts. It exceeds this crate's timeout for a Raft call, even when that
/// timeout includes the largest allowance for a slow disk.
const OUTER_TIMEOUT: Duration = Duration::from_secs(4);

/// openraft's `TokioRuntime`, except that no timeout is shorter than [`OUTER_TIMEOUT`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Runtime;

impl AsyncRuntime for Runtime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: Send + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + Send> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type OneshotSender<T: Send> = <TokioRuntime as AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiverError = <TokioRuntime as AsyncRuntime>::OneshotReceiverError;
    type OneshotReceiver<T: Send> = <TokioRuntime as AsyncRuntime>::OneshotReceiver<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        TokioRuntime::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration.max(OUTER_TIMEOUT), future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn oneshot<T: Send>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        TokioRuntime::oneshot()
    }
}
