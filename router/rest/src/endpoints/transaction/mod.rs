//! `POST /api/cache/transaction`: gets, sets, deletes and increments that are applied together or not at all.
//!
//! A transaction runs in its own task. If its request is dropped, the task still commits or releases every key.
//!
//! Reading order: `route` → this file → `request` → `run` → `response`.

mod request;
mod response;
pub(super) mod route;
mod run;
pub(super) mod schemas;

use std::sync::Arc;

use bytes::Bytes;
use ringhold_router_core::cache::{Caller, Permission, Reach, Terms, wall_ms};
use ringhold_rpc::Deadline;
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;
use tracing::Instrument;

use self::request::Operation;
use crate::{
    api::{
        call::{Ask, Raw},
        origin::settled,
        respond::Reply,
        state::{ApiState, namespace_name},
    },
    rest::{ApiError, CallKind, FieldFault, condition},
};

/// The limit on the total request size of one worker's running transactions, in bytes. Further transactions wait.
const RUNNING_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The minimum number of bytes that a transaction is charged, which also limits the number of running transactions.
const TRANSACTION_BYTES_MIN: usize = 32 * 1024;

/// The running transactions of one worker. Connection limits do not bound them, because they outlive their connections.
#[derive(Debug)]
pub(crate) struct RunningTransactions {
    tasks: TaskTracker,
    bytes: Arc<Semaphore>,
}

impl RunningTransactions {
    pub(crate) fn new() -> Self {
        Self { tasks: TaskTracker::new(), bytes: Arc::new(Semaphore::new(RUNNING_BYTES_MAX)) }
    }

    /// Waits until `bytes`, the size of the request, fit within the limit, and then runs `transaction` in its own task.
    pub(super) async fn run(
        &self,
        bytes: usize,
        deadline: Deadline,
        kind: CallKind,
        transaction: impl Future<Output = Result<Reply, ApiError>> + Send + 'static,
    ) -> Result<Reply, ApiError> {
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
    pub(crate) async fn finish(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// A request whose body has arrived.
struct Received {
    caller: Caller,
    namespace: String,
    body: Bytes,
    deadline: Deadline,
}

async fn transaction(api: Arc<ApiState>, ask: Ask<Raw>) -> Result<Reply, ApiError> {
    let Ask { head, body: Raw(mut body), .. } = ask;
    let (caller, namespace) = (settled(&head.extensions)?.clone(), namespace_name(&head.headers)?.to_owned());
    if !condition::in_headers(&head.headers)?.is_empty() {
        let message = "A transaction takes no If-Match or If-None-Match; give its operations if_version or if_absent";
        return Err(ApiError::invalid(FieldFault::new("extra_forbidden", &["header"], message)));
    }
    let body = api.json_body(&head.headers, &mut body).await?;
    let (own_api, bytes, deadline) = (api.clone(), body.len(), api.deadline());
    let received = Received { caller, namespace, body, deadline };
    api.transactions.run(bytes, deadline, CallKind::Write, async move { answer(&own_api, &received).await }).await
}

async fn answer(api: &ApiState, received: &Received) -> Result<Reply, ApiError> {
    let Received { caller, namespace, body, deadline } = received;
    let options = api.options();
    let operations = request::parse(body, &options.limits)?;
    authorize(api, received, &operations)?;
    let terms = Terms {
        caller,
        deadline: *deadline,
        timeout: options.request_timeout,
        value_bytes_max: options.limits.value_bytes,
    };
    let sent_ms = wall_ms();
    let results = run::run(api, terms, namespace, &operations).await?;
    Ok(Reply::json(0, |out| response::committed(out, &operations, &results, sent_ms)))
}

/// Checks that the caller has the permission that each operation's own endpoint would require.
fn authorize(api: &ApiState, received: &Received, operations: &[Operation<'_>]) -> Result<(), ApiError> {
    let Received { caller, namespace, .. } = received;
    for (index, operation) in operations.iter().enumerate() {
        let checked = caller.check(Permission::Granted(operation.scope(), Reach::Keys), Some(namespace));
        let checked = checked.and_then(|()| caller.check_key(operation.key()));
        api.to_api_error(checked, CallKind::Read).map_err(|error| error.in_operation(index))?;
    }
    Ok(())
}
