//! Times to live.

use bytes::Bytes;
use ringhold_model::wire::{Action, Ttl};

use super::{
    single::{Answer, Single},
    strings::one_or_zero,
    table::{Command, FIRST, READ, WRITE, command},
};
use crate::{
    cache::{Item, Outcome, Reads, wall_ms},
    redis::{
        change::{Change, GLANCE},
        context::{Context, cache_key},
        lifetime::{Unit, seconds},
        refusal::Refusal,
        reply::Reply,
    },
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("expire", -3, WRITE, FIRST),
    command("expireat", -3, WRITE, FIRST),
    command("expiretime", 2, READ, FIRST),
    command("persist", 2, WRITE, FIRST),
    command("pexpire", -3, WRITE, FIRST),
    command("pexpireat", -3, WRITE, FIRST),
    command("pexpiretime", 2, READ, FIRST),
    command("pttl", 2, READ, FIRST),
    command("ttl", 2, READ, FIRST),
];

/// Those that are one operation.
pub(super) fn single<'r>(name: &str, args: &'r [Bytes]) -> Result<Option<Single<'r>>, Refusal> {
    let (action, answer) = match (name, args) {
        ("expire" | "pexpire" | "expireat" | "pexpireat", [_, time]) => {
            let (n, when) = (0, Vec::new());
            let action = match lifetime(Unit::of_command(name).read(time, name)?) {
                Some(ttl) => Action::Touch { n, ttl, when },
                None => Action::Delete { n, when },
            };
            (action, one_or_zero as Answer)
        }
        ("ttl", _) => (GLANCE, (|outcome, reply| tell(outcome, reply, |ttl_ms, _| seconds(ttl_ms))) as Answer),
        ("pttl", _) => (GLANCE, (|outcome, reply| tell(outcome, reply, |ttl_ms, _| ttl_ms as i64)) as Answer),
        ("expiretime", _) => (GLANCE, (|outcome, reply| tell(outcome, reply, |_, end_ms| seconds(end_ms))) as Answer),
        _ => return Ok(None),
    };
    Ok(Some(Single { key: cache_key(&args[0])?, action, answer }))
}

/// `told`: makes the answer of the milliseconds that are left, and of the moment at which they are over.
fn tell(outcome: Outcome<'_>, reply: &mut Reply, told: fn(u64, u64) -> i64) -> Result<(), Refusal> {
    match outcome {
        Outcome::Hit(item) => {
            let looked_at_ms = item.value.first_chunk().copied().map_or_else(wall_ms, u64::from_le_bytes);
            let told = |ttl_ms: u64| told(ttl_ms, looked_at_ms.saturating_add(ttl_ms));
            reply.integer(item.ttl_ms.map_or(-1, told));
        }
        Outcome::Miss => reply.integer(-2),
        other => return Err(Refusal::unexpected(&other)),
    }
    Ok(())
}

/// `None`: that time is over.
fn lifetime((remaining, ttl): (i64, Ttl)) -> Option<Ttl> {
    (remaining > 0).then_some(ttl)
}

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let is_done = match args {
        // Copies have it some milliseconds later.
        [key] if name == "pexpiretime" => {
            let told = |outcome: Outcome<'_>| tell(outcome, reply, |_, end_ms| end_ms as i64);
            return cx.point(key, (Reads::Strict, GLANCE), told).await;
        }
        [key] => persist(cx, key).await?,
        [key, time, options @ ..] => {
            let given = Unit::of_command(name).read(time, name)?;
            expire(cx, key, given, Guard::read(options)?).await?
        }
        [] => return Err(Refusal::arity(name)),
    };
    reply.integer(is_done.into());
    Ok(())
}

/// Which times to live may be replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Guard {
    /// None at all; `Some(false)`: any.
    is_without: Option<bool>,
    /// Longer or shorter ones; for ever is the longest.
    is_longer: Option<bool>,
}

impl Guard {
    fn read(options: &[Bytes]) -> Result<Self, Refusal> {
        let (mut guard, mut has_without, mut has_any) = (Self::default(), false, false);
        let (mut has_longer, mut has_shorter) = (false, false);
        for option in options {
            match option.to_ascii_lowercase().as_slice() {
                b"nx" => has_without = true,
                b"xx" => has_any = true,
                b"gt" => has_longer = true,
                b"lt" => has_shorter = true,
                _ => {
                    let option = String::from_utf8_lossy(&option[..option.len().min(128)]);
                    return Err(Refusal::error(format!("Unsupported option {option}")));
                }
            }
        }
        if has_without && (has_any || has_longer || has_shorter) {
            return Err(Refusal::error("NX and XX, GT or LT options at the same time are not compatible"));
        }
        if has_longer && has_shorter {
            return Err(Refusal::error("GT and LT options at the same time are not compatible"));
        }
        guard.is_without = (has_without || has_any).then_some(has_without);
        guard.is_longer = (has_longer || has_shorter).then_some(has_longer);
        Ok(guard)
    }

    /// Whether an item that lives for `there` milliseconds may be given `remaining`.
    fn allows(self, there: Option<u64>, remaining: i64) -> bool {
        let there = there.map_or(i64::MAX, |there| i64::try_from(there).unwrap_or(i64::MAX));
        self.is_without.is_none_or(|is_without| is_without == (there == i64::MAX))
            && self.is_longer.is_none_or(|is_longer| if is_longer { remaining > there } else { remaining < there })
    }
}

/// Gives a key so long to live, if its guard allows it.
async fn expire(cx: &Context<'_>, key: &[u8], given: (i64, Ttl), guard: Guard) -> Result<bool, Refusal> {
    let decide = |item: Option<&Item>| {
        let is_allowed = item.is_some_and(|item| guard.allows(item.ttl_ms, given.0));
        let applies = is_allowed || item.is_none();
        let change = if applies { lifetime(given).map_or(Change::Removal, Change::Ttl) } else { Change::Nothing };
        Ok((change, is_allowed))
    };
    cx.change_by(key, GLANCE, decide).await
}

async fn persist(cx: &Context<'_>, key: &[u8]) -> Result<bool, Refusal> {
    cx.change_by(key, GLANCE, |item: Option<&Item>| {
        let is_mortal = item.is_some_and(|item| item.ttl_ms.is_some());
        Ok((if is_mortal { Change::Ttl(Ttl::Never) } else { Change::Nothing }, is_mortal))
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guards_allow_what_redis_allows() {
        let read = |words: &str| {
            let options: Vec<Bytes> = words.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            Guard::read(&options)
        };
        for (option, forever, short, long) in [
            ("NX", true, false, false),
            ("xx", false, true, true),
            ("gt", false, true, false),
            ("lt", true, false, true),
        ] {
            let allows = |there| read(option).unwrap().allows(there, 100);
            assert_eq!([allows(None), allows(Some(50)), allows(Some(200))], [forever, short, long], "{option}");
        }
        assert!(read("xx gt").unwrap().allows(Some(50), 100) && !read("xx lt").unwrap().allows(None, 100));
        for bad in ["nx xx", "gt nx", "gt lt", "ab"] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }
}
