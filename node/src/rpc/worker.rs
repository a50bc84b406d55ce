//! The worker threads, which serve data connections and also run the replication tasks.

use std::{io, sync::Arc, thread, time::Duration};

use ringhold_backends::DISK_THREADS_MAX;
use ringhold_engine::free_spare_blocks;
use ringhold_raft::DataConnection;
use ringhold_rpc::{ServeLimits, Service, fair};
use tokio::{
    runtime,
    sync::{Mutex, mpsc},
};
use tokio_util::sync::CancellationToken;

use super::connections::Connections;
use crate::execution::{
    accounts::Accounts,
    assignments::{Assignments, IDLE_CHECK_INTERVAL},
    threads::{END_MAX, TAG_THREADS_MAX, THREADS_MAX},
};

/// Interval at which a worker frees the spare buffers that it keeps from overwritten records, and reports the
/// time that it has spent on each namespace.
const SPARES_KEPT: Duration = Duration::from_secs(1);

/// Maximum number of blocking threads per worker: one for each permit for expensive work or disk access, plus a few for
/// short walks and large replication requests.
const BLOCKING_THREADS_MAX: usize = THREADS_MAX + TAG_THREADS_MAX + DISK_THREADS_MAX + 6;

/// The handle of the running worker threads.
#[derive(Debug)]
pub(crate) struct Workers {
    threads: Vec<thread::JoinHandle<()>>,
    runtimes: Vec<runtime::Handle>,
    /// A channel that closes when all workers have drained their connections.
    draining: mpsc::Receiver<()>,
    end: CancellationToken,
}

impl Workers {
    /// Returns the workers' runtimes, which run tasks until [`end`](Workers::end) is called.
    pub(crate) fn runtimes(&self) -> Vec<runtime::Handle> {
        self.runtimes.clone()
    }

    /// Waits until all workers have drained their connections after the cancellation.
    pub(crate) async fn drained(&mut self) {
        // No message is ever sent, so `recv` returns only when the channel closes.
        let _ = self.draining.recv().await;
    }

    /// Stops and joins the threads, cancelling any tasks that are still running.
    pub(crate) fn end(self) -> io::Result<()> {
        self.end.cancel();
        let join =
            |worker: thread::JoinHandle<()>| worker.join().map_err(|_| io::Error::other("a data worker panicked"));
        self.threads.into_iter().map(join).fold(Ok(()), Result::and)
    }
}

/// Starts `count` workers that serve the connections from `connections` until `cancel`.
pub(crate) fn spawn_workers(
    count: usize,
    shed_after: Duration,
    connections: mpsc::Receiver<DataConnection>,
    (service, limits): (Arc<dyn Service>, ServeLimits),
    (accounts, assignments): (&Arc<Accounts>, &Arc<Assignments>),
    cancel: &CancellationToken,
) -> io::Result<Workers> {
    let (drained, draining) = mpsc::channel(1);
    let mut workers = Workers { threads: Vec::new(), runtimes: Vec::new(), draining, end: CancellationToken::new() };
    let mut runtimes = Vec::new();
    for _ in 0..count.max(1) {
        let runtime = fair::worker_runtime_with(
            runtime::Builder::new_current_thread().enable_all().max_blocking_threads(BLOCKING_THREADS_MAX),
            shed_after,
        )?;
        workers.runtimes.push(runtime.handle().clone());
        assignments.add_worker(runtime.handle().clone());
        runtimes.push(runtime);
    }
    let connections = Arc::new(Connections {
        queue: Mutex::new(connections),
        service,
        limits,
        assignments: assignments.clone(),
        cancel: cancel.clone(),
    });
    for (at, runtime) in runtimes.into_iter().enumerate() {
        let connections = connections.clone();
        let (drained, end, accounts) = (drained.clone(), workers.end.clone(), accounts.clone());
        workers.threads.push(thread::Builder::new().name(format!("data-{at}")).spawn(move || {
            runtime.block_on(end.run_until_cancelled(async {
                tokio::select! {
                    () = connections.accept() => {}
                    () = check_idle(&connections.assignments, at) => {}
                    () = tidy(&accounts) => {}
                }
                drop(drained);
                std::future::pending::<()>().await;
            }));
            runtime.shutdown_timeout(END_MAX);
        })?);
    }
    Ok(workers)
}

async fn check_idle(assignments: &Assignments, worker: usize) {
    loop {
        tokio::time::sleep(IDLE_CHECK_INTERVAL).await;
        assignments.check_idle(worker);
    }
}

async fn tidy(accounts: &Accounts) {
    loop {
        tokio::time::sleep(SPARES_KEPT).await;
        free_spare_blocks();
        let mut times = Vec::new();
        fair::take_usage(|share, time| times.push((share, time)));
        accounts.add(&times);
    }
}

#[cfg(test)]
mod tests {
    use ringhold_engine::{Block, kept_bytes};
    use ringhold_model::{value::Kind, wire::NewRecord};
    use ringhold_rpc::{Call, Handled};

    use super::*;

    struct Unasked;

    impl Service for Unasked {
        fn call(&self, _: Call<'_>) -> Handled {
            unreachable!("there is no connection")
        }
    }

    #[tokio::test]
    async fn a_quiet_worker_gives_its_spare_blocks_back() {
        let (_open, connections) = mpsc::channel(1);
        let served = (Arc::new(Unasked) as _, ServeLimits::default());
        let workers = spawn_workers(
            1,
            fair::SHED_AFTER,
            connections,
            served,
            (&Arc::default(), &Arc::default()),
            &CancellationToken::new(),
        )
        .unwrap();
        let freed = workers.runtimes()[0].spawn(async {
            Block::build("key", &NewRecord::new(b"1", Kind::Number), 0).unwrap().recycle();
            assert!(kept_bytes() > 0);
            while kept_bytes() > 0 {
                tokio::time::sleep(SPARES_KEPT / 20).await;
            }
        });
        tokio::time::timeout(30 * SPARES_KEPT, freed).await.expect("they are kept for ever").unwrap();
        workers.end().unwrap();
    }
}
