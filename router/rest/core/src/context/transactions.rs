//! Runs each transaction in its own task, and limits the memory that a worker's transactions use.

use std::sync::Arc;

use ringhold_rpc::Deadline;
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;
use tracing::Instrument;

use crate::{
    error::{ApiError, CallKind},
    respond::ItemResponse,
};

/// The limit on the total request size of one worker's running transactions, in bytes. Further transactions wait.
const RUNNING_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The minimum number of bytes that a transaction is charged, which also limits the number of running transactions.
const TRANSACTION_BYTES_MIN: usize = 32 * 1024;

/// The running transactions of one worker. Connection limits do not bound them, because they outlive their connections.
#[derive(Debug)]
pub struct RunningTransactions {
    tasks: TaskTracker,
    bytes: Arc<Semaphore>,
}

impl RunningTransactions {
    pub(crate) fn new() -> Self {
        Self { tasks: TaskTracker::new(), bytes: Arc::new(Semaphore::new(RUNNING_BYTES_MAX)) }
    }

    /// Waits until `bytes`, the size of the request, fit within the limit, and then runs `transaction` in its own task.
    pub(crate) async fn run(
        &self,
        bytes: usize,
        deadline: Deadline,
        kind: CallKind,
        transaction: impl Future<Output = Result<ItemResponse, ApiError>> + Send + 'static,
    ) -> Result<ItemResponse, ApiError> {
        let bytes = bytes.clamp(TRANSACTION_BYTES_MIN, RUNNING_BYTES_MAX) as u32;
        let room = tokio::time::timeout_at(deadline.instant(), self.bytes.clone().acquire_many_owned(bytes)).await;
        let Ok(Ok(room)) = room else {
            return Err(ApiError::unavailable("The router runs too many transactions; try again shortly", kind));
        };
        let task = async move {
            let _room = room;
            transaction.await
        };
        let result = self.tasks.spawn(task.in_current_span()).await;
        result
            .unwrap_or_else(|_| Err(ApiError::unknown("The router failed on this transaction; please report it", kind)))
    }

    /// Waits until all transactions have ended. Their deadlines bound the wait.
    pub async fn finish(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}
