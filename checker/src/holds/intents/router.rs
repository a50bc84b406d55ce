//! The router's side of the protocol.

use super::state::{Attempt, Body, Fate, Intent, Phase, Request, Router, State, Write};
use crate::holds::{
    history::Response,
    mutation::Mutation,
    scenario::Program,
    state::{Client, KEYS, Key, Model, digit},
};

impl State {
    fn attempt(&self, client: Client) -> Attempt {
        Attempt { client, number: self.routers[client].attempt }
    }

    /// Returns whether a router still works on this attempt.
    pub(super) fn is_current(&self, id: Attempt) -> bool {
        self.routers[id.client].phase != Phase::Ended && self.attempt(id.client) == id
    }

    /// Returns the key that a transaction waits for. The anchor comes last, which is the harder order.
    pub(super) fn next_hold(&self, model: &Model, client: Client) -> Option<Key> {
        let (router, program) = (&self.routers[client], model.scenario.transactions[client]);
        (0..KEYS).rfind(|key| router.phase == Phase::Acquiring && program.uses(*key) && !router.held[*key])
    }

    pub(super) fn acquire(&mut self, model: &Model, client: Client, key: Key) {
        self.history.begin(client);
        let (id, program) = (self.attempt(client), model.scenario.transactions[client]);
        let (router, range) = (&mut self.routers[client], &mut self.ranges[key]);
        (router.held[key], router.seen[key], range.hold) = (true, range.replicated.value, Some(id));
        if key == program.anchor() {
            router.resets = range.resets;
        }
        if model.has(Mutation::PrepareBeforeAnchor) {
            self.prepare(model, client, key);
        }
    }

    /// Performs the router's next action, if its requests have their responses. Returns whether it has acted.
    pub(super) fn advance(&mut self, model: &Model, client: Client) -> bool {
        self.collect_responses(model, client);
        let Router { phase, requests, seen, resets, .. } = self.routers[client];
        if requests.contains(&Request::Refused) {
            self.release(client);
            self.routers[client] = Router { attempt: self.routers[client].attempt + 1, ..Router::default() };
            return false;
        }
        if requests != [Request::None; KEYS] || self.next_hold(model, client).is_some() {
            return false;
        }
        let (program, confirms_first) =
            (model.scenario.transactions[client], model.has(Mutation::ConfirmBeforePrepare));
        let next = match (phase, confirms_first) {
            (Phase::Acquiring, false) | (Phase::Confirming, true) => Phase::Preparing,
            (Phase::Acquiring, true) | (Phase::Preparing, false) => Phase::Confirming,
            (Phase::Preparing | Phase::Confirming, _) => Phase::Deciding,
            (Phase::Deciding | Phase::Ended, _) => Phase::Ended,
        };
        self.routers[client].phase = next;
        self.history.observe(client, seen);
        for key in (0..KEYS).filter(|key| program.uses(*key)) {
            match (next, program.writes(key)) {
                (Phase::Preparing, true) if !model.has(Mutation::PrepareBeforeAnchor) => {
                    self.prepare(model, client, key)
                }
                (Phase::Confirming, false) if !model.has(Mutation::ReadsNotConfirmed) => {
                    self.ask(client, key, Body::Confirm)
                }
                (Phase::Deciding, _) if key == program.anchor() => self.ask(client, key, Body::Decide { resets }),
                (Phase::Ended, true) => self.send(key, self.attempt(client), Body::Resolve(Fate::Committed)),
                _ => {}
            }
        }
        if next == Phase::Ended {
            self.end(client, Response::Done);
        }
        true
    }

    /// Completes the requests whose effects are replicated.
    fn collect_responses(&mut self, model: &Model, client: Client) {
        let id = self.attempt(client);
        for (request, range) in self.routers[client].requests.iter_mut().zip(&self.ranges) {
            let is_answered = match *request {
                Request::Accepted(Body::Prepare(_)) if model.has(Mutation::PrepareAnsweredEarly) => true,
                Request::Accepted(Body::Decide { .. }) if model.has(Mutation::DecideAnsweredEarly) => true,
                // An intent that has been removed since cannot have been committed, so the decision will be refused.
                Request::Accepted(Body::Prepare(_)) => range.replicated.has_intent_of(id) || range.tail.is_empty(),
                Request::Accepted(Body::Decide { .. }) => range.replicated.results[client] == Some(id),
                request => matches!(request, Request::Accepted(_)),
            };
            if is_answered {
                *request = Request::None;
            }
        }
    }

    fn prepare(&mut self, model: &Model, client: Client, key: Key) {
        let Router { seen, resets, .. } = self.routers[client];
        let write = match model.scenario.transactions[client] {
            Program::Append(_) => Some(Write::Edit { base: seen[key] }),
            program => program.write(key, &seen, digit(client)).map(Write::Record),
        };
        if let Some(write) = write {
            self.ask(client, key, Body::Prepare(Intent { id: self.attempt(client), resets, write }));
        }
    }

    fn ask(&mut self, client: Client, key: Key, body: Body) {
        self.routers[client].requests[key] = Request::Sent(body);
        self.send(key, self.attempt(client), body);
    }

    /// Handles the loss of the responses of a key's primary. Only a decision is retried; any other request in doubt ends its attempt.
    pub(super) fn lose_responses(&mut self, key: Key) {
        for client in 0..self.routers.len() {
            match self.routers[client].requests[key] {
                Request::Accepted(body @ Body::Decide { .. }) => self.ask(client, key, body),
                Request::Accepted(_) => self.routers[client].requests[key] = Request::Refused,
                _ => {}
            }
        }
    }

    pub(super) fn give_up(&mut self, model: &Model, client: Client) {
        if self.routers[client].phase != Phase::Deciding || model.has(Mutation::ReleaseAfterDecide) {
            self.release(client);
        }
        self.end(client, Response::Unknown);
    }

    fn release(&mut self, client: Client) {
        let held = self.routers[client].held;
        for key in (0..KEYS).filter(|key| held[*key]) {
            self.send(key, self.attempt(client), Body::Resolve(Fate::Aborted));
        }
    }

    /// Replies to the client and forgets the transaction.
    pub(super) fn end(&mut self, client: Client, response: Response) {
        self.routers[client] = Router { phase: Phase::Ended, ..Router::default() };
        self.history.end(client, response);
    }
}
