//! Runs a bounded number of lookups in the background, and keeps their results.
//!
//! A lookup cannot be cancelled. So its thread belongs to no runtime and is never joined, or it would delay a shutdown.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::SocketAddr,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

use super::record::{Accept, Record, SLOW, slow};

/// The most lookups that run at once. Each takes a thread and a socket.
pub(super) const THREADS_MAX: usize = 32;

/// The most lookups of one name. A second one helps when a packet of the first was lost.
const PER_NAME_MAX: usize = 4;

/// The most names that are kept. Beyond that, the one that was looked up longest ago is forgotten.
const NAMES_MAX: usize = 4_096;

type LookUp = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// A name's record, whose changes can be awaited.
pub(super) type Name = watch::Sender<Record>;

pub(super) struct Resolver {
    look_up: Box<LookUp>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    names: BTreeMap<String, Name>,
    /// The lookups that wait for a thread: at most one of each name.
    queue: VecDeque<Lookup>,
    threads: usize,
}

struct Lookup {
    address: String,
    name: Name,
    began: Instant,
}

impl Resolver {
    pub(super) fn new(look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { look_up: Box::new(look_up), state: Mutex::default() })
    }

    pub(super) fn known(&self, address: &str) -> Option<Name> {
        self.state.lock().names.get(address).cloned()
    }

    /// Starts a lookup, and returns the usable addresses. It waits up to `wait_max` if there are none.
    pub(super) async fn resolve(
        self: &Arc<Self>,
        address: &str,
        accept: Accept,
        wait_max: Duration,
    ) -> io::Result<Vec<SocketAddr>> {
        let start = Instant::now();
        let mut name = self.refresh(address, Duration::ZERO).subscribe();
        let is_unknown = name.borrow().addresses(accept).is_empty();
        let wait = if is_unknown { wait_max } else { name.borrow().worthwhile_wait(accept) };
        if !wait.is_zero() {
            drop(timeout(wait, name.wait_for(|record| record.has_result_since(start))).await);
        }
        let record = name.borrow();
        match record.addresses(accept) {
            [] => Err(io::Error::other(record.trouble(address).unwrap_or_else(|| slow(address)))),
            found => Ok(found.to_vec()),
        }
    }

    /// Starts a lookup, unless the last one is younger than `age_min` or enough are running.
    pub(super) fn refresh(self: &Arc<Self>, address: &str, age_min: Duration) -> Name {
        let mut state = self.state.lock();
        let name = state.name(address);
        let is_due = {
            let record = name.borrow();
            let age = record.asked_at().map_or(Duration::MAX, |at| at.elapsed());
            let may_repeat = age >= SLOW && record.running.len() < PER_NAME_MAX && state.threads < THREADS_MAX / 2;
            age >= age_min && (record.running.is_empty() || may_repeat)
        };
        if !is_due {
            return name;
        }
        let began = Instant::now();
        name.send_modify(|record| record.running.push(began));
        if state.threads < THREADS_MAX {
            let resolver = Arc::clone(self);
            if let Err(error) = thread::Builder::new().name("dns".to_owned()).spawn(move || resolver.work()) {
                name.send_modify(|record| record.finish(began, Err(error)));
                return name;
            }
            state.threads += 1;
        }
        state.queue.push_back(Lookup { address: address.to_owned(), name: name.clone(), began });
        name
    }

    fn work(&self) {
        while let Some(Lookup { address, name, began }) = self.next_lookup() {
            let result = (self.look_up)(&address);
            name.send_modify(|record| {
                record.finish(began, result);
                record.log_change(&address);
            });
        }
    }

    /// Takes the next lookup. If there is none, the calling thread must end.
    fn next_lookup(&self) -> Option<Lookup> {
        let mut state = self.state.lock();
        let lookup = state.queue.pop_front();
        state.threads -= usize::from(lookup.is_none());
        lookup
    }
}

impl State {
    fn name(&mut self, address: &str) -> Name {
        if self.names.len() >= NAMES_MAX && !self.names.contains_key(address) {
            let oldest = self.names.iter().min_by_key(|(_, name)| name.borrow().asked_at());
            if let Some(oldest) = oldest.map(|(address, _)| address.clone()) {
                self.names.remove(&oldest);
            }
        }
        self.names.entry(address.to_owned()).or_default().clone()
    }
}
