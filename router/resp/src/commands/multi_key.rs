//! `MGET`, `MSET`, `DEL`, `UNLINK`, `EXISTS` and `TOUCH` outside a transaction.
//!
//! The reads go to all primaries at once and take no holds, unless a transaction has written one of their keys meanwhile. The writes
//! are transactions of their own.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashSet},
    mem,
};

use bytes::Bytes;
use ringhold_commands::{CommandSpec, Error, Reply, Value};
use ringhold_model::wire::{Action, Pick, Step, Ttl};
use ringhold_router_core::{
    cache::{
        Abort, Attempt, Call, CommitAge, Failure, Isolation, Item, KeyIndex, One, Outcome, OwnedOutcome, Reads,
        Request, Terms, Transaction,
    },
    usage,
};
use ringhold_rpc::Deadline;

use super::{
    data,
    direct::{is_done, set},
};
use crate::{
    context::{Context, cache_key},
    errors::{REPLY_TOO_LARGE, unexpected},
};

/// The maximum number of keys that are sent in one round trip.
pub(crate) const ROUND_TRIP_KEYS_MAX: usize = 4_096;
/// The value bytes from which no further key joins a round trip.
const ROUND_TRIP_BYTES: usize = 4 * 1024 * 1024;

/// Returns whether [`run`] implements this command.
pub(super) fn implements(name: &str) -> bool {
    matches!(name, "mget" | "mset" | "del" | "unlink" | "exists" | "touch")
}

pub(super) async fn run(
    cx: &Context<'_>,
    spec: &'static CommandSpec,
    args: &[Bytes],
    reply: &mut Reply,
) -> Result<(), Error> {
    let action = match spec.name {
        "mset" if args.len() % 2 == 1 => return Err(Error::arity(spec.name)),
        "mset" => {
            write(cx, keys(args, 2), &|at| set(&args[2 * at + 1], Ttl::Never, None)).await?;
            reply.ok();
            return Ok(());
        }
        "del" | "unlink" => {
            reply.integer(write(cx, keys(args, 1), &|_| Action::Delete { n: 0, when: Vec::new() }).await?);
            return Ok(());
        }
        "mget" => Action::Get,
        "exists" => Action::Pick(Pick::Nothing),
        _ => Action::Pick(Pick::Count),
    };
    let (mark, age) = (reply.out.len(), (args.len() > 1 && cx.cache.commits_atomically()).then(CommitAge::begin));
    let plain = usage::scope();
    match action {
        Action::Get => mget(cx, args, age.as_ref(), reply).await?,
        _ => reply.integer(count(cx, keys(args, 1), age.as_ref(), &|_| action.clone()).await?),
    }
    if !age.is_some_and(|age| age.may_be_torn()) {
        plain.keep();
        return Ok(());
    }
    reply.truncate(mark);
    drop(plain);
    let terms = Terms { deadline: Deadline::after(cx.front.shared.options.request_timeout), ..cx.terms() };
    let command = data::command(cx.session, cx.session.database(), spec, args);
    Box::pin(cx.cache.read_again(terms, command, reply)).await?;
    if reply.is_full() { Err(REPLY_TOO_LARGE) } else { Ok(()) }
}

/// Stores or deletes all keys or none. Returns the number of those that it has stored or found.
async fn write<'k>(
    cx: &Context<'_>,
    keys: Vec<&'k [u8]>,
    action: &(dyn Fn(usize) -> Action<'k> + Sync),
) -> Result<i64, Error> {
    if keys.len() == 1 || (!cx.cache.commits_atomically() && !is_upgraded(cx).await?) {
        return count(cx, keys, None, action).await;
    }
    let mut transaction = Transaction::new(cx.cache, cx.terms(), true, Isolation::WherePossible);
    let (mut steps, mut declared) = (Vec::with_capacity(keys.len()), Vec::with_capacity(keys.len()));
    let mut distinct = Vec::with_capacity(keys.len());
    for (at, key) in keys.iter().enumerate() {
        let index = transaction.declare(cx.session.namespace(), &cache_key(key)?)?;
        declared.push(index);
        let step =
            if let Action::Set { record, .. } = action(at) { Step::Set(record) } else { Step::Delete(Vec::new()) };
        // Only a key's last step counts. With one step each, all keys are written as they are acquired, and so pass fences.
        match steps.get_mut(index.position()) {
            Some(earlier) => *earlier = (index, step),
            None => {
                steps.push((index, step));
                distinct.push(key);
            }
        }
    }
    transaction.charge(&declared).await?;
    let outcomes = Box::pin(transaction.retry(WriteAll(&steps))).await.map_err(Abort::into_failure)?;
    let mut count = 0;
    for (key, outcome) in distinct.into_iter().zip(&outcomes) {
        let outcome = outcome.map(Item::borrow, Failure::clone);
        cx.observe(key, &outcome);
        count += i64::from(is_done(&outcome)?);
    }
    Ok(count)
}

/// Returns whether the cluster commits atomically, once a router that has just started has its first view.
async fn is_upgraded(cx: &Context<'_>) -> Result<bool, Error> {
    cx.cache.find_namespace(cx.session.namespace(), cx.deadline).await?;
    Ok(cx.cache.commits_atomically())
}

/// Stages and commits sets or unconditional deletes.
struct WriteAll<'a>(&'a [(KeyIndex, Step<'a>)]);

impl Attempt for WriteAll<'_> {
    type Output = Vec<OwnedOutcome>;

    async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<Self::Output, Abort> {
        let mut outcomes = transaction.stage(self.0).await?;
        transaction.commit_holds().await?;
        if matches!(self.0, [(_, Step::Delete(_)), ..]) {
            self.0.iter().for_each(|(key, _)| transaction.note_removal(*key));
            let mut elsewhere: HashSet<KeyIndex> =
                transaction.remove_from_other_backends().await?.into_iter().collect();
            for ((key, _), outcome) in self.0.iter().zip(&mut outcomes) {
                if elsewhere.remove(key) {
                    *outcome = OwnedOutcome::Deleted { found: true };
                }
            }
        }
        Ok(outcomes)
    }
}

/// Returns every `step`th argument.
fn keys(args: &[Bytes], step: usize) -> Vec<&[u8]> {
    args.iter().step_by(step).map(AsRef::as_ref).collect()
}

/// Applies an action to each key, and counts the keys that it found or stored.
async fn count<'k>(
    cx: &Context<'_>,
    keys: Vec<&'k [u8]>,
    age: Option<&CommitAge>,
    action: &(dyn Fn(usize) -> Action<'k> + Sync),
) -> Result<i64, Error> {
    let mut count = 0;
    each(cx, keys, (Reads::Fresh, age), action, &mut |_, outcome| {
        is_done(&outcome).map(|is_done| count += i64::from(is_done))
    })
    .await?;
    Ok(count)
}

async fn mget(cx: &Context<'_>, args: &[Bytes], age: Option<&CommitAge>, reply: &mut Reply) -> Result<(), Error> {
    let mut room = reply.bytes_max.saturating_sub(reply.out.len());
    // Values are appended as they arrive. Those that arrive before an earlier key's retry wait in `early`.
    let (mut next, mut early) = (0, BTreeMap::<usize, Option<Vec<u8>>>::new());
    reply.array(args.len());
    let mut on_outcome = |at: usize, outcome: Outcome<'_>| {
        let value = match outcome {
            Outcome::Hit(item) if !item.data_type.is_structure() => {
                room = room.checked_sub(item.value.len()).ok_or(REPLY_TOO_LARGE)?;
                Some(Value { kind: item.data_type, stored: item.value }.bytes())
            }
            Outcome::Hit(_) | Outcome::Miss => None,
            outcome => return Err(unexpected(&outcome)),
        };
        if at != next {
            early.insert(at, value.map(Cow::into_owned));
            return Ok(());
        }
        reply.bulk_or_null(value.as_deref());
        next += 1;
        while let Some(value) = early.remove(&next) {
            reply.bulk_or_null(value.as_deref());
            next += 1;
        }
        Ok(())
    };
    each(cx, keys(args, 1), (Reads::Fresh, age), &|_| Action::Get, &mut on_outcome).await?;
    if reply.is_full() { Err(REPLY_TOO_LARGE) } else { Ok(()) }
}

/// Applies an action to each key, in chunks that each get a full request timeout. `on_outcome` is called once for each
/// key.
///
/// # Errors
/// Returns the first error of a key or of `on_outcome`. Several keys are written here only during an upgrade. Earlier
/// chunks have then been applied, and the error says so.
pub(super) async fn each<'k>(
    cx: &Context<'_>,
    keys: Vec<&'k [u8]>,
    (reads, age): (Reads, Option<&CommitAge>),
    action: &(dyn Fn(usize) -> Action<'k> + Sync),
    on_outcome: &mut (dyn FnMut(usize, Outcome<'_>) -> Result<(), Error> + Send),
) -> Result<(), Error> {
    let texts = keys.iter().map(|key| cache_key(key)).collect::<Result<Vec<_>, _>>()?;
    let (mut next, mut again) = (0, Vec::new());
    while next < keys.len() || !again.is_empty() {
        // Keys whose values did not fit into the last response are retried first. At least one of them will fit, so the
        // loop makes progress.
        let mut chunk = mem::take(&mut again);
        if chunk.is_empty() {
            let mut bytes = 0;
            while next < keys.len() && chunk.len() < ROUND_TRIP_KEYS_MAX && bytes < ROUND_TRIP_BYTES {
                if let Action::Set { record, .. } = action(next) {
                    bytes += record.value.len();
                }
                chunk.push(next);
                next += 1;
            }
        }
        let one = |at: &usize| One { key: &texts[*at], backend: None, action: action(*at) };
        let ops: Vec<One<'_>> = chunk.iter().map(one).collect();
        let mut error = None;
        let mut on_place = |place: usize, outcome: Outcome<'_>| {
            cx.observe(keys[chunk[place]], &outcome);
            if matches!(&outcome, Outcome::Failed(failure) if failure.is_declined()) {
                again.push(chunk[place]);
            } else if let Err(first) = on_outcome(chunk[place], outcome) {
                error.get_or_insert(first);
            }
        };
        let call = Call { deadline: Deadline::after(cx.front.shared.options.request_timeout), ..cx.call(reads) };
        let ran = cx.cache.run(call, &Request::string_reads(&&ops[..]).noting_age(age), &mut on_place).await;
        if let Some(error) = ran.err().map(Error::from).or(error) {
            let is_write = !action(0).is_read();
            return Err(if is_write && keys.len() > 1 { partly(&error) } else { error });
        }
    }
    Ok(())
}

/// Rewords an error for a partly applied command, and removes its error code. Clients retry automatically on some
/// codes, and a retry is safe only if nothing was applied.
fn partly(error: &Error) -> Error {
    let text = error.text();
    let (_, why) = text.split_once(' ').unwrap_or(("", text));
    Error::new(format!("other keys of this command may have been changed; one key failed: {why}"))
}
