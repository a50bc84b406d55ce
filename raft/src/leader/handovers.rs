//! Delays planned handovers until their ranges have no open holds (rule S6,
//! `docs/adr/0022-commands-run-at-their-owners.md`).
//!
//! Holds exist only in a primary's memory, so a handover would break the transactions that own them. The leader
//! therefore first asks the primary to close the ranges to new holds. It never blocks on the response: it leaves those
//! handovers out of the commands that are due, and reconsiders them at its next check. A primary without a lease is not
//! asked, so failovers are not delayed.

use std::{collections::BTreeMap, future, time::Duration};

use ringhold_model::{
    Epoch, NodeId, RangeId,
    cluster::{Command, Move},
    wire::{Method, PrepareHandoverReply, PrepareHandoverRequest},
};
use ringhold_rpc::{Caller, Deadline};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};

use super::{Facts, work::COMMAND_MAX};
use crate::runtime::CALL_MAX;

/// The longest wait for open holds. A hold lasts at most 2.5 s, and the remaining time lets its commit be replicated.
const HOLDS_WAIT_MAX: Duration = Duration::from_millis(2_700);
/// The pause between requests while a primary has open holds.
const POLL_PAUSE: Duration = Duration::from_millis(10);
/// The pause between requests that keep ranges closed until their handover is applied. A primary reopens them after 1
/// s.
const REFRESH_PAUSE: Duration = Duration::from_millis(250);

/// A range and the epoch that its handover ends.
type RangeEpoch = (RangeId, Epoch);

/// The handovers that one of the leader's loops is preparing. Dropping it cancels the preparations.
#[derive(Debug, Default)]
pub struct Handovers {
    preparations: Vec<Preparation>,
    tasks: JoinSet<()>,
    has_left_out: bool,
}

/// A batch of one primary's ranges, and the task that asks the primary to close them to new holds.
#[derive(Debug)]
struct Preparation {
    /// The ranges, sorted for binary search.
    ranges: Vec<RangeEpoch>,
    is_ready: watch::Receiver<bool>,
    task: AbortHandle,
}

impl Handovers {
    /// Returns the commands that may be proposed now, and starts to prepare the handovers that it leaves out. `due`
    /// must be all commands that are due, because a preparation ends when none of its handovers is among them.
    /// `connect` returns a node's control channel.
    pub fn admit(
        &mut self,
        mut due: Vec<Command>,
        facts: &Facts<'_>,
        connect: impl Fn(NodeId) -> Option<Caller>,
    ) -> Vec<Command> {
        self.retain_due(&due);
        self.has_left_out = false;
        let mut unprepared: BTreeMap<NodeId, Vec<RangeEpoch>> = BTreeMap::new();
        due.retain_mut(|command| {
            let Command::Handover { moves } = command else { return true };
            moves.retain(|step| {
                let Some(primary) = primary_to_ask(facts, step) else { return true };
                let preparation = self.preparations.iter().find(|preparation| preparation.covers(step));
                if preparation.is_none() {
                    unprepared.entry(primary).or_default().push((step.range, step.epoch));
                }
                let is_ready = preparation.is_some_and(|preparation| *preparation.is_ready.borrow());
                self.has_left_out |= !is_ready;
                is_ready
            });
            !moves.is_empty()
        });
        for (primary, mut ranges) in unprepared {
            ranges.sort_unstable();
            let (ready, is_ready) = watch::channel(false);
            let request = PrepareHandoverRequest { ranges: ranges.clone() };
            let task = self.tasks.spawn(prepare(primary, connect(primary), request, ready));
            self.preparations.push(Preparation { ranges, is_ready, task });
        }
        due
    }

    /// Waits until all handovers that the last call of [`Self::admit`] left out are ready, so that one log entry can
    /// carry them. It returns at most once per call of `admit`, and never if that call left nothing out. Cancel safe.
    pub(super) async fn prepared(&mut self) {
        if !self.has_left_out {
            future::pending::<()>().await;
        }
        for preparation in &mut self.preparations {
            // The wait fails if the preparation's task has ended. That can be ignored, because the leader's next check
            // starts a new task.
            drop(preparation.is_ready.wait_for(|is_ready| *is_ready).await);
        }
        self.has_left_out = false;
    }

    fn retain_due(&mut self, due: &[Command]) {
        while self.tasks.try_join_next().is_some() {}
        let moves = due.iter().flat_map(|command| match command {
            Command::Handover { moves } => &moves[..],
            _ => &[],
        });
        self.preparations.retain(|preparation| {
            let is_needed = !preparation.task.is_finished() && moves.clone().any(|step| preparation.covers(step));
            if !is_needed {
                preparation.task.abort();
            }
            is_needed
        });
    }
}

impl Preparation {
    fn covers(&self, step: &Move) -> bool {
        self.ranges.binary_search(&(step.range, step.epoch)).is_ok()
    }
}

/// Returns the range's primary if it is alive and can have holds.
fn primary_to_ask(facts: &Facts<'_>, step: &Move) -> Option<NodeId> {
    let primary = facts.state.range(step.range)?.primary?;
    facts.leases.holds(primary).then_some(primary)
}

/// Asks the primary to close the ranges, and signals `ready` once their holds have ended. It then keeps them closed for
/// as long as a proposal may take.
async fn prepare(primary: NodeId, caller: Option<Caller>, request: PrepareHandoverRequest, ready: watch::Sender<bool>) {
    let ask = async || {
        let call = caller.as_ref()?.call_typed(Method::PrepareHandover, &request, Deadline::after(CALL_MAX));
        call.await
            .inspect_err(|error| tracing::debug!(node.id = %primary, %error, "a primary did not close its ranges"))
            .ok()
    };
    let mut closed_at = None;
    // Poll the primary until its holds have ended. If a request fails, stop waiting: the primary has failed or stalled,
    // so its transactions have lost their isolation anyway.
    while let Some(PrepareHandoverReply { is_ready: false }) = ask().await {
        if closed_at.get_or_insert_with(Instant::now).elapsed() >= HOLDS_WAIT_MAX {
            tracing::warn!(node.id = %primary, "timed out waiting for transactions on the named node; its ranges are handed over although transactions may still hold keys in them");
            break;
        }
        sleep(POLL_PAUSE).await;
    }
    ready.send_replace(true);
    let ready_at = Instant::now();
    while ready_at.elapsed() < COMMAND_MAX {
        sleep(REFRESH_PAUSE).await;
        ask().await;
    }
}
