//! The primaries' side of the protocol, for a written key and for the anchor.

use super::state::{Attempt, Body, Fate, Intent, Message, Range, Request, State, Stored, Write};
use crate::holds::{
    history::Response,
    mutation::Mutation,
    state::{ABSENT, Key, Model, digit},
};

impl Range {
    /// Returns whether the key can be held or written.
    pub(super) fn is_free(&self, model: &Model) -> bool {
        let is_blocked = self.replicated.intent.is_some() && !model.has(Mutation::WritesIgnoreIntents);
        self.hold.is_none() && self.tail.is_empty() && !is_blocked
    }

    /// A hold alone blocks no read here, which allows more histories than the product does.
    pub(super) fn primary_serves_reads(&self, model: &Model) -> bool {
        let is_removal_replicated = self.replicated.intent.is_none() || model.has(Mutation::ReadsDoNotWaitForRemoval);
        self.newest().intent.is_none() && is_removal_replicated
    }

    /// The replica that is furthest behind has only the acknowledged effects.
    pub(super) fn replica_serves_reads(&self, model: &Model) -> bool {
        self.replicated.intent.is_none() || model.has(Mutation::ReplicasIgnoreIntents)
    }

    /// Replaces the primary by a replica that has the first `kept` effects of the tail, and knows no hold.
    pub(super) fn fail_over(&mut self, model: &Model, kept: usize) {
        self.former = model.has(Mutation::FormerPrimaryAnswers).then_some(self.replicated);
        self.tail.truncate(kept);
        (self.replicated, self.hold) = (self.newest(), None);
        self.tail.clear();
    }

    pub(super) fn reset(&mut self) {
        *self = Self { resets: self.resets + 1, ..Self::default() };
    }

    fn prepare(&mut self, model: &Model, intent: Intent) -> bool {
        let is_held = self.hold == Some(intent.id) || model.has(Mutation::PrepareWithoutHold);
        if is_held && !self.newest().has_intent_of(intent.id) {
            self.change(|stored| stored.intent = Some(intent));
        }
        is_held
    }

    fn decide(&mut self, model: &Model, id: Attempt) -> bool {
        if self.newest().results[id.client] == Some(id) && !model.has(Mutation::DecideNotRemembered) {
            return true;
        }
        let is_held = self.hold == Some(id) || (model.has(Mutation::DecideOnIntent) && self.newest().has_intent_of(id));
        if is_held {
            self.change(|stored| (stored.decisions[id.client], stored.results[id.client]) = (Some(id), Some(id)));
        }
        is_held
    }

    /// Ends an attempt's hold, and removes its intent after writing whatever its fate requires.
    fn resolve(&mut self, model: &Model, id: Attempt, fate: Fate) {
        self.hold.take_if(|hold| *hold == id);
        let Stored { value: current, intent, .. } = self.newest();
        let Some(intent) = intent.filter(|intent| intent.id == id) else { return };
        let value = match (fate, intent.write) {
            (Fate::Committed, Write::Record(value)) => value,
            (Fate::Committed, Write::Edit { base }) if base == current || model.has(Mutation::EditIgnoresBase) => {
                current * 10 + digit(id.client)
            }
            (Fate::Lost, _) => ABSENT,
            _ => current,
        };
        if model.has(Mutation::RemovalBeforeWrite) {
            self.change(|stored| stored.intent = None);
        }
        if value != current {
            self.change(|stored| stored.value = value);
        }
        if self.newest().intent.is_some() {
            self.change(|stored| stored.intent = None);
        }
    }
}

impl State {
    /// Handles a message at its key's primary.
    pub(super) fn receive(&mut self, model: &Model, Message { key, id, body }: Message) {
        let is_awaited = self.is_current(id) && self.routers[id.client].requests[key] == Request::Sent(body);
        let range = &mut self.ranges[key];
        let is_accepted = match body {
            Body::Resolve(fate) => return range.resolve(model, id, fate),
            Body::Prepare(intent) => range.prepare(model, intent),
            Body::Confirm => range.hold.take_if(|hold| *hold == id).is_some(),
            // An earlier copy of this request may have been applied, and lost with the range.
            Body::Decide { resets } if resets != range.resets && !model.has(Mutation::DecideIgnoresReset) => {
                return if is_awaited {
                    self.end(id.client, Response::Unknown)
                };
            }
            Body::Decide { .. } => range.decide(model, id),
        };
        if is_awaited {
            self.routers[id.client].requests[key] =
                if is_accepted { Request::Accepted(body) } else { Request::Refused };
        }
    }

    /// Returns what a key's primary can learn about an intent that has outlived its hold: from the anchor's primary, and in other
    /// ways that only mutations allow. The answer "open" changes nothing, and is left out.
    pub(super) fn answers(&self, model: &Model, key: Key) -> [Option<Fate>; 2] {
        let range = &self.ranges[key];
        let Some(Intent { id, resets, .. }) = range.newest().intent.filter(|intent| range.hold != Some(intent.id))
        else {
            return [None; 2];
        };
        let anchor = &self.ranges[model.scenario.transactions[id.client].anchor()];
        let has_decision = |stored: Stored| stored.decisions[id.client] == Some(id);
        let answer = match model.mutation {
            Some(Mutation::NobodyAsks) => None,
            _ if anchor.resets != resets && !model.has(Mutation::ResetMeansAborted) => Some(Fate::Lost),
            _ if has_decision(anchor.replicated) => Some(Fate::Committed),
            Some(Mutation::CommittedAnsweredEarly) if has_decision(anchor.newest()) => Some(Fate::Committed),
            _ if has_decision(anchor.newest()) && !model.has(Mutation::AbortedBesideDecision) => None,
            _ if anchor.hold == Some(id) && !model.has(Mutation::AbortedBesideHold) => None,
            _ => Some(Fate::Aborted),
        };
        let is_aborted =
            model.has(Mutation::IntentsExpire) || anchor.former.is_some_and(|former| !has_decision(former));
        let is_new = |fate: &Fate| !self.network.contains(&Message { key, id, body: Body::Resolve(*fate) });
        [answer, is_aborted.then_some(Fate::Aborted)].map(|fate| fate.filter(is_new))
    }

    pub(super) fn answer(&mut self, key: Key, fate: Fate) {
        let intent = self.ranges[key].newest().intent.expect("only a key with an intent asks");
        self.send(key, intent.id, Body::Resolve(fate));
    }

    /// Returns whether the `anchor` may remove a decision, because no replica of any key still has its intent.
    pub(super) fn may_forget(&self, model: &Model, anchor: Key, id: Attempt) -> bool {
        let is_removed = |range: &Range| match model.mutation {
            Some(Mutation::DecisionsExpire) => true,
            Some(Mutation::ForgetBeforeRemoval) => !range.newest().has_intent_of(id),
            _ => !range.replicated.has_intent_of(id),
        };
        self.ranges[anchor].newest().decisions[id.client] == Some(id) && self.ranges.iter().all(is_removed)
    }
}
