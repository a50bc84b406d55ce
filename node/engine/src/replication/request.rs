//! A replica's entry point: handles a request's messages in rounds, then retries those that did not fit.

use std::collections::BTreeSet;

use super::{
    follow::{Said, Scratch, Visit},
    plan::Plan,
};
use crate::{
    replica::{
        Refusal,
        message::{Answer, Reply, Request},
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
        let visit = Visit::new(&request.messages, now);
        let mut scratch = Scratch::new(Plan::new(&self.shared, &view));
        let all = 0..visit.messages.len();
        let mut said: Vec<_> = all.clone().map(|_| Err(Refusal::Damaged)).collect();
        for first in all.clone().step_by(ROUND) {
            self.take_round((&visit, &view), first..all.end.min(first + ROUND), &mut scratch, &mut said);
        }
        // Later messages may have freed room, so the messages that did not fit are retried now. This node evicts only
        // if they still do not fit.
        let mut short = BTreeSet::new();
        for at in all {
            let range = visit.messages[at].range;
            if matches!(said[at], Err(Refusal::NoRoom { .. })) {
                short.insert(range);
            }
            if said[at].is_err() && short.contains(&range) {
                said[at] = self.do_with_room(&visit, at, &mut scratch);
            }
        }
        let answer =
            |at: usize| said[at].as_ref().map_or_else(|refusal| Answer::Refused(*refusal), |said| said.to_answer(now));
        let answers = (0..said.len()).map(answer).collect();
        write(&Reply { view: view.index, answers })
    }

    /// Handles one message. If it does not fit, this node frees room in the ranges that it leads, as far as it can, and
    /// retries.
    fn do_with_room(&self, visit: &Visit<'_>, at: usize, scratch: &mut Scratch<'_>) -> Result<Said, Refusal> {
        let mut has_made_way = false;
        loop {
            let said = self.handle_message(visit, at, scratch);
            let Err(Refusal::NoRoom { applied, space, items, bytes }) = said else { return said };
            let shortage = Shortage { space, items, bytes };
            let is_made = self.drop_cached_values_for_copies(shortage, visit.now)
                || (!std::mem::replace(&mut has_made_way, true)
                    && self.make_room_for_replica(visit.messages[at].range, shortage, visit.now));
            if !is_made {
                // The primary cannot know that reservations fill half of this node, so the refusal names the namespace
                // to evict from.
                let crowded_out = || Some(self.view.load().protection(&self.shared).crowded_out?.info.key());
                return Err(Refusal::NoRoom { applied, space: space.or_else(crowded_out), items, bytes });
            }
        }
    }
}
