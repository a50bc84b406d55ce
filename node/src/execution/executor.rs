//! The state that all requests in execution share.

use std::sync::Arc;

use ringhold_rpc::fair::Threads;

use super::{
    accounts::Accounts, assignments::Assignments, threads, waiting::HoldWaiters, walks::WalkQueue,
    warm_ups::WarmUpReads, writing::PendingWrites,
};
use crate::base::Base;

/// The threads, queues and counters of the requests in execution.
pub(crate) struct Executor {
    pub(super) base: Arc<Base>,
    /// The time spent on each namespace.
    pub(crate) accounts: Arc<Accounts>,
    /// The connections of each worker.
    pub(crate) assignments: Arc<Assignments>,
    /// The permits for expensive work on blocking threads.
    pub(super) threads: Threads,
    pub(crate) walks: Arc<WalkQueue>,
    pub(crate) warm_up_reads: WarmUpReads,
    pub(crate) writing: PendingWrites,
    /// The requests that wait for held keys.
    pub(crate) waiting: HoldWaiters,
    /// Whether blocking work runs inline, so that simulations control the order of all events.
    pub(super) is_single_threaded: bool,
}

impl Executor {
    pub(crate) fn new(base: Arc<Base>, is_single_threaded: bool) -> Self {
        let threads = threads::new();
        Self {
            base,
            accounts: Arc::default(),
            assignments: Arc::default(),
            walks: Arc::new(WalkQueue::new(threads.clone())),
            threads,
            warm_up_reads: WarmUpReads::default(),
            writing: PendingWrites::default(),
            waiting: HoldWaiters::default(),
            is_single_threaded,
        }
    }
}
