//! Judges a sequence, and shortens one that fails.

use super::{
    differences::{Afterwards, DIFFERENCES},
    notation::{Step, written},
    play::{Exchange, Pair},
    rules::{are_equivalent, is_unspecified},
};

/// The maximum number of times that a failing sequence is replayed in order to shorten it.
const ATTEMPTS_MAX: usize = 400;

pub enum Verdict {
    /// All replies and the final state agree.
    Equal,
    /// The replies agree up to a listed difference or an unspecified result, after which the servers hold different
    /// data.
    Diverged,
    /// This exchange is the first that differs.
    Different(Exchange),
}

pub fn judge(pair: Pair, steps: &[Step]) -> Verdict {
    let transcript = pair.play(steps);
    for (index, exchange) in transcript.exchanges.iter().enumerate() {
        let so_far = &transcript.exchanges[..=index];
        if is_unspecified(so_far) && exchange.command.is("ZRANGESTORE ZREMRANGEBYLEX") {
            return Verdict::Diverged;
        }
        if is_unspecified(so_far) || are_equivalent(so_far, transcript.slack) {
            continue;
        }
        match DIFFERENCES
            .iter()
            .find(|difference| (difference.explains)(exchange, &so_far[..index]))
            .map(|found| found.afterwards)
        {
            Some(Afterwards::SameData) => {}
            Some(Afterwards::DifferentData) => return Verdict::Diverged,
            None => return Verdict::Different(exchange.clone()),
        }
    }
    Verdict::Equal
}

/// Describes a failure in the notation of `cases.txt`.
pub fn report(steps: &[Step], Exchange { command, redis, cluster }: &Exchange) -> String {
    let steps = written(steps);
    format!("{steps}    command  {command}\n    Redis    {redis}\n    cluster  {cluster}\n")
}

/// Removes steps, and then single commands, as long as a command of the same name still differs.
pub fn shorten(pair: Pair, mut steps: Vec<Step>, mut failure: Exchange) -> (Vec<Step>, Exchange) {
    let mut attempts = 0..ATTEMPTS_MAX;
    let mut adopt = |steps: &mut Vec<Step>, shorter: Vec<Step>| match attempts.next().map(|_| judge(pair, &shorter)) {
        Some(Verdict::Different(exchange)) if exchange.command.name() == failure.command.name() => {
            (*steps, failure) = (shorter, exchange);
        }
        _ => {}
    };
    for length in [16, 4, 1] {
        for start in (0..steps.len()).step_by(length).rev() {
            let shorter = [&steps[..start], &steps[steps.len().min(start + length)..]].concat();
            adopt(&mut steps, shorter);
        }
    }
    for step in (0..steps.len()).rev() {
        for command in (0..steps[step].commands.len()).rev() {
            let mut shorter = steps.clone();
            shorter[step].commands.remove(command);
            shorter.retain(|step| !step.commands.is_empty());
            adopt(&mut steps, shorter);
        }
    }
    (steps, failure)
}
