//! The points at which a connection waits for its namespace's turn on the worker, or leaves the worker.

use std::{mem, sync::atomic::Ordering::Relaxed};

use ringhold_rpc::{
    cpu_part_ns,
    fair::{Share, now_ns},
    overload::{DELAYED_AFTER, Limit},
};

use super::meter::{Shedding, count_shed, with_meter};
use crate::failure::{Failure, Reason};

/// The time, in nanoseconds, that a request may use before a [`pause`] sends it to the back of its namespace's queue.
const SLICE_NS: u64 = 500_000;

/// Returns the share in whose queue new work must wait, or `None` if it may start at once.
#[inline]
fn queue(shedding: Shedding) -> Option<Share> {
    with_meter(|meter| {
        // Little has happened in a poll before it first asks, so the clock is read only from the second time on.
        if mem::replace(&mut meter.has_asked, true) {
            meter.charge();
        }
        meter.holder.account.tenant.turns.fetch_add(1, Relaxed);
        (meter.since_turn_ns, meter.shedding, meter.has_begun) = (0, shedding, false);
        meter.asked_ns = meter.since_ns;
        Some(meter.share).filter(|share| !share.may_start())
    })?
}

/// Waits until the connection may begin new work. Only a full link refuses it, so an overloaded namespace only slows down.
pub async fn turn() {
    if let Some(share) = queue(Shedding::FullLinks) {
        let _ = share.turn(false).await;
        count_delay();
    }
}

/// Waits until the connection may begin a request that can be refused. If `nodes_may_shed` is set, the nodes may refuse
/// its operations too.
///
/// # Errors
/// The namespace overloads this worker.
pub async fn admit(nodes_may_shed: bool) -> Result<(), Failure> {
    let shedding = if nodes_may_shed { Shedding::FullLinksAndBusyNodes } else { Shedding::Never };
    let Some(share) = queue(shedding) else { return Ok(()) };
    let patience = with_meter(|meter| (meter.holder.usage.request_timeout(), meter.clients_hang_up()));
    let (timeout, clients_hang_up) = patience.unwrap_or_default();
    if share.turn_within(timeout, clients_hang_up).await.is_ok() {
        count_delay();
        return Ok(());
    }
    Err(Box::pin(refuse()).await)
}

/// Counts the current request as delayed if it has waited long for the turn that it has just got.
fn count_delay() {
    with_meter(|meter| {
        if u128::from(meter.since_ns.saturating_sub(meter.asked_ns)) >= DELAYED_AFTER.as_nanos() {
            meter.holder.usage.overload().count_delayed(Limit::RouterCpu, 1);
        }
    });
}

/// Waits until the worker has time for a refusal. Each refusal frees its client to send the next request, so unlimited
/// refusals would leave no time to serve any.
async fn refuse() -> Failure {
    count_shed(Limit::RouterCpu, 1);
    let reading_ns = with_meter(|meter| {
        meter.holder.account.tenant.shed.fetch_add(1, Relaxed);
        meter.since_turn_ns
    });
    let _ = Share::REFUSALS.turn(false).await;
    // Writing the response costs about as much as reading the request did.
    Share::REFUSALS.charge_ns(2 * reading_ns.unwrap_or(0));
    Failure::not_applied(Reason::Shed)
}

/// Notes that the current request starts a round trip to the nodes. They may shed only its first one.
///
/// Returns whether a [`pause`] is due. That does not count the current poll, and so needs no clock.
#[inline]
pub(crate) fn begin_round_trip() -> bool {
    let begin = with_meter(|meter| {
        if mem::replace(&mut meter.has_begun, true) {
            meter.shedding = Shedding::Never;
        }
        meter.since_turn_ns >= SLICE_NS
    });
    begin.unwrap_or(false)
}

/// Lets others use the worker if the current request has run for a whole slice. Call it between the steps of anything
/// long.
pub async fn pause() {
    let due = with_meter(|meter| {
        meter.charge();
        (meter.since_turn_ns >= SLICE_NS).then(|| {
            meter.since_turn_ns = 0;
            meter.share
        })
    });
    if let Some(share) = due.flatten() {
        let _ = share.turn(false).await;
    }
}

/// Runs work that cannot be split on a blocking thread, once it is the namespace's turn there. Without a meter, it runs
/// at once on this thread.
pub async fn off_worker<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let Some(holder) = with_meter(|meter| meter.holder.clone()) else { return work() };
    let permit = holder.usage.threads.take(holder.account.tenant.share, 0).await;
    let timed = move || {
        let (start, _permit) = (now_ns(), permit);
        let result = work();
        let time_ns = now_ns() - start;
        holder.account.add_time(time_ns);
        (result, cpu_part_ns(time_ns))
    };
    match tokio::task::spawn_blocking(timed).await {
        Ok((result, cpu_ns)) => {
            with_meter(|meter| meter.tally.busy_ns += cpu_ns);
            result
        }
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and is about to drop this task too.
        Err(_) => std::future::pending().await,
    }
}
