//! Numbers in values: whole ones are counted up by their owner, fractions by an atomic change.

use bytes::Bytes;
use ringhold_model::{
    value::Kind,
    wire::{Action, Condition, Conflict, NewRecord, Ttl},
};

use super::{
    single::Single,
    strings::text,
    table::{Command, FIRST, READ_WRITE, command},
};
use crate::{
    cache::{Item, Outcome, Reads},
    redis::{
        change::Change,
        context::{Context, cache_key},
        number,
        refusal::Refusal,
        reply::Reply,
    },
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("decr", 2, READ_WRITE, FIRST),
    command("decrby", 3, READ_WRITE, FIRST),
    command("incr", 2, READ_WRITE, FIRST),
    command("incrby", 3, READ_WRITE, FIRST),
    command("incrbyfloat", 3, READ_WRITE, FIRST),
];

/// Those that are one operation.
pub(super) fn single<'r>(name: &str, args: &'r [Bytes]) -> Result<Option<Single<'r>>, Refusal> {
    if name == "incrbyfloat" {
        return Ok(None);
    }
    let given = args.get(1).map_or(Some(1), |text| number::whole(text)).ok_or(Refusal::NOT_INTEGER)?;
    let by = if name.starts_with("decr") { given.checked_neg() } else { Some(given) };
    let by = by.ok_or_else(|| Refusal::error("decrement would overflow"))?;
    Ok(Some(Single { key: cache_key(&args[0])?, action: increment(by, Ttl::Never, None), answer: sum }))
}

fn sum(outcome: Outcome<'_>, reply: &mut Reply) -> Result<(), Refusal> {
    let Outcome::Counted { value, .. } = outcome else { return Err(Refusal::unexpected(&outcome)) };
    reply.integer(value);
    Ok(())
}

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let [key, by] = args else { return Err(Refusal::arity(name)) };
    let sum = add_fraction(cx, key, by).await?;
    reply.bulk(sum.as_bytes());
    Ok(())
}

/// Adds to a number that is there; to 0 where none is, which then lives for `ttl`.
fn increment(by: i64, ttl: Ttl, when: Option<Condition>) -> Action<'static> {
    // This kind asks the node to count a JSON string of digits, too. Older nodes ignore it; a new counter is a number on all of them.
    let record = NewRecord { ttl, when: when.into_iter().collect(), ..NewRecord::new(b"0", Kind::String) };
    Action::Increment { n: 0, by, initial: 0, record }
}

/// Adds to a number, which is 0 and lives for `ttl` where none is. Answers the sum and the milliseconds that remain.
pub(super) async fn add(cx: &Context<'_>, key: &[u8], by: i64, ttl: Ttl) -> Result<(i64, Option<u64>), Refusal> {
    let sum = add_if(cx, key, by, (ttl, None)).await?;
    sum.ok_or_else(|| Refusal::error("a condition did not hold where none was"))
}

/// The same under a condition; `None`: it does not hold.
pub(super) async fn add_if(
    cx: &Context<'_>,
    key: &[u8],
    by: i64,
    (ttl, when): (Ttl, Option<Condition>),
) -> Result<Option<(i64, Option<u64>)>, Refusal> {
    cx.point(key, (Reads::Strict, increment(by, ttl, when)), |outcome| match outcome {
        Outcome::Counted { value, ttl_ms, .. } => Ok(Some((value, ttl_ms))),
        Outcome::Conflict(Conflict::Unmet { .. }) => Ok(None),
        outcome => Err(Refusal::unexpected(&outcome)),
    })
    .await
}

async fn add_fraction(cx: &Context<'_>, key: &[u8], by: &[u8]) -> Result<String, Refusal> {
    number::float(by).ok_or(Refusal::NOT_FLOAT)?;
    cx.change(key, |item: Option<&Item>| {
        let from = text(item)?.unwrap_or_else(|| b"0".to_vec());
        number::float(&from).ok_or(Refusal::NOT_FLOAT)?;
        let sum = number::sum(&from, by);
        let sum = sum.ok_or_else(|| Refusal::error("increment would produce NaN or Infinity"))?;
        Ok((Change::Value(sum.clone().into_bytes().into(), None), sum))
    })
    .await
}
