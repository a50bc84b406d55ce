//! The options of `SET`, some of which `GETEX` and `MSETEX` share.

use super::prelude::*;
use crate::{Expiry, TimeUnit};

/// The condition under which `SET` stores its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetCondition<'a> {
    /// `NX`: the key does not exist.
    Absent,
    /// `XX`: the key exists.
    Present,
    /// `IFEQ`: the key holds this string.
    Equal(&'a [u8]),
    /// `IFNE`: the key is missing or holds another string.
    NotEqual(&'a [u8]),
}

impl SetCondition<'_> {
    /// Returns whether the condition compares the stored string, and so reveals information about it.
    pub(crate) const fn compares_value(self) -> bool {
        matches!(self, Self::Equal(_) | Self::NotEqual(_))
    }

    /// Returns whether the condition holds for `key`. Only `IFEQ` and `IFNE` read the value.
    pub(super) fn holds(self, cx: &mut Context<'_>, key: &[u8]) -> Result<bool, Error> {
        Ok(match self {
            Self::Absent => cx.keyspace.meta(key)?.is_none(),
            Self::Present => cx.keyspace.meta(key)?.is_some(),
            Self::Equal(expected) => cx.keyspace.get(key)?.is_some_and(|value| value.bytes() == expected),
            Self::NotEqual(expected) => cx.keyspace.get(key)?.is_none_or(|value| value.bytes() != expected),
        })
    }
}

/// The parsed options of `SET`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetOptions<'a> {
    /// The condition, if there is one.
    pub condition: Option<SetCondition<'a>>,
    /// The expiry, which is [`Expiry::Never`] unless an option sets it.
    pub expiry: Expiry,
    /// Whether the `GET` option was given, which makes the reply the previous value.
    pub returns_previous: bool,
}

impl<'a> SetOptions<'a> {
    /// Parses the arguments after the key and the value.
    pub fn parse(options: &Args<'a>, now_ms: u64) -> Result<Self, Error> {
        Self::parse_for("set", options, now_ms)
    }

    pub(super) fn parse_for(command: &str, options: &Args<'a>, now_ms: u64) -> Result<Self, Error> {
        let (mut condition, mut returns_previous, mut keeps_ttl) = (None, false, false);
        let mut time = None;
        let mut options = options.iter().copied();
        while let Some(option) = options.next() {
            let mut value = || options.next().ok_or(Error::SYNTAX);
            if is(option, "nx") && matches!(condition, None | Some(SetCondition::Absent)) {
                condition = Some(SetCondition::Absent);
            } else if is(option, "xx") && matches!(condition, None | Some(SetCondition::Present)) {
                condition = Some(SetCondition::Present);
            } else if is(option, "ifeq") && matches!(condition, None | Some(SetCondition::Equal(_))) {
                condition = Some(SetCondition::Equal(value()?));
            } else if is(option, "ifne") && matches!(condition, None | Some(SetCondition::NotEqual(_))) {
                condition = Some(SetCondition::NotEqual(value()?));
            } else if is(option, "get") {
                returns_previous = true;
            } else if is(option, "keepttl") && time.is_none() {
                keeps_ttl = true;
            } else if keeps_ttl {
                return Err(Error::SYNTAX);
            } else {
                time = Some((time_unit(option, time)?, value()?));
            }
        }
        let expiry = match time {
            Some((unit, text)) => unit.expiry(text, now_ms, command)?,
            None if keeps_ttl => Expiry::Keep,
            None => Expiry::Never,
        };
        Ok(Self { condition, expiry, returns_previous })
    }

    /// Returns whether this `SET` can run without reading the existing value or TTL, because it has no `GET`,
    /// `KEEPTTL`, `IFEQ` or `IFNE`.
    pub fn is_plain(&self) -> bool {
        !self.returns_previous
            && self.expiry != Expiry::Keep
            && !self.condition.is_some_and(SetCondition::compares_value)
    }
}

/// Returns the time unit that an expiry option such as `EX` names. Fails if the command has an `earlier` expiry option
/// with a different unit.
pub(super) fn time_unit(option: &[u8], earlier: Option<(TimeUnit, &[u8])>) -> Result<TimeUnit, Error> {
    TimeUnit::of(option).filter(|unit| earlier.is_none_or(|(earlier, _)| earlier == *unit)).ok_or(Error::SYNTAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &str) -> Result<SetOptions<'_>, Error> {
        SetOptions::parse(&words.split_whitespace().map(str::as_bytes).collect::<Vec<_>>(), 0)
    }

    #[test]
    fn options_come_in_any_order_and_exclude_each_other() {
        let all =
            SetOptions { condition: Some(SetCondition::Absent), expiry: Expiry::After(5_000), returns_previous: true };
        for words in ["EX 5 nx GET", "get NX px 5000", "ex x ex 5 nx nx get"] {
            assert_eq!(parse(words), Ok(all), "{words}");
        }
        for words in [
            "nx xx",
            "xx nx",
            "ex",
            "ex 5 px 5",
            "keepttl ex 5",
            "ex 5 keepttl",
            "ex 0 foo",
            "ifeq",
            "nx ifeq a",
            "ifne a xx",
        ] {
            assert_eq!(parse(words), Err(Error::SYNTAX), "{words}");
        }
    }

    #[test]
    fn a_set_is_plain_unless_it_needs_the_previous_item() {
        assert!(["", "nx", "xx ex 5", "pxat 1"].iter().all(|words| parse(words).unwrap().is_plain()));
        assert!(!["get", "keepttl", "ifeq a", "ifne a"].iter().any(|words| parse(words).unwrap().is_plain()));
    }
}
