//! The threads that run the nodes and routers of an in-process cluster, and the binding of their ports.

use std::{
    io::ErrorKind,
    net::{SocketAddr, TcpListener},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use tokio_util::sync::CancellationToken;

use super::wait;

/// How long to wait for a stopped node's port to become free.
const BIND_MAX: Duration = wait::TIMEOUT;

/// The thread of a node or router, with the tokens that stop it.
#[derive(Debug)]
pub(super) struct Running {
    /// Requests a graceful shutdown.
    cancel: CancellationToken,
    /// Requests an immediate stop.
    end: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl Running {
    /// Wraps a thread that shuts down gracefully on `cancel` and stops immediately on `end`.
    pub(super) fn new(cancel: CancellationToken, end: CancellationToken, thread: JoinHandle<()>) -> Self {
        Self { cancel, end, thread: Some(thread) }
    }

    pub(super) fn stop(&mut self) {
        self.cancel.cancel();
        self.join();
    }

    pub(super) fn kill(&mut self) {
        self.end.cancel();
        self.join();
    }

    fn join(&mut self) {
        assert_eq!(self.end(), Ok(()));
    }

    /// Joins the thread, with a timeout. A thread that hangs is a bug, but must not keep the other tests from reporting
    /// their results.
    fn end(&mut self) -> Result<(), &'static str> {
        let Some(thread) = self.thread.take() else { return Ok(()) };
        let begin = Instant::now();
        while !thread.is_finished() {
            if begin.elapsed() > 2 * wait::TIMEOUT {
                return Err("a part of the cluster does not end");
            }
            thread::sleep(Duration::from_millis(1));
        }
        thread.join().map_err(|_| "a part of the cluster panicked")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.cancel.cancel();
        self.end.cancel();
        let ended = self.end();
        // A panic during unwinding would abort the whole test process.
        if !thread::panicking() {
            assert_eq!(ended, Ok(()));
        }
    }
}

/// Binds `address`, retrying while it is in use. A child that another test has just forked keeps a stopped node's
/// listener open until it calls `exec`.
pub(super) fn bind(address: SocketAddr) -> TcpListener {
    let begin = Instant::now();
    loop {
        match TcpListener::bind(address) {
            Ok(listener) => return listener,
            Err(error) if error.kind() == ErrorKind::AddrInUse && begin.elapsed() < BIND_MAX => {}
            Err(error) => panic!("{address} cannot be bound: {error}"),
        }
        thread::sleep(Duration::from_millis(1));
    }
}
