//! Converts the simulated clients' operations to requests, and reads values from their outcomes.

use std::{
    pin::Pin,
    task::{Context, Poll, Waker},
};

use ringhold_model::{
    Epoch,
    members::Member,
    value::Kind,
    wire::{Action, Condition, Edit, NewRecord, PointOp, Ttl},
};

use super::history::Operation;
use crate::{Commit, Item, tests::rig::record};

const NUMBER: &[u8] = b"number";
const OTHERS: [&[u8]; 5] = [b"a", b"b", b"c", b"d", b"e"];

/// Polls a commit once, and passes its outcome to `settle` if it is ready. Returns whether nothing is left to wait for.
pub(super) fn poll(commit: &mut Option<Commit>, settle: &mut dyn FnMut(crate::CommitOutcome)) -> bool {
    let Some(waited) = commit else { return true };
    match Pin::new(waited).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => {
            *commit = None;
            settle(outcome);
            true
        }
        Poll::Pending => false,
    }
}

pub(super) fn number(value: &[u8]) -> i64 {
    std::str::from_utf8(value).ok().and_then(|text| text.trim().parse().ok()).expect("all values are whole numbers")
}

/// Returns the number that a record holds, either as its value or as a member of a hash.
pub(super) fn number_in(item: &Item) -> i64 {
    let member = item.block.structure().map(|structure| structure.get(NUMBER).expect("all have one"));
    number(member.unwrap_or(item.full().value))
}

/// Returns whether the simulation stores this key's value as a member of a hash, so that its writes are replicated as
/// changes of members instead of whole records.
pub(super) fn is_structure(key: &str) -> bool {
    key.ends_with('3')
}

/// Builds the request for a client's operation with the number `n`.
pub(super) fn point<'a>(
    (operation, n): (&Operation, u64),
    key: &'a str,
    hash: u64,
    epoch: Epoch,
    value: &'a str,
    ttl: Ttl,
) -> PointOp<'a> {
    let when = if matches!(*operation, Operation::SetAbsent(_)) { vec![Condition::Absent] } else { vec![] };
    if is_structure(key) && matches!(operation, Operation::Set(_) | Operation::SetAbsent(_)) && !value.ends_with(' ') {
        let other = Member { name: OTHERS[n as usize % OTHERS.len()], value: b"so that there is more" };
        let put = vec![Member { name: NUMBER, value: value.as_bytes() }, other];
        let edit = Edit { put, ttl: Some(ttl), when, ..Edit::new(Kind::Hash) };
        return PointOp { hash, epoch, key, action: Action::Edit { n, edit } };
    }
    let record = NewRecord {
        tags: if n.is_multiple_of(3) { vec!["red"] } else { vec![] },
        ttl,
        when,
        // Store every other value as text, to check that operations on numbers also work on text.
        data_type: if n.is_multiple_of(2) { Kind::Text } else { Kind::Number },
        ..record(value.as_bytes())
    };
    let action = match operation {
        Operation::Get | Operation::Wipe => Action::Get,
        Operation::Set(_) | Operation::SetAbsent(_) => Action::Set { n, record },
        Operation::Delete => Action::Delete { n, when: vec![] },
        Operation::Increment(by) => Action::Increment { n, by: *by, initial: 0, record },
        Operation::Swap(_) => Action::Swap { n, record },
        Operation::Touch => Action::Touch { n, ttl, when: vec![] },
    };
    PointOp { hash, epoch, key, action }
}
