//! Moves each accepted data connection to the worker that is to serve it.

use std::{io, sync::Arc};

use ringhold_model::wire::Method;
use ringhold_raft::DataConnection;
use ringhold_rpc::{Call, Handled, Opening, ServeLimits, Service, for_role, overload::Queueing};
use tokio::{
    sync::{Mutex, mpsc},
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::execution::assignments::{Assignment, Assignments, Traffic};

/// The state with which all workers accept and serve connections.
pub(super) struct Connections {
    /// The connections that have completed their handshake. Any worker may take the next one.
    pub(super) queue: Mutex<mpsc::Receiver<DataConnection>>,
    pub(super) service: Arc<dyn Service>,
    pub(super) limits: ServeLimits,
    pub(super) assignments: Arc<Assignments>,
    pub(super) cancel: CancellationToken,
}

impl Connections {
    /// Accepts connections until the cancellation, and then waits until they have drained.
    pub(super) async fn accept(self: &Arc<Self>) {
        let tracker = TaskTracker::new();
        let next = async || self.queue.lock().await.recv().await;
        while let Some(Some(connection)) = self.cancel.run_until_cancelled(next()).await {
            tracker.spawn(log_failure(self.clone().assign(connection, tracker.clone())));
        }
        tracker.close();
        tracker.wait().await;
    }

    /// Waits for a connection's first call, which shows its purpose, and starts to serve it on the best worker for that.
    async fn assign(self: Arc<Self>, connection: DataConnection, tracker: TaskTracker) -> io::Result<()> {
        let DataConnection { stream, hello, role } = connection;
        // Each poll of a token takes its mutex, so connections must not share one.
        let (cancel, limits) = (self.cancel.child_token(), self.limits);
        let warn = |error: &io::Error| tracing::warn!(%error, "cannot pass an accepted internal connection to a data worker, so it is closed");
        let mut stream = stream.resume().inspect_err(warn)?;
        let opening = timeout(limits.idle_max, cancel.run_until_cancelled(Opening::read(&mut stream))).await?;
        // After the cancellation the connection is still served, so that its caller gets a goodbye.
        let opening = opening.transpose()?.unwrap_or_default();
        let assignment = self.assignments.assign(Traffic::of(hello.from.is_some(), opening.method()));
        let placement = assignment.placement.clone();
        let service = Arc::new(Counted { service: for_role(self.service.clone(), role), assignment });
        let serving = opening.serve(stream, hello, service, limits, cancel);
        placement.spawn(Box::pin(tracker.track_future(log_failure(serving))));
        Ok(())
    }
}

async fn log_failure(connection: impl Future<Output = io::Result<()>>) {
    if let Err(error) = connection.await {
        tracing::debug!(%error, "a data connection ended early");
    }
}

/// The service of one connection, which counts its calls.
struct Counted {
    service: Arc<dyn Service>,
    assignment: Assignment,
}

impl Service for Counted {
    fn call(&self, call: Call<'_>) -> Handled {
        self.assignment.count_call();
        self.service.call(call)
    }

    fn prefetch(&self, calls: &mut dyn Iterator<Item = (Method, &[u8])>) {
        self.service.prefetch(calls);
    }

    fn queueing(&self, method: Method, body: &[u8]) -> Queueing {
        self.service.queueing(method, body)
    }

    fn note_shed(&self, method: Method, body: &[u8]) {
        self.service.note_shed(method, body);
    }
}
