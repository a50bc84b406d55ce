//! A leader looks whether it should lead on: a majority answers it, and no other voter is much nearer to one.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    fail_point::FailPoint,
    wire::{Channel, Method, StepDownRequest},
};
use ringhold_rpc::Deadline;
use tokio::task::JoinSet;

use super::Seat;
use crate::{leasing::now_ms, runtime::CALL_MAX, shared::Shared};

/// Between looks.
const LOOK: Duration = Duration::from_millis(50);
/// A look that came so late says that this process stood still: what it did not hear then says nothing about others.
const STOOD_STILL_MS: u64 = 500;
/// Without an answer of a majority for so long a leader leads nobody. A round trip of 600 ms and the pause between messages are
/// less.
const UNANSWERED_MAX_MS: u64 = 800;
/// A leader that is farther from a majority than this, there and back, looks for a better one.
const FAR_MS: u64 = 100;
/// Between two such searches.
const SEARCH_EVERY_MS: u64 = 500;
/// For so long a leader that stepped down says nothing, so that the others elect another. After that it leads on if they did not.
const RESIGNED_MS: u64 = 2_000;

/// One leadership.
struct Tenure {
    term: u64,
    /// What was not answered before does not count.
    since_ms: u64,
    looked_ms: u64,
    /// When a nearer leader was last looked for.
    searched_ms: u64,
}

/// Looks after this node's leaderships, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut tenure: Option<Tenure> = None;
    let mut words = JoinSet::new();
    loop {
        tokio::select! {
            () = shared.cancel.cancelled() => break,
            () = shared.ticks.next(LOOK) => {}
            Some(_) = words.join_next() => continue,
        }
        let now = now_ms();
        let Some(seat) = shared.seat().filter(|seat| seat.leads) else {
            tenure = None;
            *shared.election.resigned.lock() = None;
            continue;
        };
        let known = tenure.take().filter(|tenure| tenure.term == seat.term);
        let begun = Tenure { term: seat.term, since_ms: now, looked_ms: now, searched_ms: 0 };
        let tenure = tenure.insert(known.unwrap_or(begun));
        if now > tenure.looked_ms + STOOD_STILL_MS || shared.election.comes_back(now) {
            tenure.since_ms = now;
        }
        tenure.looked_ms = now;
        if seat.others().is_empty() || shared.election.has_resigned(seat.term) {
            continue;
        }
        let (reached, distance) = {
            let contacts = shared.election.contacts.lock();
            (contacts.reached_ms(seat.me, &seat.voters), contacts.distance_ms(seat.me, &seat.voters, None))
        };
        let unanswered_ms = now.saturating_sub(reached.unwrap_or(0).max(tenure.since_ms));
        if unanswered_ms >= UNANSWERED_MAX_MS && !FailPoint::LeadUnanswered.is_set() {
            tracing::warn!(term = seat.term, unanswered_ms, "no majority answers this leader; it steps down");
            *shared.election.resigned.lock() = Some((seat.term, now + RESIGNED_MS));
            shared.make_way(&seat, None, &mut words);
        } else if let Some(far) = distance.filter(|far| *far >= FAR_MS && now >= tenure.searched_ms + SEARCH_EVERY_MS) {
            tracing::debug!(
                term = seat.term,
                far,
                "a majority is far from this leader; a nearer one may take its place"
            );
            tenure.searched_ms = now;
            shared.make_way(&seat, distance, &mut words);
        }
    }
}

impl super::Election {
    /// Nobody took over in time: this node leads on.
    fn comes_back(&self, now: u64) -> bool {
        let mut resigned = self.resigned.lock();
        let is_over = resigned.is_some_and(|(_, until)| now >= until);
        if is_over {
            *resigned = None;
        }
        is_over
    }
}

impl Shared {
    /// Tells the other voters that somebody else should lead, so that they need not wait for silence.
    fn make_way(&self, seat: &Seat, unless_within_ms: Option<u64>, words: &mut JoinSet<()>) {
        if !self.all_ask_before_votes() {
            return;
        }
        let request = StepDownRequest { term: seat.term, unless_within_ms };
        for voter in seat.others() {
            let Some(address) = self.book.rpc_address(voter) else { continue };
            let caller = self.peers.to(&address, Channel::Control, Some(voter));
            words.spawn(async move {
                // Whom it does not reach finds out by the silence.
                drop(caller.call_typed::<_, ()>(Method::StepDown, &request, Deadline::after(CALL_MAX)).await);
            });
        }
    }
}
