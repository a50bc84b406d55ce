//! Lets the changes that wait for one key share a write. A request that has to wait for the key's lock leaves a copy of its
//! writes, and whoever gets the lock next executes all that are waiting.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use ringhold_engine::{KeyWrite, Outcome, RecordLocation, Spent};
use ringhold_model::wire::{Fault, PointFrame, PointOp, PointRequest, encode};
use tokio::sync::{MutexGuard, oneshot};

use super::{Serving, WritePath, durability::DiskWait};

/// The most waiting requests that one request executes with its own.
const TAKEN_MAX: usize = 256;

/// A key with its location, which keys with the same hash share.
type ExactKey = (RecordLocation, Box<str>);

/// The requests that wait for the lock of a key, in the order of their arrival.
#[derive(Debug, Default)]
pub(in crate::tiering) struct WaitingChanges {
    by_key: Mutex<BTreeMap<ExactKey, Vec<Waiting>>>,
    last_ticket: AtomicU64,
}

#[derive(Debug)]
struct Waiting {
    ticket: u64,
    /// The encoded request, and the number of its operations.
    body: Vec<u8>,
    count: usize,
    spent: Arc<Spent>,
    done: oneshot::Sender<(Vec<Outcome>, Option<DiskWait>)>,
}

/// The requests that another one has taken over.
#[derive(Default)]
pub(super) struct Taken(Vec<Waiting>);

/// A decoded request that another one has taken over.
pub(super) struct TakenRequest<'a> {
    pub frame: PointFrame<()>,
    pub ops: Vec<PointOp<'a>>,
    pub spent: &'a Spent,
}

/// The end of a request's wait for its keys.
pub(super) enum Turn<'a> {
    /// It has their locks, and executes these requests after its own writes.
    Own(Vec<MutexGuard<'a, ()>>, Taken),
    /// Another request has executed its writes, or it has waited in vain.
    Over(Vec<Outcome>),
}

/// A request's place among the waiting ones, which it gives up when this is dropped.
struct Place<'a> {
    all: &'a WaitingChanges,
    key: &'a ExactKey,
    ticket: u64,
}

impl WaitingChanges {
    /// Removes the waiting requests of a key that `select` returns.
    fn remove(&self, key: &ExactKey, select: impl FnOnce(&mut Vec<Waiting>) -> Vec<Waiting>) -> Vec<Waiting> {
        let mut by_key = self.by_key.lock();
        let Some(waiting) = by_key.get_mut(key) else { return Vec::new() };
        let removed = select(waiting);
        if waiting.is_empty() {
            by_key.remove(key);
        }
        removed
    }
}

impl Place<'_> {
    /// Returns false if another request has already taken this one over.
    fn leave(&self) -> bool {
        !self
            .all
            .remove(self.key, |all| all.extract_if(.., |waiting| waiting.ticket == self.ticket).collect())
            .is_empty()
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.leave();
    }
}

impl Taken {
    pub(super) fn requests(&self) -> Vec<TakenRequest<'_>> {
        let requests = self.0.iter().map(|waiting| {
            let (request, _) = PointRequest::read_next(&waiting.body).expect("this node has encoded the request");
            TakenRequest { frame: request.with_ops(()), ops: request.ops, spent: &waiting.spent }
        });
        requests.collect()
    }

    /// Hands each request its outcomes, and tells it what its response must wait for.
    pub(super) fn respond(self, outcomes: &mut impl Iterator<Item = Outcome>, wait: Option<DiskWait>) {
        for Waiting { count, done, .. } in self.0 {
            let _ = done.send((outcomes.take(count).collect(), wait));
        }
    }
}

impl Serving<'_> {
    /// Waits until this request has the locks of its keys, or another one has executed its writes.
    pub(super) async fn await_turn(&self, ops: &[PointOp<'_>]) -> Turn<'_> {
        let failed = |fault| Turn::Over(vec![Outcome::Failed(fault); ops.len()]);
        let (mut lock, frame) = (pin!(self.lock(ops, WritePath::Behind)), self.request.with_ops(()));
        if !ops.iter().all(|op| op.key == ops[0].key && KeyWrite { frame: &frame, op, spent: &self.spent }.may_share())
        {
            return lock.await.map_or_else(failed, |locks| Turn::Own(locks, Taken::default()));
        }
        let (all, key) = (&self.tiering.waiting_changes, (self.location(&ops[0]), ops[0].key.into()));
        let own =
            |locks| Turn::Own(locks, Taken(all.remove(&key, |all| all.drain(..all.len().min(TAKEN_MAX)).collect())));
        if let Some(locks) = lock.as_mut().now_or_never() {
            return locks.map_or_else(failed, own);
        }
        let Ok(body) = encode(&frame.with_ops(ops)) else { return failed(Fault::Malformed) };
        let (ticket, (done, mut response)) = (all.last_ticket.fetch_add(1, Relaxed), oneshot::channel());
        all.by_key.lock().entry(key.clone()).or_default().push(Waiting {
            ticket,
            body,
            count: ops.len(),
            spent: self.spent.clone(),
            done,
        });
        let place = Place { all, key: &key, ticket };
        let response = tokio::select! {
            biased;
            response = &mut response => response,
            locks = lock => {
                if place.leave() {
                    return locks.map_or_else(failed, own);
                }
                drop(locks);
                response.await
            }
        };
        // The other request was cancelled, perhaps after it had applied these writes.
        let Ok((outcomes, wait)) = response else { return failed(Fault::Unknown) };
        wait.into_iter().for_each(|wait| self.awaited.lock().add(ops[0].hash, wait));
        Turn::Over(outcomes)
    }
}
