//! Runs each transaction in its own task, so that a client that disconnects does not cut off a commit. The batches of
//! a warm-up run here too.

use ringhold_router_core::usage::{self, Reservation};
use ringhold_rpc::Deadline;
use tokio_util::task::TaskTracker;
use tracing::Instrument;

use super::failure::out_of_memory;
use crate::error::{ApiError, CallKind};

/// The minimum number of bytes that a transaction is charged, which also limits the number of running transactions.
const TRANSACTION_BYTES_MIN: usize = 32 * 1024;

/// The running transactions of one worker. Connection limits do not bound them, because they outlive their connections.
#[derive(Debug)]
pub struct RunningTransactions {
    tasks: TaskTracker,
}

impl RunningTransactions {
    pub(crate) fn new() -> Self {
        Self { tasks: TaskTracker::new() }
    }

    /// Waits until `bytes`, the size of the request, fit into the router's memory budget, and then runs `transaction` in its own task.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        deadline: Deadline,
        kind: CallKind,
        transaction: impl Future<Output = Result<T, ApiError>> + Send + 'static,
    ) -> Result<T, ApiError> {
        let mut room = Reservation::default();
        room.resize_by(bytes.max(TRANSACTION_BYTES_MIN), deadline).await.map_err(|error| out_of_memory(error, kind))?;
        let task = async move {
            let _room = room;
            transaction.await
        };
        let result = self.tasks.spawn(usage::inherit(Box::pin(task.in_current_span()))).await;
        result
            .unwrap_or_else(|_| Err(ApiError::unknown("The router failed on this transaction; please report it", kind)))
    }

    /// Waits until all transactions have ended. Their deadlines bound the wait.
    pub async fn finish(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}
