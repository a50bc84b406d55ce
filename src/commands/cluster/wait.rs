//! Implements `--wait`: polls until the cluster has finished a change, and shows the progress.

use std::time::Duration;

use super::{
    poll::Poll,
    responses::{self, Status},
    status::progress,
};
use crate::{client::Client, commands::progress::bar, failure::Failure, output::print_line};

/// The interval between two polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn until_empty(node: u64, client: &Client) -> Result<(), Failure> {
    until(client, |status| {
        let Some(row) = status.nodes.iter().find(|row| row.id == node) else { return Ok(Step::Done) };
        if row.membership == "active" {
            return Err(Failure::failed(format!("the drain of node {node} was cancelled")));
        }
        let held = row.ranges + row.pending_ranges;
        Step::of(held == 0, status, format!("node {node} still holds {held} ranges; "))
    })
    .await?;
    print_line(&format!("node {node} holds nothing any more"))
}

pub(super) async fn until_without_vote(node: u64, client: &Client) -> Result<(), Failure> {
    let is_done =
        |status: &Status| status.leader.is_some() && !status.voters.is_empty() && !status.voters.contains(&node);
    until_true(&format!("node {node} still has a vote"), client, is_done).await
}

/// Waits until `is_done` holds, and shows `meanwhile`.
pub(super) async fn until_true(
    meanwhile: &str,
    client: &Client,
    is_done: impl Fn(&Status) -> bool,
) -> Result<(), Failure> {
    until(client, |status| Ok(if is_done(status) { Step::Done } else { Step::InProgress(meanwhile.to_owned()) })).await
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Done,
    InProgress(String),
}

impl Step {
    /// Returns the outcome of one poll. Fails if moves are paused, because the wait would never end.
    fn of(is_done: bool, status: &Status, what: String) -> Result<Self, Failure> {
        match (is_done, status.settings.moves_paused) {
            (true, _) => Ok(Self::Done),
            (false, true) => Err(Failure::failed(
                "moves are paused, so this would never finish; `ringhold cluster resume` continues them",
            )),
            (false, false) => Ok(Self::InProgress(format!("{what}{}", progress(&status.transfers, false)))),
        }
    }
}

async fn until(client: &Client, check: impl Fn(&Status) -> Result<Step, Failure>) -> Result<(), Failure> {
    let bar = bar(None, "{spinner} {msg} ({elapsed})");
    let mut poll = Poll::new(client, POLL_INTERVAL);
    loop {
        match check(&responses::read(&poll.next().await?)?)? {
            Step::Done => break,
            Step::InProgress(text) => bar.set_message(text),
        }
    }
    bar.finish_and_clear();
    Ok(())
}
