//! The steps of the model: when each is enabled, and which side of the protocol it calls.

use std::{array, fmt};

use super::state::{Fate, Intents, Message, Phase, Request, State, Write};
use crate::{
    holds::{
        history::{Response, Violation},
        mutation::Mutation,
        scenario::Fault,
        state::{ABSENT, Client, FIRST_READ, KEYS, Key, Model, WRITER, digit, key_name},
    },
    search::{Successor, System},
};

#[derive(Clone, Copy, Debug)]
pub(in crate::holds) enum Step {
    Acquire(Client, Key),
    Deliver(Message),
    /// The message arrives, and a copy of it stays in the network.
    Duplicate(Message),
    /// The responses of the key's primary are lost.
    LoseResponse(Key),
    Acknowledge(Key),
    Read(Client, Key),
    ReadReplica(Client, Key),
    Write(Key),
    Invalidate(Key),
    /// The primary of a key whose intent has outlived its hold asks the anchor, whose answer may be delayed.
    Ask(Key, Fate),
    /// The anchor removes a transaction's decision.
    Forget(Client, Key),
    /// A hold that no router relies on expires, which is not a fault.
    ExpireAbandoned(Key),
    /// The key's primary fails, and the new primary has this many of the unacknowledged effects.
    Failover(Key, usize),
    Expire(Key),
    KillRouter(Client),
    /// The router's request times out, and it reports an unknown outcome.
    GiveUp(Client),
    /// The key's range loses all its replicas.
    Reset(Key),
    /// A client or a key is blocked although it should not be. This step always causes a violation.
    Wait,
}

impl System for Intents {
    type State = State;
    type Step = Step;
    type Violation = Violation;

    fn successors(&self, state: &State, found: &mut Vec<Successor<Self>>) {
        let (model, mut steps) = (&self.0, Vec::new());
        state.client_steps(model, &mut steps);
        state.cluster_steps(model, &mut steps);
        if steps.is_empty() && !state.is_over(model) {
            found.push((Step::Wait, Err(Violation::Stuck)));
        }
        if state.faults < model.scenario.faults_max {
            state.fault_steps(model, &mut steps);
        }
        found.extend(steps.into_iter().map(|step| (step, state.clone().after(model, step))));
    }
}

impl State {
    fn is_over(&self, model: &Model) -> bool {
        self.is_at_rest()
            && self.next_read(model).is_none()
            && self.ranges.iter().all(|range| range.hold.is_none() && range.replicated.decisions == [None; _])
    }

    fn is_at_rest(&self) -> bool {
        !self.history.is_running()
            && self.ranges.iter().all(|range| range.tail.is_empty() && range.replicated.intent.is_none())
    }

    fn next_read(&self, model: &Model) -> Option<(Client, Key)> {
        (FIRST_READ..).zip(model.scenario.reads.iter().copied()).find(|(client, _)| self.history.may_begin(*client))
    }

    fn client_steps(&self, model: &Model, steps: &mut Vec<Step>) {
        // An invalidation's fence waits for the holds, and lets no new one be granted until it is done.
        let mut uninvalidated = model.scenario.invalidation.iter().filter(|key| !self.ranges[**key].is_invalidated);
        let is_fenced = (1..model.scenario.invalidation.len()).contains(&uninvalidated.clone().count());
        if let Some(key) = uninvalidated.next()
            && self.ranges.iter().all(|range| range.hold.is_none() && range.tail.is_empty())
        {
            steps.push(Step::Invalidate(*key));
        }
        for client in 0..model.scenario.transactions.len() {
            let key = self.next_hold(model, client).filter(|key| self.ranges[*key].is_free(model) && !is_fenced);
            steps.extend(key.map(|key| Step::Acquire(client, key)));
        }
        if let Some((client, key)) = self.next_read(model) {
            let range = &self.ranges[key];
            steps.extend(range.primary_serves_reads(model).then_some(Step::Read(client, key)));
            steps.extend(range.replica_serves_reads(model).then_some(Step::ReadReplica(client, key)));
        }
        let write =
            model.scenario.write.filter(|key| self.history.may_begin(WRITER) && self.ranges[*key].is_free(model));
        steps.extend(write.map(Step::Write));
    }

    fn cluster_steps(&self, model: &Model, steps: &mut Vec<Step>) {
        for message in &self.network {
            steps.push(Step::Deliver(*message));
            steps.extend((self.duplicates < model.scenario.duplicates).then_some(Step::Duplicate(*message)));
        }
        for (key, range) in self.ranges.iter().enumerate() {
            let is_awaited = self.routers.iter().any(|router| matches!(router.requests[key], Request::Accepted(_)));
            steps
                .extend((is_awaited && self.duplicates < model.scenario.duplicates).then_some(Step::LoseResponse(key)));
            steps.extend((!range.tail.is_empty()).then_some(Step::Acknowledge(key)));
            steps.extend(range.hold.filter(|hold| !self.is_current(*hold)).map(|_| Step::ExpireAbandoned(key)));
            steps.extend(self.answers(model, key).into_iter().flatten().map(|fate| Step::Ask(key, fate)));
            let done = range.replicated.decisions.into_iter().flatten().filter(|id| self.may_forget(model, key, *id));
            steps.extend(done.map(|id| Step::Forget(id.client, key)));
        }
    }

    fn fault_steps(&self, model: &Model, steps: &mut Vec<Step>) {
        let used = (0..KEYS).filter(|key| model.scenario.transactions.iter().any(|program| program.uses(*key)));
        for fault in model.scenario.faults {
            match fault {
                Fault::Failover => {
                    for key in used.clone() {
                        steps.extend((0..=self.ranges[key].tail.len()).map(|kept| Step::Failover(key, kept)));
                    }
                }
                Fault::Expiry => {
                    steps.extend(used.clone().filter(|key| self.ranges[*key].hold.is_some()).map(Step::Expire));
                }
                Fault::RouterDeath => {
                    let busy = (0..self.routers.len()).filter(|client| self.routers[*client].held.contains(&true));
                    steps.extend(busy.flat_map(|client| [Step::KillRouter(client), Step::GiveUp(client)]));
                }
                Fault::Reset => steps.extend(used.clone().map(Step::Reset)),
                // With intents, a read from a replica is an ordinary step.
                Fault::ReplicaRead => {}
            }
        }
    }

    /// Performs the step, lets the routers react, and checks the history whenever nothing is in progress.
    fn after(mut self, model: &Model, step: Step) -> Result<Self, Violation> {
        self.take(model, step);
        for client in 0..model.scenario.transactions.len() {
            while self.routers[client].phase != Phase::Ended && self.advance(model, client) {}
        }
        if self.is_at_rest() {
            self.check(model)?;
        }
        Ok(self)
    }

    fn take(&mut self, model: &Model, step: Step) {
        use Step::{Expire, Failover, GiveUp, KillRouter, Reset};
        self.faults += u8::from(matches!(step, Failover(..) | Expire(_) | KillRouter(_) | GiveUp(_) | Reset(_)));
        match step {
            Step::Acquire(client, key) => self.acquire(model, client, key),
            Step::Deliver(message) => {
                self.network.retain(|other| *other != message);
                self.receive(model, message);
            }
            Step::Duplicate(message) => {
                self.duplicates += 1;
                self.receive(model, message);
            }
            Step::LoseResponse(key) => {
                self.duplicates += 1;
                self.lose_responses(key);
            }
            Step::Acknowledge(key) => self.ranges[key].replicated = self.ranges[key].tail.remove(0),
            Step::Read(client, key) | Step::ReadReplica(client, key) => {
                let value = self.ranges[key].replicated.value;
                self.history.begin(client);
                self.history.observe(client, array::from_fn(|other| if other == key { value } else { ABSENT }));
                self.history.end(client, Response::Done);
            }
            // The model of holds covers the replication of single writes and invalidations.
            Step::Write(key) => {
                let stored = &mut self.ranges[key].replicated;
                stored.value = stored.value * 10 + digit(WRITER);
                self.history.begin(WRITER);
                self.history.end(WRITER, Response::Done);
            }
            Step::Invalidate(key) => {
                let range = &mut self.ranges[key];
                (range.replicated.value, range.is_invalidated) = (ABSENT, true);
                if let Some(intent) = &mut range.replicated.intent
                    && !model.has(Mutation::InvalidationSparesIntents)
                {
                    intent.write = Write::Record(ABSENT);
                }
            }
            Step::Ask(key, fate) => self.answer(key, fate),
            Step::Forget(client, key) => self.ranges[key].change(|stored| stored.decisions[client] = None),
            Step::ExpireAbandoned(key) | Expire(key) => self.ranges[key].hold = None,
            Failover(key, kept) => {
                self.ranges[key].fail_over(model, kept);
                self.lose_responses(key);
            }
            Reset(key) => {
                self.ranges[key].reset();
                self.lose_responses(key);
            }
            KillRouter(client) => self.end(client, Response::Unknown),
            GiveUp(client) => self.give_up(model, client),
            Step::Wait => {}
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Acquire(client, key) => write!(out, "transaction {} holds {}", digit(client), key_name(key)),
            Self::Deliver(message) => write!(out, "{message} arrives"),
            Self::Duplicate(message) => write!(out, "{message} arrives, and a duplicate is delayed"),
            Self::LoseResponse(key) => write!(out, "a response for {} is lost", key_name(key)),
            Self::Acknowledge(key) => write!(out, "the replicas acknowledge an effect on {}", key_name(key)),
            Self::Read(_, key) => write!(out, "the reader reads {}", key_name(key)),
            Self::ReadReplica(_, key) => write!(out, "the reader reads {} from a replica", key_name(key)),
            Self::Write(key) => write!(out, "the writer appends to {}", key_name(key)),
            Self::Invalidate(key) => write!(out, "an invalidation removes {}", key_name(key)),
            Self::Ask(key, fate) => {
                write!(out, "the primary of {} asks the anchor, which answers {fate:?}", key_name(key))
            }
            Self::Forget(client, _) => write!(out, "the anchor forgets the decision of transaction {}", digit(client)),
            Self::ExpireAbandoned(key) => write!(out, "the abandoned hold on {} expires", key_name(key)),
            Self::Failover(key, kept) => {
                write!(out, "{} fails over to a replica with {kept} of its unacknowledged effects", key_name(key))
            }
            Self::Expire(key) => write!(out, "the hold on {} expires", key_name(key)),
            Self::KillRouter(client) => write!(out, "the router of transaction {} dies", digit(client)),
            Self::GiveUp(client) => write!(out, "transaction {} times out", digit(client)),
            Self::Reset(key) => write!(out, "the range of {} loses all its replicas", key_name(key)),
            Self::Wait => write!(out, "nothing more can happen"),
        }
    }
}
