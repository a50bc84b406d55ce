//! Transactions are applied entirely or not at all, and are strictly serializable, until an account's range loses all its replicas.
//! In runs without faults, none fails or waits for long.
//!
//! Accounts are append-only, so the longest read of an account gives the order of its writes, and no search is needed.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    holds::BLOCKED_MAX_MS,
    writes::{Histories, range_of_name},
};
use crate::{
    bank::{ACCOUNTS, Operation, Outcome, name},
    world::World,
};

/// For each operation, by its index, the operations that must come before it.
type Order = BTreeMap<usize, BTreeSet<usize>>;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let world = histories.world;
    if world.scenario.transactions == 0.0 {
        return Vec::new();
    }
    let operations = before(first_loss_ms(world).unwrap_or(u64::MAX), &world.work.bank.operations());
    let (mut found, mut whole) = (Vec::new(), Order::new());
    let is_ordered = |at: &usize| !operations[*at].is_mget;
    for account in 0..ACCOUNTS {
        match order_of(account, &operations).and_then(|order| serialize(&order, &operations).map(|()| order)) {
            Ok(order) => {
                let ordered = order.into_iter().filter(|(at, _)| is_ordered(at));
                ordered.for_each(|(at, before)| {
                    whole.entry(at).or_default().extend(before.into_iter().filter(is_ordered))
                });
            }
            Err(complaint) => found.push(format!("{} is not linearizable: {complaint}", name(account))),
        }
    }
    found.extend(operations.iter().filter_map(unbalanced));
    found.extend(serialize(&whole, &operations).err().map(|complaint| format!("not serializable: {complaint}")));
    for operation in operations.iter().filter(|operation| operation.outcome == Outcome::Done) {
        let Some((account, seen)) = &operation.watched else { continue };
        let expected = (*account, [&seen[..], &entries_for(*account, operation)].concat());
        if !operation.reads.contains(&expected) {
            found.push(format!("a transaction ran although its watched key had changed: {}", describe(operation)));
        }
    }
    if world.scenario.is_faultless {
        found.extend(operations.iter().filter_map(|operation| without_faults(operation, &operations)));
        found.extend(world.work.movers.complaints());
    }
    found
}

/// Returns when the range of any account first lost its replicas. That may evict other accounts too, if it had their decision.
pub(super) fn first_loss_ms(world: &World) -> Option<u64> {
    let ranges = (0..ACCOUNTS).map(|account| range_of_name(world, world.work.counters, &name(account)));
    // A range of stored items loses its intents at a reset, although it gets its rows back.
    let is_reset =
        |range| world.scenario.storage.is_some() && world.state().range(range).is_some_and(|it| it.resets > 0);
    let losses = ranges.filter_map(|range| if is_reset(range) { Some(0) } else { world.losses.first(range) });
    losses.min().filter(|_| !world.scenario.is_faultless)
}

/// Returns a copy of the operations in which those that ended at or after `lost_ms` have an unknown outcome. This is
/// needed because an account is reset when its range is lost.
fn before(lost_ms: u64, operations: &[Operation]) -> Vec<Operation> {
    let mut operations = operations.to_vec();
    for operation in operations.iter_mut().filter(|operation| operation.ended_ms >= lost_ms) {
        (operation.outcome, operation.reads) = (Outcome::Unknown("the range was lost".to_owned()), Vec::new());
    }
    operations
}

/// Reports a read of all accounts that has seen a part of a transfer.
fn unbalanced(operation: &Operation) -> Option<String> {
    let sum: i64 = operation.reads.iter().flat_map(|(_, entries)| entries).sum();
    (operation.reads.len() == ACCOUNTS && sum != 0)
        .then(|| format!("the balances add up to {sum}: {}", describe(operation)))
}

fn without_faults(operation: &Operation, all: &[Operation]) -> Option<String> {
    let complaint = match operation.outcome {
        Outcome::Refused(_) | Outcome::Unknown(_) => "an operation failed without a fault",
        _ if operation.ended_ms - operation.began_ms > BLOCKED_MAX_MS && !was_queued(operation, all) => {
            "an operation was blocked"
        }
        _ => return None,
    };
    Some(format!("{complaint}: {}", describe(operation)))
}

/// Returns whether other transactions kept writing the operation's accounts while it ran. An operation on contended keys can take
/// long without being blocked, because it loses its place in their queues at each handover.
fn was_queued(operation: &Operation, all: &[Operation]) -> bool {
    const PAUSE_MAX_MS: u64 = 1_000;
    let uses = |account: usize| {
        operation.writes.iter().any(|(own, _)| *own == account)
            || operation.reads.iter().any(|(own, _)| *own == account)
    };
    let rivals = all
        .iter()
        .filter(|other| other.outcome == Outcome::Done && other.writes.iter().any(|(account, _)| uses(*account)));
    let span = operation.began_ms..=operation.ended_ms;
    let mut times: Vec<u64> = rivals.map(|other| other.ended_ms).filter(|ended_ms| span.contains(ended_ms)).collect();
    times.extend([operation.began_ms, operation.ended_ms]);
    times.sort_unstable();
    times.array_windows().all(|[earlier, later]| later - earlier <= PAUSE_MAX_MS)
}

/// Checks the entries of one account, and returns the order that they and its reads imply.
fn order_of(account: usize, operations: &[Operation]) -> Result<Order, String> {
    let reads = operations.iter().enumerate().flat_map(|(at, operation)| {
        operation.reads.iter().filter(|(of, _)| *of == account).map(move |(_, entries)| (at, &entries[..]))
    });
    let log = reads.clone().map(|(_, entries)| entries).max_by_key(|entries| entries.len()).unwrap_or_default();
    let last_read = reads.clone().map(|(at, _)| operations[at].begin).max().unwrap_or_default();
    let mut writers = vec![None; log.len()];
    for (at, operation) in operations.iter().enumerate() {
        let own = entries_for(account, operation);
        let places: Vec<usize> = (0..log.len()).filter(|place| own.contains(&log[*place])).collect();
        let stored: Vec<i64> = places.iter().map(|place| log[*place]).collect();
        let is_right = match operation.outcome {
            Outcome::Done => stored == own || (stored.is_empty() && last_read < operation.end),
            // The error "lost its hold" normally leaves the outcome unknown. But a transaction that writes only this
            // account can report it only before writing, so none of its entries may be stored.
            Outcome::Unknown(ref error) if own.len() == operation.writes.len() && error.contains("lost its hold") => {
                stored.is_empty()
            }
            Outcome::Unknown(_) => stored == own || stored.is_empty(),
            Outcome::WatchLost | Outcome::Refused(_) => stored.is_empty(),
        };
        if !is_right {
            return Err(format!("it has the entries {stored:?} of {}", describe(operation)));
        }
        places.into_iter().for_each(|place| writers[place] = Some(at));
    }
    let writers: Vec<usize> = writers.into_iter().collect::<Option<_>>().ok_or("it has an entry that nobody wrote")?;
    let mut order = Order::new();
    let mut precede = |first: usize, second: usize| {
        order.entry(first).or_default();
        order.entry(second).or_default().extend(Some(first).filter(|first| *first != second));
    };
    writers.windows(2).for_each(|pair| precede(pair[0], pair[1]));
    for (reader, entries) in reads {
        if !log.starts_with(entries) || !entries.ends_with(&entries_for(account, &operations[reader])) {
            return Err(format!("{entries:?} was read by {}, and later {log:?}", describe(&operations[reader])));
        }
        precede(entries.len().checked_sub(1).map_or(reader, |last| writers[last]), reader);
        precede(reader, writers.get(entries.len()).copied().unwrap_or(reader));
    }
    Ok(order)
}

fn entries_for(account: usize, operation: &Operation) -> Vec<i64> {
    operation.writes.iter().filter(|(of, _)| *of == account).map(|(_, entry)| *entry).collect()
}

/// Fails unless the operations can run one at a time in an order that agrees with `order` and with real time.
fn serialize(order: &Order, operations: &[Operation]) -> Result<(), String> {
    // A write with an unknown outcome may be applied after its client has given up.
    let end = |at: &usize| if operations[*at].outcome == Outcome::Done { operations[*at].end } else { u64::MAX };
    let mut left: BTreeSet<usize> = order.keys().copied().collect();
    while let Some(first_ended) = left.iter().copied().min_by_key(end) {
        let concurrent = left.iter().copied().filter(|at| operations[*at].begin < end(&first_ended));
        let Some(next) = concurrent.clone().find(|at| order[at].iter().all(|before| !left.contains(before))) else {
            let stuck: Vec<String> = concurrent.map(|at| describe(&operations[at])).collect();
            return Err(format!("none of these can come next: {stuck:#?}"));
        };
        left.remove(&next);
    }
    Ok(())
}

/// Describes an operation, with only the last entry of each read.
fn describe(Operation { writes, reads, outcome, began_ms, ended_ms, .. }: &Operation) -> String {
    let reads: Vec<_> = reads.iter().map(|(account, entries)| (account, entries.last())).collect();
    format!("{began_ms}..{ended_ms} ms, writes {writes:?}, reads {reads:?}: {outcome:?}")
}
