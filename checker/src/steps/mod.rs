//! The model's transitions: all steps that are enabled in a state, with one file per part of the protocol.
//!
//! Reading order: `client` → `stream` → `commit` → `reception` (the write path, rules S1 to S5); `apply` → `takeover` →
//! `fill` → `retire` → `membership` (rules C1 to C5); `lease` → `removal` → `exclusion` → `incarnation` → `resume`
//! → `reset` → `retain` (rules L1 to L9, C6, C7 and C9); `clear`, `invalidate` and `evict` (rules O1, O2 and E2).

mod apply;
mod clear;
mod client;
mod commit;
mod evict;
mod exclusion;
mod fill;
mod incarnation;
mod invalidate;
mod lease;
mod membership;
mod reception;
mod removal;
mod reset;
mod resume;
mod retain;
mod retire;
mod stream;
mod takeover;

pub(crate) use client::is_refused;
pub(crate) use reception::{Reception, reception};

use crate::{
    message::{Body, Letter, Message, Verdict},
    model::Model,
    mutation::Mutation,
    observe, prune,
    state::State,
    step::{Step, Violation},
};

/// The result of a step: the next state, or the violation that it causes.
pub type Outcome = Result<State, Violation>;

/// Collects the steps that are enabled in one state.
pub struct Successors<'a> {
    /// The state in which the steps start.
    pub state: &'a State,
    /// The model under exploration.
    pub model: &'a Model,
    found: &'a mut Vec<(Step, Outcome)>,
}

impl Successors<'_> {
    /// Adds a step. Applies `change` to a copy of the state, drops what can no longer matter from it, and checks that
    /// no node would serve a stale read.
    pub fn offer(&mut self, step: Step, change: impl FnOnce(&mut State) -> Result<(), Violation>) {
        let mut next = self.state.clone();
        let outcome = change(&mut next).and_then(|()| {
            prune::settle(&mut next, self.model);
            observe::check(&mut next, self.model)
        });
        self.found.push((step, outcome.map(|()| next)));
    }
}

/// Appends every step that is enabled in `state` to `found`, with its result.
pub fn successors(state: &State, model: &Model, found: &mut Vec<(Step, Outcome)>) {
    let mut all = Successors { state, model, found };
    state.network.iter().for_each(|message| deliver(&mut all, message));
    client::steps(&mut all);
    commit::steps(&mut all);
    stream::drop_alone_steps(&mut all);
    invalidate::steps(&mut all);
    clear::steps(&mut all);
    apply::steps(&mut all);
    fill::steps(&mut all);
    retire::steps(&mut all);
    membership::steps(&mut all);
    removal::steps(&mut all);
    exclusion::steps(&mut all);
    evict::steps(&mut all);
    incarnation::steps(&mut all);
    resume::steps(&mut all);
    reset::steps(&mut all);
    retain::steps(&mut all);
    lease::steps(&mut all);
    observe::steps(&mut all);
    rest_step(&mut all);
}

/// Reports a violation if the range is stuck (rule L9): the only possible steps are restarts of nodes, and no
/// node serves a key although an in-sync member is running.
fn rest_step(all: &mut Successors<'_>) {
    let is_at_rest = all.found.iter().all(|(step, _)| matches!(step, Step::StartNode { .. } | Step::ResumeNode { .. }));
    let is_judged = is_at_rest && all.model.follows_l9();
    if let Some(violation) = is_judged.then(|| observe::unserved(all.state, all.model)).flatten() {
        all.found.push((Step::Rest, Err(violation)));
    }
}

fn deliver(all: &mut Successors<'_>, message: Message) {
    let model = all.model;
    if let Message::Between(letter) = message {
        acknowledge_step(all, letter);
        if reception(all.state, model, &letter) == Reception::Held {
            return;
        }
    }
    all.offer(Step::Deliver(message), |state| {
        state.network.take(message);
        receive(state, model, message)
    });
    if all.state.left.duplicates > 0 {
        all.offer(Step::DeliverTwice(message), |state| {
            state.left.duplicates -= 1;
            receive(state, model, message)
        });
    }
}

fn receive(state: &mut State, model: &Model, message: Message) -> Result<(), Violation> {
    match message {
        Message::Proposal(proposal) => match proposal.verdict {
            Verdict::Promote => fill::commit_promotion(state, model, proposal),
            Verdict::Removed => retire::commit_removed(state, model, proposal),
        },
        Message::Request { to, epoch, request } => return client::on_late_request(state, model, to, epoch, request),
        Message::Between(letter) if reception(state, model, &letter) == Reception::Done => {
            return read(state, model, letter);
        }
        Message::Between(_) => {}
    }
    Ok(())
}

fn read(state: &mut State, model: &Model, letter: Letter) -> Result<(), Violation> {
    match letter.body {
        Body::Append { effect } => stream::on_append(state, model, letter, effect),
        Body::Ack { last } => return stream::on_ack(state, model, letter, last),
        Body::Begin { start } => fill::on_begin(state, model, letter, start),
        Body::Chunk(chunk) => return fill::on_chunk(state, model, letter, chunk),
        Body::ChunkAck { start, filled } => fill::on_chunk_ack(state, model, letter, start, filled),
        Body::Take { last } => takeover::on_take(state, model, letter, last),
        Body::Promise { last, committed, effects } => {
            return takeover::on_promise(state, model, letter, (last, committed), effects);
        }
        Body::Retire => retire::on_retire(state, letter),
        Body::RetireAck => retire::on_retire_ack(state, letter),
    }
    Ok(())
}

/// Offers the step of the `AckBeforeApply` mutation, in which a replica acknowledges an effect on arrival and applies
/// it later.
fn acknowledge_step(all: &mut Successors<'_>, letter: Letter) {
    let Successors { state, model, .. } = *all;
    let Body::Append { effect } = letter.body else { return };
    let is_new = effect.version.position > state.node(letter.to).last;
    if is_new && model.breaks(Mutation::AckBeforeApply) && state.node(letter.to).up {
        all.offer(Step::AckUnapplied(letter), |state| {
            stream::acknowledge_unapplied(state, letter, effect);
            Ok(())
        });
    }
}
