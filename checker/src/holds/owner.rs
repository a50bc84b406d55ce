//! The primary's side of the protocol.

use std::mem;

use super::{
    history::{Response, Violation},
    mutation::Mutation,
    scenario::Program,
    state::{
        ABSENT, AcquireId, Body, Client, Commit, Effect, Hold, INVALIDATOR, Key, Model, Owner, Phase, Removal, Request,
        Slot, State, Ticket, Value, WRITER,
    },
};

impl Owner {
    /// Returns the key's newest value, including uncommitted effects. A new write builds on this value.
    pub(super) fn newest(&self) -> Value {
        self.tail.last().map_or(self.committed, |effect| effect.value)
    }

    /// Returns whether a fence covers the key's value.
    pub(super) fn is_fenced(&self) -> bool {
        self.removal == Removal::Fenced && self.newest() != ABSENT
    }

    pub(super) fn is_ready_for_handover(&self, model: &Model) -> bool {
        self.is_closed
            && (self.hold.is_none() || model.has(Mutation::HandoverDoesNotWait))
            && (!self.tail.iter().any(Effect::is_commit) || model.has(Mutation::HandoverBeforeAcknowledgement))
    }

    /// Appends the effect of a single write or of an invalidation.
    pub(super) fn write(&mut self, client: Client, value: Value) {
        self.tail.push(Effect { value, client, attempt: 0, is_awaited: true });
    }

    fn grant(&mut self, model: &Model, id: AcquireId, is_awaited: bool) {
        let ticket = if model.has(Mutation::HoldNamedByAttempt) || model.has(Mutation::HoldNamedByRequest) {
            Ticket::Chosen(id)
        } else {
            self.tickets += 1;
            Ticket::Issued(self.tickets)
        };
        self.hold = Some(Hold { id, ticket, base: self.newest(), is_invalidated: false, is_awaited });
    }
}

impl State {
    /// Returns whether the primary serves a read of `key` now. In the model, a hold blocks reads only once its
    /// transaction begins to commit, which is the latest that a real transaction can stage a write.
    pub(super) fn serves_reads(&self, model: &Model, key: Key) -> bool {
        let owner = &self.owners[key];
        let awaits_commit = match model.mutation {
            Some(Mutation::ReadsDoNotWaitForCommit) => false,
            Some(Mutation::ReadsCheckNewestEffectOnly) => owner.tail.last().is_some_and(Effect::is_commit),
            _ => owner.tail.iter().any(Effect::is_commit),
        };
        let is_blocked = owner.hold.is_some_and(|Hold { id: AcquireId { client, .. }, .. }| match model.mutation {
            Some(Mutation::ReadsIgnoreHolds) => false,
            Some(Mutation::ReadsWaitForReaders) => true,
            _ => model.scenario.transactions[client].writes(key) && self.routers[client].phase != Phase::Acquiring,
        });
        !awaits_commit && !is_blocked
    }

    /// Removes the key's value, whether it is held or not.
    pub(super) fn invalidate(&mut self, key: Key) {
        let owner = &mut self.owners[key];
        owner.hold.iter_mut().for_each(|hold| hold.is_invalidated = true);
        owner.removal = Removal::Done;
        owner.write(INVALIDATOR, ABSENT);
    }

    /// Handles a router's request at the key's primary. If `is_awaited` is false, the response is lost.
    pub(super) fn receive(&mut self, model: &Model, Request { key, body }: Request, is_awaited: bool) {
        let response = match body {
            Body::Acquire { id, waits } => self.acquire(model, key, id, waits, is_awaited),
            Body::Commit(commit) => self.commit(model, key, commit, is_awaited),
            Body::Release { ticket } => {
                if self.owners[key].hold.is_some_and(|hold| hold.ticket == ticket) {
                    self.end_hold(key);
                }
                None
            }
        };
        match (body, response.filter(|_| is_awaited)) {
            (Body::Acquire { id, .. }, Some(response)) => self.on_acquire_response(key, id, response),
            (Body::Commit(commit), Some(response)) => {
                self.on_commit_response(key, commit.client, commit.attempt, response)
            }
            _ => {}
        }
    }

    fn acquire(&mut self, model: &Model, key: Key, id: AcquireId, waits: bool, is_awaited: bool) -> Option<Slot> {
        let owner = &mut self.owners[key];
        let is_closed = owner.is_closed && !model.has(Mutation::ClosedRangeGrants);
        let is_fenced = owner.is_fenced();
        match &mut owner.hold {
            Some(hold) if hold.id == id => hold.is_awaited |= is_awaited,
            _ if is_closed && !model.has(Mutation::ClosedRangeMakesWait) => return Some(Slot::Lost),
            None if is_fenced => return Some(Slot::Lost),
            None if !is_closed => owner.grant(model, id, is_awaited),
            Some(_) if !waits && !is_closed => return Some(Slot::Refused),
            _ if owner.queue.contains(&id) => {}
            _ => owner.queue.push(id),
        }
        None
    }

    fn commit(&mut self, model: &Model, key: Key, commit: Commit, is_awaited: bool) -> Option<Slot> {
        let Commit { client, attempt, ticket, value } = commit;
        let owner = &mut self.owners[key];
        if !model.has(Mutation::CommitNotRemembered) {
            if owner.results[client] == Some(attempt) {
                return Some(Slot::Committed { has_written: true });
            }
            if let Some(effect) = owner.tail.iter_mut().find(|it| (it.client, it.attempt) == (client, attempt)) {
                effect.is_awaited |= is_awaited;
                return None;
            }
        }
        let newest = owner.newest();
        let is_removed = match owner.hold.take_if(|hold| hold.ticket == ticket) {
            Some(hold) if model.has(Mutation::InvalidationSparesNewItems) => hold.base != newest,
            Some(hold) => hold.base != newest || hold.is_invalidated,
            None if model.has(Mutation::CommitWithoutHold) => false,
            // The hold no longer exists, so report it as lost. A duplicate of a read-only commit gets this response
            // too, because the original ended the hold and stored no result to repeat.
            None => return Some(Slot::Lost),
        };
        let Some(staged) = value else { return Some(Slot::Committed { has_written: false }) };
        // If the record was removed while the key was held, treat the commit as if it came before the removal: its
        // effect leaves the key's current value unchanged.
        let value = if !is_removed || model.has(Mutation::CommitWithoutVersionCheck) { staged } else { newest };
        owner.tail.push(Effect { value, client, attempt, is_awaited });
        None
    }

    /// Grants a hold on a free key to the first waiter. Responds to that waiter once all earlier effects on the key are
    /// committed.
    pub(super) fn serve(&mut self, model: &Model, key: Key) {
        let owner = &mut self.owners[key];
        let is_closed = owner.is_closed && !model.has(Mutation::ClosedRangeGrants);
        if owner.hold.is_none() && owner.is_fenced() {
            return mem::take(&mut owner.queue)
                .into_iter()
                .for_each(|id| self.on_acquire_response(key, id, Slot::Lost));
        }
        if owner.hold.is_none() && !owner.queue.is_empty() && !is_closed {
            let id = owner.queue.remove(0);
            owner.grant(model, id, true);
        }
        let may_respond = owner.tail.is_empty() || model.has(Mutation::GrantBeforeAcknowledgement);
        if let Some(hold) = owner.hold.as_mut().filter(|hold| hold.is_awaited && may_respond) {
            hold.is_awaited = false;
            let Hold { id, ticket, base, .. } = *hold;
            self.on_acquire_response(key, id, Slot::Held { ticket, value: base });
        }
    }

    /// Commits the oldest effect of the tail.
    pub(super) fn acknowledge(&mut self, model: &Model, key: Key) -> Result<(), Violation> {
        let effect = self.owners[key].tail.remove(0);
        let Effect { value, client, attempt, is_awaited } = effect;
        self.owners[key].committed = value;
        if !effect.is_commit() {
            let is_removed =
                |owner: &Owner| owner.removal == Removal::Done && owner.tail.iter().all(|it| it.client != INVALIDATOR);
            if client != INVALIDATOR || model.scenario.invalidation.iter().all(|key| is_removed(&self.owners[*key])) {
                self.history.end(client, Response::Done);
            }
            return Ok(());
        }
        if self.owners[key].results[client].replace(attempt).is_some() {
            return Err(Violation::AppliedTwice);
        }
        if let Program::Move { source, destination } = model.scenario.transactions[client]
            && key == source
            && self.owners[destination].results[client].is_none()
        {
            return Err(Violation::MovedDataLost);
        }
        if is_awaited {
            self.on_commit_response(key, client, attempt, Slot::Committed { has_written: true });
        }
        Ok(())
    }

    /// Closes the key's range to new holds, which also refuses the routers that are waiting.
    pub(super) fn close(&mut self, model: &Model, key: Key) {
        self.owners[key].is_closed = true;
        if !model.has(Mutation::ClosedRangeMakesWait) {
            for id in mem::take(&mut self.owners[key].queue) {
                self.on_acquire_response(key, id, Slot::Lost);
            }
        }
    }

    /// Ends the hold without a commit. A router that is still waiting for the grant is told so.
    pub(super) fn end_hold(&mut self, key: Key) {
        if let Some(hold) = self.owners[key].hold.take().filter(|hold| hold.is_awaited) {
            self.on_acquire_response(key, hold.id, Slot::Lost);
        }
    }

    /// Replaces the primary by a replica that has the first `kept` effects of the tail, and knows no holds.
    pub(super) fn change_primary(&mut self, model: &Model, key: Key, kept: usize) -> Result<(), Violation> {
        let owner = &mut self.owners[key];
        if owner.tail.drain(kept..).any(|effect| effect.client == WRITER) {
            self.history.retry(WRITER);
        }
        (owner.hold, owner.is_closed) = (None, false);
        owner.queue.clear();
        owner.tail.iter_mut().for_each(|effect| effect.is_awaited = false);
        for _ in 0..kept {
            self.acknowledge(model, key)?;
        }
        self.resend(key);
        Ok(())
    }
}
