//! The router's side of the protocol.

use std::array;

use super::{
    history::{Response, Violation},
    mutation::Mutation,
    state::{
        ABSENT, AcquireId, Body, Client, Commit, Hold, KEYS, Key, Model, Phase, Request, Router, Slot, State,
        TRANSACTIONS, Ticket, digit,
    },
};

impl Router {
    /// Returns whether this router still relies on the hold.
    pub(super) fn needs(&self, key: Key, hold: &Hold) -> bool {
        match self.slots[key] {
            Slot::Sent(Body::Acquire { id, .. }) => id == hold.id,
            Slot::Held { ticket, .. } | Slot::Sent(Body::Commit(Commit { ticket, .. })) => ticket == hold.ticket,
            _ => false,
        }
    }
}

impl State {
    /// Starts an attempt of the transaction, which requests holds on all its keys in parallel.
    pub(super) fn begin(&mut self, model: &Model, client: Client) {
        self.history.begin(client);
        let newest = array::from_fn(|key| self.owners[key].committed);
        if model.has(Mutation::WatchCheckedBeforeHolds) && model.scenario.transactions[client].has_lost_watch(&newest) {
            return self.end(client, Response::WatchLost);
        }
        let router = &mut self.routers[client];
        router.phase = Phase::Acquiring;
        router.attempt += 1;
    }

    /// Replies to the client and forgets the transaction.
    pub(super) fn end(&mut self, client: Client, response: Response) {
        self.routers[client] = Router { phase: Phase::Ended, ..Router::default() };
        self.history.end(client, response);
    }

    pub(super) fn on_acquire_response(&mut self, key: Key, id: AcquireId, response: Slot) {
        let slot = &mut self.routers[id.client].slots[key];
        if matches!(*slot, Slot::Sent(Body::Acquire { id: sent, .. }) if sent == id) {
            *slot = response;
        }
    }

    pub(super) fn on_commit_response(&mut self, key: Key, client: Client, attempt: u8, response: Slot) {
        let slot = &mut self.routers[client].slots[key];
        if matches!(*slot, Slot::Sent(Body::Commit(sent)) if sent.attempt == attempt) {
            *slot = response;
        }
    }

    /// Resends a key's outstanding requests to its new primary.
    pub(super) fn resend(&mut self, key: Key) {
        for client in 0..TRANSACTIONS {
            if let Slot::Sent(body) = self.routers[client].slots[key] {
                self.send(Request { key, body });
            }
        }
    }

    /// Performs the router's next action, once all its requests have responses.
    pub(super) fn advance(&mut self, model: &Model, client: Client) {
        let router = &self.routers[client];
        match router.phase {
            _ if router.slots.iter().any(|slot| matches!(slot, Slot::Sent(_))) => {}
            Phase::Acquiring => self.continue_acquiring(model, client),
            Phase::Committing => self.continue_committing(model, client),
            Phase::Idle | Phase::Ended => {}
        }
    }

    fn continue_acquiring(&mut self, model: &Model, client: Client) {
        let program = model.scenario.transactions[client];
        let slots = self.routers[client].slots;
        if slots.contains(&Slot::Lost) {
            return self.restart(client);
        }
        if let Some(smallest) = slots.iter().position(|slot| *slot == Slot::Refused) {
            if !model.has(Mutation::UnorderedWaiting) {
                self.release_from(client, smallest);
            }
            return self.request_holds(model, client, &[smallest], true);
        }
        let missing: Vec<Key> = (0..KEYS).filter(|key| program.uses(*key) && slots[*key] == Slot::Empty).collect();
        if !missing.is_empty() {
            return self.request_holds(model, client, &missing, false);
        }
        let seen = slots.map(|slot| if let Slot::Held { value, .. } = slot { value } else { ABSENT });
        if program.has_lost_watch(&seen) && !model.has(Mutation::WatchCheckedBeforeHolds) {
            self.release_from(client, 0);
            return self.end(client, Response::WatchLost);
        }
        self.history.observe(client, seen);
        self.routers[client].phase = Phase::Committing;
        self.continue_committing(model, client);
    }

    /// Commits the keys in three groups, one after another: the keys that are only read, then the written ones, then
    /// the source of a move.
    fn continue_committing(&mut self, model: &Model, client: Client) {
        let (program, slots) = (model.scenario.transactions[client], self.routers[client].slots);
        let has_written = slots.contains(&Slot::Committed { has_written: true });
        if slots.contains(&Slot::Lost) {
            return self.fail_commit(model, client, has_written);
        }
        let wave_of = |key: Key| match model.mutation {
            _ if !program.writes(key) => u8::from(model.has(Mutation::LostReadIsUnknown)),
            Some(Mutation::SourceWithDestination) => 1,
            _ => 1 + u8::from(program.moves_from(key)),
        };
        let held = || (0..KEYS).filter(|key| matches!(slots[*key], Slot::Held { .. }));
        let Some(wave) = held().map(wave_of).min() else { return self.end(client, Response::Done) };
        let has_failed = |key: Key| matches!(slots[key], Slot::Held { ticket: Ticket::Issued(ticket), .. } if ticket <= self.owners[key].failed_tickets);
        if wave == 1 && held().filter(|key| program.writes(*key)).count() > 1 && held().any(has_failed) {
            if !model.has(Mutation::CommitDespiteFailover) {
                return self.restart(client);
            }
            self.violation = Some(Violation::DoomedCommit);
        }
        self.commit_held(model, client, |key| wave_of(key) == wave);
    }

    fn fail_commit(&mut self, model: &Model, client: Client, has_written: bool) {
        if !has_written || model.has(Mutation::PartialCommitRetried) {
            return self.restart(client);
        }
        if (0..KEYS).filter(|key| model.scenario.transactions[client].writes(*key)).count() == 1 {
            self.violation = Some(Violation::SingleWriteUnknown);
        }
        self.release_from(client, 0);
        self.end(client, if model.has(Mutation::PartialCommitSucceeds) { Response::Done } else { Response::Unknown });
    }

    fn request_holds(&mut self, model: &Model, client: Client, keys: &[Key], waits: bool) {
        let router = &mut self.routers[client];
        router.round = if model.has(Mutation::HoldNamedByAttempt) { router.attempt } else { router.round + 1 };
        let id = AcquireId { client, round: router.round };
        for key in keys {
            self.ask(client, *key, Body::Acquire { id, waits });
        }
    }

    fn commit_held(&mut self, model: &Model, client: Client, is_in_wave: impl Fn(Key) -> bool) {
        let Router { attempt, slots, .. } = self.routers[client];
        for key in (0..KEYS).filter(|key| is_in_wave(*key)) {
            if let Slot::Held { ticket, .. } = slots[key] {
                let value = model.scenario.transactions[client].write(key, self.history.seen(client), digit(client));
                self.ask(client, key, Body::Commit(Commit { client, attempt, ticket, value }));
            }
        }
    }

    fn ask(&mut self, client: Client, key: Key, body: Body) {
        self.routers[client].slots[key] = Slot::Sent(body);
        self.send(Request { key, body });
    }

    fn restart(&mut self, client: Client) {
        self.release_from(client, 0);
        self.routers[client].phase = Phase::Idle;
    }

    /// Releases the holds on `first` and all later keys, without waiting for the responses.
    fn release_from(&mut self, client: Client, first: Key) {
        for key in first..KEYS {
            if let Slot::Held { ticket, .. } = self.routers[client].slots[key] {
                self.send(Request { key, body: Body::Release { ticket } });
            }
            self.routers[client].slots[key] = Slot::Empty;
        }
    }
}
