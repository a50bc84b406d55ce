//! Filters out the generated commands that cannot be compared with Redis 7.0: those whose outcome depends on timing or
//! is undefined, those that take too long, and those that later versions have extended.

use super::notation::Command;

/// The expiry times of one sequence are at least this far apart, so that `EXPIRE … GT` does not depend on how fast a
/// server is.
pub const TTL_STEP_SECONDS: i64 = 100;
/// The absolute expiry times that the grammar uses, in milliseconds.
pub const DEADLINES_MS: std::ops::RangeInclusive<i64> = 2_500_000_000_000..=2_520_000_000_000;

pub fn is_comparable(command: &Command) -> bool {
    has_safe_expiry(command)
        && has_short_timeout(command)
        && has_bounded_reply(command)
        && stays_in_two_databases(command)
        && has_plain_cursor(command)
        && !is_extended_later(command)
}

/// Returns whether every expiry in the command is immediate, long after the test, or invalid, so that the outcome does
/// not depend on timing.
fn has_safe_expiry(command: &Command) -> bool {
    (2..command.0.len()).all(|position| {
        let unit = match (&command.name()[..], position) {
            ("EXPIRE" | "SETEX", 2) => "EX".to_owned(),
            ("PEXPIRE" | "PSETEX", 2) => "PX".to_owned(),
            ("EXPIREAT", 2) => "EXAT".to_owned(),
            ("PEXPIREAT", 2) => "PXAT".to_owned(),
            _ => command.word(position - 1),
        };
        let Some(number) = command.integer(position).filter(|number| *number > 0) else { return true };
        // Redis rejects an expiry that overflows.
        let Some(ms) = number.checked_mul(if unit.starts_with("EX") { 1_000 } else { 1 }) else { return true };
        match &unit[..] {
            "EX" | "PX" => ms >= i64::MAX - 1 || (ms % (TTL_STEP_SECONDS * 1_000) == 0 && ms < 100_000_000_000),
            "EXAT" | "PXAT" => ms < 1_000_000_000_000 || DEADLINES_MS.contains(&ms),
            _ => true,
        }
    })
}

/// Returns whether a blocking command's timeout is a few milliseconds or invalid.
fn has_short_timeout(command: &Command) -> bool {
    let position = match &command.name()[..] {
        "BLMPOP" | "BZMPOP" => 1,
        "BLPOP" | "BRPOP" | "BLMOVE" | "BRPOPLPUSH" | "BZPOPMIN" | "BZPOPMAX" => command.0.len() - 1,
        _ => return true,
    };
    let seconds = command.word(position).parse::<f64>();
    seconds.map_or(true, |seconds| seconds.is_nan() || seconds <= -1.0 || (0.001..0.01).contains(&seconds))
}

/// Returns whether the reply's size is bounded. A negative count returns that many random members, however few exist.
fn has_bounded_reply(command: &Command) -> bool {
    !command.is("SRANDMEMBER HRANDFIELD ZRANDMEMBER")
        || command.integer(2).is_none_or(|count| count >= -100 || count == i64::MIN)
}

/// Returns whether the command uses only the databases 0 and 1, which are emptied before a sequence and compared after
/// it.
fn stays_in_two_databases(command: &Command) -> bool {
    let is_database = |position: &usize| matches!(&command.word(position - 1)[..], "SELECT" | "DB");
    (1..command.0.len()).filter(is_database).all(|position| !matches!(command.integer(position), Some(2..16)))
}

/// Returns whether a scan's cursor starts without a sign or space. Redis accepts those through `strtoul`, but no server
/// returns such a cursor.
fn has_plain_cursor(command: &Command) -> bool {
    let cursor = command.word(if command.is("SCAN") { 1 } else { 2 });
    !command.is("SCAN HSCAN SSCAN ZSCAN") || cursor.starts_with(|first: char| first.is_ascii_alphanumeric())
}

/// Returns whether the command uses the third argument that `ZRANK` got in Redis 7.2, which Redis 7.0 would reject. The
/// cases in `recorded/` test that argument instead.
fn is_extended_later(command: &Command) -> bool {
    command.is("ZRANK ZREVRANK") && command.0.len() > 3
}
