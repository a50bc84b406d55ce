//! Simulated clients. They send requests using current or outdated views, time out, retry with the same operation id,
//! and record the responses in each key's history.

use ringhold_model::{
    NamespaceId, OpId, RangeId, RouterId,
    cluster::ClusterState,
    key::key_hash,
    wire::{Action, Fault, PointOp, PointRequest, Ttl},
};

use super::{
    history::{Event, Operation, Response},
    log::NODES,
    requests::{is_structure, number_in, point, poll},
    world::{Kind, World},
};
use crate::{Executed, Outcome};

/// The number of keys in each namespace.
const KEYS: usize = 4;
/// The most events in one key's history. More would make the linearizability check slow.
const EVENTS_MAX: usize = 90;

/// The state of all clients, and the histories of their keys.
#[derive(Default)]
pub(super) struct Clients {
    pub(super) keys: Vec<Key>,
    open: Vec<Open>,
    frames: Vec<Frame>,
    next_n: u64,
    next_value: i64,
    /// The number of writes that got a response. A run without any would test nothing.
    pub(super) written: u64,
}

/// A key and its history.
pub(super) struct Key {
    pub(super) name: String,
    /// The index of the key's namespace, 0 or 1.
    pub(super) namespace: usize,
    pub(super) hash: u64,
    pub(super) range: usize,
    pub(super) events: Vec<Option<Event>>,
}

/// An operation that has no final response yet.
struct Open {
    id: OpId,
    key: usize,
    event: usize,
    operation: Operation,
    /// Whether an attempt is in flight.
    is_waiting: bool,
    /// Whether an earlier attempt was abandoned, and so may have been applied.
    may_be_done: bool,
}

/// A request that has been executed, but whose response the client has not received yet.
struct Frame {
    node: usize,
    ops: Vec<OpId>,
    executed: Executed,
}

/// A clear in progress (rule O1).
pub(super) struct Clearing {
    pub(super) namespace: usize,
    pub(super) invoked_at: u64,
    /// The log index that every node with a lease must have applied before the clear's next step.
    pub(super) barrier: u64,
    pub(super) is_cleared: bool,
    pub(super) since: u64,
}

impl Clients {
    pub(super) fn open_keys(&mut self, namespaces: [NamespaceId; 2], seed: u64, range_bits: u8) {
        for (namespace, id) in namespaces.into_iter().enumerate() {
            for at in 0..KEYS {
                let name = format!("key{at}");
                let hash = key_hash(seed, id, &name);
                let range = (hash >> (64 - range_bits)) as usize;
                self.keys.push(Key { name, namespace, hash, range, events: Vec::new() });
            }
        }
        self.next_n = 1;
    }

    /// Adds an event to a key's history and returns its index.
    pub(super) fn note(
        &mut self,
        key: usize,
        operation: Operation,
        invoked_at: u64,
        response: Option<(Response, u64)>,
    ) -> usize {
        let events = &mut self.keys[key].events;
        events.push(Some(Event { operation, invoked_at, response }));
        events.len() - 1
    }

    pub(super) fn wipe_range(&mut self, range: usize, step: u64, _: &ClusterState) {
        for key in 0..self.keys.len() {
            if self.keys[key].range == range {
                self.note(key, Operation::Wipe, step, None);
            }
        }
    }

    fn lowest_open(&self, router: RouterId) -> u64 {
        let open = self.open.iter().filter(|open| open.id.router == router).map(|open| open.id.n);
        open.min().unwrap_or(self.next_n)
    }

    /// Abandons the requests in flight to a node whose process has ended.
    pub(super) fn forget_node(&mut self, node: usize) {
        let (gone, rest) =
            std::mem::take(&mut self.frames).into_iter().partition::<Vec<_>, _>(|frame| frame.node == node);
        self.frames = rest;
        for frame in gone {
            self.abandon(&frame.ops);
        }
    }

    fn abandon(&mut self, ops: &[OpId]) {
        for open in self.open.iter_mut().filter(|open| ops.contains(&open.id)) {
            open.is_waiting = false;
            open.may_be_done = true;
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty() && self.frames.is_empty()
    }

    /// Returns the number of requests that wait for a commit.
    pub(super) fn waiting(&self) -> usize {
        self.frames.len()
    }
}

impl World {
    /// Starts new operations, or retries or abandons an earlier one.
    pub(super) fn start_operation(&mut self) {
        let idle: Vec<usize> =
            self.clients.open.iter().enumerate().filter(|(_, open)| !open.is_waiting).map(|(at, _)| at).collect();
        if !idle.is_empty() && self.rng.one_in(2) {
            let at = idle[self.rng.below(idle.len())];
            if self.rng.one_in(12) {
                self.give_up(at)
            } else {
                self.attempt(&[at])
            };
            return;
        }
        let range = self.focused.as_ref().filter(|_| !self.rng.clone().one_in(3)).map(|focus| focus.range);
        let namespace = self.rng.below(2);
        let count = 1 + usize::from(self.rng.one_in(4)) + usize::from(self.rng.one_in(8));
        let mut ops = Vec::new();
        for _ in 0..count {
            let key = namespace * KEYS + self.rng.below(KEYS);
            let is_of_interest = range.is_none_or(|range| self.clients.keys[key].range == range);
            if is_of_interest && self.clients.keys[key].events.len() < EVENTS_MAX {
                ops.push(self.open(key));
            }
        }
        self.attempt(&ops);
    }

    fn open(&mut self, key: usize) -> usize {
        let router = RouterId(1 + self.rng.below(2) as u64);
        let (n, value) = (self.clients.next_n, 1_000 * (1 + self.clients.next_value));
        self.clients.next_n += 1;
        self.clients.next_value += 1;
        let operation = match self.rng.below(20) {
            0..=6 => Operation::Get,
            7..=10 => Operation::Set(value),
            11 => Operation::SetAbsent(value),
            12..=13 => Operation::Delete,
            // With disks, values are padded to be longer than a stub, so that they leave memory. A padded value cannot
            // be incremented, so swap it instead.
            14..=16 if self.has_disks => Operation::Swap(value),
            14..=16 => Operation::Increment(1 + self.rng.below(9) as i64),
            17..=18 => Operation::Swap(value),
            _ => Operation::Touch,
        };
        let operation = match operation {
            Operation::Increment(_) | Operation::Swap(_)
                if !self.has_disks && is_structure(&self.clients.keys[key].name) =>
            {
                Operation::Set(value)
            }
            operation => operation,
        };
        let event = self.clients.note(key, operation.clone(), self.step, None);
        let id = OpId { router, n };
        self.clients.open.push(Open { id, key, event, operation, is_waiting: false, may_be_done: false });
        self.clients.open.len() - 1
    }

    /// Sends the operations of one router in one request, usually to the first key's primary according to a possibly
    /// outdated view.
    fn attempt(&mut self, ops: &[usize]) {
        let Some(&first) = ops.first() else { return };
        let (router, first_key) = (self.clients.open[first].id.router, self.clients.open[first].key);
        let ops: Vec<usize> = ops.iter().copied().filter(|op| self.clients.open[*op].id.router == router).collect();
        let newest = self.log.now().applied;
        let view = newest.saturating_sub(if self.rng.one_in(3) { self.rng.below(6) as u64 } else { 0 }).max(1);
        let state = self.log.at(view).clone();
        let (range, namespace) = (self.clients.keys[first_key].range, self.clients.keys[first_key].namespace);
        let Some(primary) = state.ranges.get(range).and_then(|record| record.primary) else { return };
        let any_copy = self.rng.one_in(3);
        let node = if any_copy || self.rng.one_in(16) { self.rng.below(NODES) } else { primary.0 as usize - 1 };
        if self.nodes[node].applied_index() < view {
            self.apply_state(node, view);
        }
        if self.nodes[node].applied_index() < view {
            return;
        }
        let values: Vec<String> = ops.iter().map(|op| self.value(&self.clients.open[*op].operation)).collect();
        let ttl = self.ttl();
        let mut asked = Vec::new();
        let mut request = PointRequest {
            view,
            namespace: self.log.namespaces()[namespace],
            backend: Self::backend(),
            router,
            lowest_open: self.clients.lowest_open(router),
            retry: ops.iter().any(|op| self.clients.open[*op].may_be_done),
            any_copy,
            ops: Vec::new(),
        };
        for (op, value) in ops.iter().zip(&values) {
            let open = &self.clients.open[*op];
            let key = &self.clients.keys[open.key];
            let epoch = state.ranges[key.range].epoch;
            request.ops.push(point((&open.operation, open.id.n), &key.name, key.hash, epoch, value, ttl));
            asked.push(open.id);
        }
        self.bring_values(node, &request);
        let mut executed = self.nodes[node].engine.execute(&request, self.now());
        executed.outcomes = executed.outcomes.into_iter().map(|outcome| self.whole(node, outcome)).collect();
        self.trace(|| {
            let ops = request.ops.iter().map(|op| format!("{} {:?}", op.key, op.action));
            let ops: Vec<_> = ops.map(|op| op.chars().take(60).collect::<String>()).collect();
            let outcomes: Vec<_> = executed
                .outcomes
                .iter()
                .map(|outcome| format!("{outcome:?}").chars().take(90).collect::<String>())
                .collect();
            format!(
                "node {} is asked {:?} of {namespace} {ops:?}: {outcomes:?} waits {}",
                node + 1,
                asked.iter().map(|id| id.n).collect::<Vec<_>>(),
                executed.commit.is_some()
            )
        });
        for id in &asked {
            if let Some(open) = self.clients.open.iter_mut().find(|open| open.id == *id) {
                open.is_waiting = true;
            }
        }
        self.clients.frames.push(Frame { node, ops: asked, executed });
        if self.rng.one_in(2) {
            self.receive_responses();
        }
    }

    fn value(&self, operation: &Operation) -> String {
        match operation {
            Operation::Set(value) | Operation::SetAbsent(value) | Operation::Swap(value) if self.has_disks => {
                format!("{value:<40}")
            }
            Operation::Set(value) | Operation::SetAbsent(value) | Operation::Swap(value) => value.to_string(),
            _ => "0".into(),
        }
    }

    fn ttl(&mut self) -> Ttl {
        if self.has_ttl && self.rng.one_in(2) {
            return Ttl::Millis(1 + self.rng.below(400) as u64);
        }
        Ttl::Never
    }

    /// Receives the responses of all requests whose commits have completed.
    pub(super) fn receive_responses(&mut self) {
        let mut at = 0;
        while at < self.clients.frames.len() {
            let frame = &mut self.clients.frames[at];
            if !poll(&mut frame.executed.commit, &mut |outcome| outcome.settle(&mut frame.executed.outcomes)) {
                at += 1;
                continue;
            }
            let Frame { ops, executed, .. } = self.clients.frames.remove(at);
            for (id, outcome) in ops.into_iter().zip(executed.outcomes) {
                self.on_outcome(id, outcome);
            }
        }
    }

    /// Times out one random request.
    pub(super) fn time_out(&mut self) {
        if !self.clients.frames.is_empty() {
            let at = self.rng.below(self.clients.frames.len());
            let frame = self.clients.frames.remove(at);
            self.clients.abandon(&frame.ops);
        }
    }

    fn on_outcome(&mut self, id: OpId, outcome: Outcome) {
        let Some(at) = self.clients.open.iter().position(|open| open.id == id) else { return };
        self.clients.open[at].is_waiting = false;
        let response = match &outcome {
            Outcome::Hit(item) => Response::Value(Some(number_in(item))),
            Outcome::Miss if self.clients.open[at].operation == Operation::Touch => Response::Found(false),
            Outcome::Miss => Response::Value(None),
            Outcome::Stored { .. } | Outcome::Edited { .. } => Response::Done,
            Outcome::Conflict(_) => Response::Refused,
            Outcome::Deleted { found } => Response::Found(*found),
            Outcome::Counted { value, .. } => Response::Sum(*value),
            Outcome::Swapped { previous, .. } => Response::Value(previous.as_deref().map(number_in)),
            Outcome::Touched { .. } => Response::Found(true),
            Outcome::Claimed { .. } | Outcome::Ran { .. } | Outcome::Committed { .. } => {
                unreachable!("nobody asks for these")
            }
            Outcome::Failed(fault) => return self.failed(at, fault),
        };
        let Open { key, event, operation, .. } = self.clients.open.remove(at);
        self.clients.written += u64::from(operation != Operation::Get);
        if let Some(event) = &mut self.clients.keys[key].events[event] {
            event.response = Some((response, self.step));
        }
    }

    fn failed(&mut self, at: usize, fault: &Fault) {
        match fault {
            Fault::Unknown => {
                self.clients.open[at].may_be_done = true;
                self.give_up(at);
            }
            fault if fault.is_retryable() => {
                if self.clients.open[at].operation == Operation::Get {
                    self.give_up(at);
                }
            }
            Fault::TooLarge { .. } if self.kind == Kind::Limited => self.give_up(at),
            other => panic!("{other:?}"),
        }
    }

    /// Abandons an operation. It stays in the history with an unknown outcome, unless it certainly had no effect.
    fn give_up(&mut self, at: usize) {
        let Open { key, event, may_be_done, operation, .. } = self.clients.open.remove(at);
        if !may_be_done || operation == Operation::Get {
            self.clients.keys[key].events[event] = None;
        }
    }

    /// Retries all operations that have no response, while the cluster heals.
    pub(super) fn retry_all(&mut self) {
        let mut ids: Vec<OpId> = self.clients.open.iter().filter(|open| !open.is_waiting).map(|open| open.id).collect();
        while let Some(id) = ids.pop() {
            if let Some(at) = self.clients.open.iter().position(|open| open.id == id) {
                self.attempt(&[at]);
            }
        }
    }

    /// Reads a key on a node, using the newest view, without recording the read.
    pub(super) fn read(&mut self, key: usize, node: usize, any_copy: bool) -> Outcome {
        let state = self.log.now().clone();
        let asked = &self.clients.keys[key];
        let request = PointRequest {
            view: state.applied,
            namespace: self.log.namespaces()[asked.namespace],
            backend: Self::backend(),
            router: RouterId(9),
            lowest_open: 1,
            retry: false,
            any_copy,
            ops: vec![PointOp {
                hash: asked.hash,
                epoch: state.ranges[asked.range].epoch,
                key: &asked.name,
                action: Action::Peek,
            }],
        };
        let mut executed = self.nodes[node].engine.execute(&request, self.now());
        assert!(executed.commit.is_none(), "reads wait for nothing");
        executed.outcomes.remove(0)
    }

    /// Returns all ranges of a state with their epochs, as requests over many keys list them.
    pub(super) fn ranges(state: &ClusterState) -> Vec<ringhold_model::wire::RangeRef> {
        let refs = state.ranges.iter().enumerate();
        refs.map(|(at, record)| ringhold_model::wire::RangeRef { range: RangeId(at as u16), epoch: record.epoch })
            .collect()
    }
}
