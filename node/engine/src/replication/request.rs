//! A replica's entry point: handles a request's messages in rounds, then retries those that did not fit.

use std::collections::BTreeSet;

use super::{
    plan::Plan,
    scope::{OwnedResponse, RequestScope, Scratch},
};
use crate::{
    replica::{
        Refusal,
        message::{Body, MessageResponse, Reply, Request},
    },
    table::{Engine, Now, ROUND, Shortage},
};

impl Engine {
    /// Handles a replication request and passes the response to `write`. Malformed messages are refused and never cause
    /// a panic.
    ///
    /// The caller must ensure that this node has applied at least the request's view.
    ///
    /// # Errors
    /// Returns the error of `write`.
    pub fn follow<E>(
        &self,
        request: &Request<'_>,
        now: Now,
        write: impl FnOnce(&Reply<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let view = self.view.load_full();
        let scope = RequestScope::new(&request.messages, view.hash_seed, now);
        let mut scratch = Scratch::new(Plan::new(&self.shared, &view));
        let all = 0..scope.messages.len();
        let mut responses: Vec<_> = all.clone().map(|_| Err(Refusal::Damaged)).collect();
        for first in all.clone().step_by(ROUND) {
            self.handle_round((&scope, &view), first..all.end.min(first + ROUND), &mut scratch, &mut responses);
        }
        // Later messages may have freed room, so the messages that did not fit are retried now. This node evicts only
        // if they still do not fit.
        let mut short = BTreeSet::new();
        for at in all {
            let range = scope.messages[at].range;
            if matches!(responses[at], Err(Refusal::NoRoom { .. })) {
                short.insert(range);
            }
            if responses[at].is_err() && short.contains(&range) {
                responses[at] = self.handle_with_room(&scope, at, &mut scratch);
            }
        }
        let response = |at: usize| match &responses[at] {
            Ok(response) => response.to_wire(now),
            Err(Refusal::Damaged) => self.undecodable(&scope.messages[at].body),
            Err(refusal) => MessageResponse::Refused(*refusal),
        };
        let answers = (0..responses.len()).map(response).collect();
        write(&Reply { view: view.index, answers })
    }

    /// Handles one message. If it does not fit, this node frees room in the ranges that it leads, as far as it can, and
    /// retries.
    fn handle_with_room(
        &self,
        scope: &RequestScope<'_>,
        at: usize,
        scratch: &mut Scratch<'_>,
    ) -> Result<OwnedResponse, Refusal> {
        let (mut has_evicted, mut is_paced) = (false, matches!(scope.messages[at].body, Body::Prepare(_)));
        loop {
            let responses = self.handle_message(scope, at, scratch);
            let Err(Refusal::NoRoom { applied, space, items, bytes }) = responses else { return responses };
            let shortage = Shortage { space, items, bytes };
            if self.free_retained_for(shortage) {
                continue;
            }
            if !scope.messages[at].body.may_evict() {
                return responses;
            }
            if self.start_sparing_room(scope.now) {
                // The shortage of a chunk is computed again, to include the spare room.
                continue;
            }
            if std::mem::take(&mut is_paced) && !self.may_evict_for_chunk(scope.now) {
                return Err(Refusal::Busy);
            }
            let has_made_room = self.drop_cached_values_for_replicas(shortage, scope.now)
                || (!std::mem::replace(&mut has_evicted, true)
                    && self.make_room_for_replica(scope.messages[at].range, shortage, scope.now));
            if !has_made_room {
                // If protected items take up half of this node, a namespace with a reservation must give up room. The
                // primary cannot see that, so the refusal names that namespace.
                let crowded_out = || Some(self.view.load().protection(&self.shared).crowded_out?.info.key());
                return Err(Refusal::NoRoom { applied, space: space.or_else(crowded_out), items, bytes });
            }
        }
    }
}
