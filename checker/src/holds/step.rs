//! The steps of the model: when each is enabled, and which side of the protocol it calls.

use std::{array, fmt};

use super::{
    history::{Response, Violation},
    mutation::Mutation,
    scenario::Fault,
    state::{
        ABSENT, Body, Client, FIRST_READ, Handover, INVALIDATOR, KEYS, Key, Model, Owner, Phase, Removal, Request,
        State, WRITER, digit, key_name,
    },
};
use crate::search::{Successor, System};

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Begin(Client),
    Deliver(Request),
    /// The request arrives, and a copy of it stays in the network.
    Duplicate(Request),
    /// The request arrives, its response is lost, and the router retries it.
    LoseResponse(Request),
    Acknowledge(Key),
    Read(Client, Key),
    Write(Key),
    Fence(Key),
    Invalidate(Key),
    /// A hold that no router relies on expires, which is not a fault.
    ExpireAbandoned(Key),
    Close(Key),
    ProposeHandover,
    FinishHandover,
    /// The key's primary fails, and the new primary has this many of the unacknowledged effects.
    Failover(Key, usize),
    Expire(Key),
    KillRouter(Client),
    ReadReplica(Client, Key),
    /// A client is blocked although it should not be. This step always causes a violation.
    Wait,
}

impl System for Model {
    type State = State;
    type Step = Step;
    type Violation = Violation;

    fn successors(&self, state: &State, found: &mut Vec<Successor<Self>>) {
        let mut steps = Vec::new();
        state.client_steps(self, &mut steps);
        state.cluster_steps(self, &mut steps);
        if steps.is_empty() && !state.is_over(self) {
            found.push((Step::Wait, Err(Violation::Stuck)));
        }
        if let Some((_, key)) = state.next_read(self)
            && !state.serves_reads(self, key)
            && !self.scenario.transactions.iter().any(|program| program.writes(key))
        {
            found.push((Step::Wait, Err(Violation::IdleKeyBlocked)));
        }
        if state.faults < self.scenario.faults_max {
            state.fault_steps(self, &mut steps);
        }
        found.extend(steps.into_iter().map(|step| (step, state.clone().after(self, step))));
    }
}

impl State {
    fn is_over(&self, model: &Model) -> bool {
        !self.history.is_running()
            && self.next_read(model).is_none()
            && self.owners.iter().all(|owner| owner.hold.is_none() && !owner.is_closed)
    }

    fn next_read(&self, model: &Model) -> Option<(Client, Key)> {
        (FIRST_READ..).zip(model.scenario.reads.iter().copied()).find(|(client, _)| self.history.may_begin(*client))
    }

    fn client_steps(&self, model: &Model, steps: &mut Vec<Step>) {
        // Do not retry a transaction while a handover or a fence blocks new holds. It could be rejected and retried any
        // number of times, which would make the state space infinite.
        let is_closed = self.owners.iter().any(|owner| owner.is_closed || owner.is_fenced());
        for (client, router) in self.routers.iter().enumerate().take(model.scenario.transactions.len()) {
            if router.phase == Phase::Idle && (router.attempt == 0 || !is_closed) {
                steps.push(Step::Begin(client));
            }
        }
        if let Some((client, key)) = self.next_read(model) {
            let is_moving = self.handover == Handover::Proposed && model.scenario.handover.contains(&key);
            if is_moving || self.serves_reads(model, key) {
                steps.push(Step::Read(client, key));
            }
        }
        if let Some(key) = model.scenario.write.filter(|_| self.history.may_begin(WRITER))
            && (self.owners[key].hold.is_none() || model.has(Mutation::WritesIgnoreHolds))
        {
            steps.push(Step::Write(key));
        }
        self.invalidation_steps(model, steps);
    }

    fn invalidation_steps(&self, model: &Model, steps: &mut Vec<Step>) {
        let keys = || model.scenario.invalidation.iter().copied();
        if model.scenario.has_fence && !model.has(Mutation::InvalidationWithoutFence) {
            steps.extend(keys().filter(|key| self.owners[*key].removal == Removal::NotBegun).map(Step::Fence));
            let is_ready = |owner: &Owner| match owner.removal {
                Removal::NotBegun => false,
                _ => !owner.is_fenced() || owner.hold.is_none() || model.has(Mutation::FenceDoesNotWait),
            };
            if !keys().all(|key| is_ready(&self.owners[key])) {
                return;
            }
        }
        steps.extend(keys().filter(|key| self.owners[*key].removal != Removal::Done).map(Step::Invalidate));
    }

    fn cluster_steps(&self, model: &Model, steps: &mut Vec<Step>) {
        for request in &self.network {
            steps.push(Step::Deliver(*request));
            if self.duplicates < model.scenario.duplicates {
                steps.extend([Step::Duplicate(*request), Step::LoseResponse(*request)]);
            }
        }
        for (key, owner) in self.owners.iter().enumerate() {
            if !owner.tail.is_empty() {
                steps.push(Step::Acknowledge(key));
            }
            if let Some(hold) = owner.hold.filter(|_| !model.has(Mutation::HoldsNeverExpire))
                && !self.routers[hold.id.client].needs(key, &hold)
                && !self.network.contains(&Request { key, body: Body::Release { ticket: hold.ticket } })
            {
                steps.push(Step::ExpireAbandoned(key));
            }
        }
        let moving = model.scenario.handover;
        match self.handover {
            Handover::Preparing if !moving.is_empty() => {
                steps.extend(moving.iter().copied().filter(|key| !self.owners[*key].is_closed).map(Step::Close));
                if moving.iter().all(|key| self.owners[*key].is_ready_for_handover(model)) {
                    steps.push(Step::ProposeHandover);
                }
            }
            Handover::Proposed => steps.push(Step::FinishHandover),
            Handover::Preparing | Handover::Done => {}
        }
    }

    fn fault_steps(&self, model: &Model, steps: &mut Vec<Step>) {
        let used = (0..KEYS).filter(|key| model.scenario.transactions.iter().any(|program| program.uses(*key)));
        for fault in model.scenario.faults {
            match fault {
                Fault::Failover => {
                    for key in used.clone() {
                        steps.extend((0..=self.owners[key].tail.len()).map(|kept| Step::Failover(key, kept)));
                    }
                }
                Fault::Expiry => {
                    steps.extend(used.clone().filter(|key| self.owners[*key].hold.is_some()).map(Step::Expire));
                }
                Fault::RouterDeath => {
                    let is_busy = |at: &Client| matches!(self.routers[*at].phase, Phase::Acquiring | Phase::Committing);
                    steps.extend((0..self.routers.len()).filter(is_busy).map(Step::KillRouter));
                }
                Fault::Reset => {}
                Fault::ReplicaRead => {
                    steps.extend(self.next_read(model).map(|(client, key)| Step::ReadReplica(client, key)));
                }
            }
        }
    }

    /// Performs the step, lets owners and routers react, and checks the history whenever no operation is in progress.
    fn after(mut self, model: &Model, step: Step) -> Result<Self, Violation> {
        self.take(model, step)?;
        (0..KEYS).for_each(|key| self.serve(model, key));
        (0..self.routers.len()).for_each(|client| self.advance(model, client));
        self.violation.map_or(Ok(()), Err)?;
        if !self.history.is_running() && self.owners.iter().all(|owner| owner.tail.is_empty()) {
            self.history.check(model.scenario, array::from_fn(|key| self.owners[key].committed), self.faults > 0)?;
        }
        Ok(self)
    }

    fn take(&mut self, model: &Model, step: Step) -> Result<(), Violation> {
        let is_fault =
            matches!(step, Step::Failover(..) | Step::Expire(_) | Step::KillRouter(_) | Step::ReadReplica(..));
        self.faults += u8::from(is_fault);
        match step {
            Step::Begin(client) => self.begin(model, client),
            Step::Deliver(request) => {
                self.network.retain(|other| *other != request);
                self.receive(model, request, true);
            }
            Step::Duplicate(request) | Step::LoseResponse(request) => {
                self.duplicates += 1;
                self.receive(model, request, matches!(step, Step::Duplicate(_)));
            }
            Step::Acknowledge(key) => self.acknowledge(model, key)?,
            // A read from a replica also returns the committed value, because a replica that has uncommitted effects on
            // the key does not serve the read.
            Step::Read(client, key) | Step::ReadReplica(client, key) => {
                self.history.begin(client);
                let seen = array::from_fn(|other| if other == key { self.owners[key].committed } else { ABSENT });
                self.history.observe(client, seen);
                self.history.end(client, Response::Done);
            }
            Step::Write(key) => {
                self.history.begin(WRITER);
                let value = self.owners[key].newest() * 10 + digit(WRITER);
                self.owners[key].write(WRITER, value);
            }
            Step::Fence(key) => {
                self.history.begin(INVALIDATOR);
                self.owners[key].removal = Removal::Fenced;
            }
            Step::Invalidate(key) => {
                self.history.begin(INVALIDATOR);
                self.invalidate(key);
            }
            Step::ExpireAbandoned(key) | Step::Expire(key) => self.end_hold(key),
            Step::Close(key) => self.close(model, key),
            Step::ProposeHandover => self.handover = Handover::Proposed,
            Step::FinishHandover => {
                self.handover = Handover::Done;
                for key in model.scenario.handover {
                    self.change_primary(model, *key, self.owners[*key].tail.len())?;
                }
            }
            Step::Failover(key, kept) => {
                self.owners[key].failed_tickets = self.owners[key].tickets;
                self.change_primary(model, key, kept)?;
            }
            Step::KillRouter(client) => self.end(client, Response::Unknown),
            Step::Wait => {}
        }
        Ok(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Begin(client) => write!(out, "transaction {} begins an attempt", digit(client)),
            Self::Deliver(request) => write!(out, "{request} arrives"),
            Self::Duplicate(request) => write!(out, "{request} arrives, and a duplicate is delayed"),
            Self::LoseResponse(request) => write!(out, "{request} arrives, and the response is lost"),
            Self::Acknowledge(key) => write!(out, "the replicas acknowledge an effect on {}", key_name(key)),
            Self::Read(_, key) => write!(out, "the reader reads {}", key_name(key)),
            Self::Write(key) => write!(out, "the writer appends to {}", key_name(key)),
            Self::Fence(key) => write!(out, "an invalidation raises its fence at {}", key_name(key)),
            Self::Invalidate(key) => write!(out, "an invalidation removes {}", key_name(key)),
            Self::ExpireAbandoned(key) => write!(out, "the abandoned hold on {} expires", key_name(key)),
            Self::Close(key) => write!(out, "the range of {} is closed to new holds", key_name(key)),
            Self::ProposeHandover => write!(out, "the handover is proposed"),
            Self::FinishHandover => write!(out, "the new primaries take over"),
            Self::Failover(key, kept) => {
                write!(out, "{} fails over to a replica with {kept} of its unacknowledged effects", key_name(key))
            }
            Self::Expire(key) => write!(out, "the hold on {} expires", key_name(key)),
            Self::KillRouter(client) => write!(out, "the router of transaction {} dies", digit(client)),
            Self::ReadReplica(_, key) => write!(out, "the reader reads {} from a replica", key_name(key)),
            Self::Wait => write!(out, "nothing more can happen"),
        }
    }
}
