//! Compares this node's wall clock with those of the others, before its start and then periodically (decision 42).

use std::{
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use ringhold_model::{NodeId, cluster::NodeState, wire::Method};
use ringhold_rpc::{CallError, Deadline};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    agreed_time::{AgreedTime, majority},
    runtime::CALL_MAX,
    shared::Shared,
};

/// The interval at which the node looks for a step of its own clock.
const STEP_INTERVAL: Duration = Duration::from_millis(250);

/// The interval between comparisons, and the one while some clock is known to be wrong.
const INTERVAL: Duration = Duration::from_secs(10);
const INTERVAL_WHILE_WRONG: Duration = Duration::from_secs(1);

/// The longest time for which a start waits for a node that could break a tie.
const START_WAIT_MAX: Duration = Duration::from_secs(10);

/// The result of one comparison.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// A majority agrees on this offset.
    Agreed(u64),
    /// The clocks differ without a majority. Unless this is final, a node that did not respond could still decide.
    Tie { is_final: bool },
    /// Too few nodes told their time, because the others are down.
    Unknown,
}

/// Finds the agreed time before the node judges any time from its disks. Returns false if the start should wait for a node that
/// can break a tie. The first call sets `wait_ends`.
pub(crate) async fn allows_start(shared: &Shared, wait_ends: &mut Option<Deadline>) -> bool {
    // The wait must end well before this node's ranges are reset.
    let reset_after = Duration::from_secs(shared.view.state().settings.reset_after_s.into());
    let is_first = wait_ends.is_none();
    let deadline = *wait_ends.get_or_insert_with(|| Deadline::after(START_WAIT_MAX.min(reset_after / 2)));
    let verdict = update(shared).await;
    if verdict == Verdict::Unknown && is_first && shared.me().boot > 1 {
        tracing::warn!("this node trusts its own clock, because too few other nodes are up to compare it with");
    }
    verdict != Verdict::Tie { is_final: false } || deadline.has_passed()
}

/// Keeps the agreed time up to date, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let following = async {
        let (mut compared_at, mut compared_ms) = (Instant::now(), own_offset_ms(&shared));
        loop {
            shared.pace.next(STEP_INTERVAL).await;
            let own_ms = own_offset_ms(&shared);
            let interval = if shared.clock_warning.lock().is_some() { INTERVAL_WHILE_WRONG } else { INTERVAL };
            let is_due = compared_at.elapsed() >= interval || own_ms.abs_diff(compared_ms) > AgreedTime::TOLERANCE_MS;
            if is_due && shared.folder_check.has_passed() {
                update(&shared).await;
                (compared_at, compared_ms) = (Instant::now(), own_ms);
            }
        }
    };
    shared.cancel.run_until_cancelled(following).await;
}

/// Returns this machine's Unix time in milliseconds.
pub(crate) fn system_time_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Returns the Unix time in milliseconds that this node goes by.
pub(crate) fn agreed_ms(shared: &Shared) -> u64 {
    shared.agreed_time.corrected(own_offset_ms(shared)) + shared.agreed_time.origin().elapsed().as_millis() as u64
}

/// Compares the clocks, and publishes the agreed time and the warning.
async fn update(shared: &Shared) -> Verdict {
    let electors = electors(shared);
    let verdict = compare(shared, &electors).await;
    match verdict {
        // A single node follows its own clock at once.
        Verdict::Agreed(offset_ms) => shared.agreed_time.set((electors.len() > 1).then_some(offset_ms)),
        Verdict::Tie { is_final: true } => shared.agreed_time.set(None),
        // An agreement outlasts the nodes that made it, because the last node to stop saves its ranges alone.
        Verdict::Tie { is_final: false } | Verdict::Unknown => {}
    }
    let own_ms = own_offset_ms(shared);
    let warning = describe(own_ms, shared.agreed_time.corrected(own_ms), verdict);
    match (std::mem::replace(&mut *shared.clock_warning.lock(), warning.clone()), warning) {
        (before, Some(warning)) if before.as_ref().is_none_or(|before| (before == TIE) != (warning == TIE)) => {
            tracing::warn!("{warning}")
        }
        (Some(_), None) => tracing::info!("this node's clock no longer differs from the other nodes' clocks"),
        _ => {}
    }
    verdict
}

const TIE: &str = "the nodes' clocks differ and no majority agrees, so this node trusts its own. A wrong clock can delete stored items \
                   or revive expired ones. Synchronise the clocks, for example with NTP";

fn describe(own_ms: u64, used_ms: u64, verdict: Verdict) -> Option<String> {
    if own_ms == used_ms {
        return matches!(verdict, Verdict::Tie { .. }).then(|| TIE.to_owned());
    }
    let (seconds, direction) =
        ((own_ms.abs_diff(used_ms) + 500) / 1_000, if own_ms > used_ms { "ahead of" } else { "behind" });
    Some(format!(
        "this node's clock is {seconds} s {direction} the time on which most nodes agree, so the node uses theirs. Synchronise it, for \
         example with NTP"
    ))
}

/// Returns the nodes whose clocks count: the voters, or all nodes if there are too few voters to outvote one.
fn electors(shared: &Shared) -> Vec<NodeId> {
    let (status, state) = (shared.published_status(), shared.view.state());
    if status.status.voters.len() >= 3 {
        return status.status.voters.clone();
    }
    state.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone).map(|(id, _)| *id).collect()
}

async fn compare(shared: &Shared, electors: &[NodeId]) -> Verdict {
    let (me, origin, own_ms) = (shared.me().node, shared.agreed_time.origin(), own_offset_ms(shared));
    let mut calls = JoinSet::new();
    for caller in electors.iter().filter(|id| Some(**id) != me).filter_map(|id| shared.control_channel(*id)) {
        calls.spawn(async move {
            let sent = origin.elapsed();
            let time_ms: u64 = caller.call_typed(Method::SystemTime, &(), Deadline::after(CALL_MAX)).await?;
            // A response that was read after a pause of this process says nothing.
            let round_trip =
                Some(origin.elapsed() - sent).filter(|time| *time <= CALL_MAX).ok_or(CallError::TimedOut)?;
            Ok(time_ms.saturating_sub((sent + round_trip / 2).as_millis() as u64))
        });
    }
    let mut offsets = Vec::from_iter(me.filter(|me| electors.contains(me)).map(|_| own_ms));
    let mut older_releases = 0;
    loop {
        if let Some(offset_ms) = majority(&offsets, electors.len()) {
            return Verdict::Agreed(offset_ms);
        }
        match calls.join_next().await {
            Some(Ok(Ok(offset_ms))) => offsets.push(offset_ms),
            Some(Ok(Err(CallError::Fault(_)))) => older_releases += 1,
            Some(_) => {}
            None if offsets.iter().all(|offset_ms| offset_ms.abs_diff(own_ms) <= AgreedTime::TOLERANCE_MS) => {
                return Verdict::Unknown;
            }
            None => return Verdict::Tie { is_final: offsets.len() + older_releases == electors.len() },
        }
    }
}

fn own_offset_ms(shared: &Shared) -> u64 {
    system_time_ms().saturating_sub(shared.agreed_time.origin().elapsed().as_millis() as u64)
}
