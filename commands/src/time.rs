//! Expiry times as clients give them: in seconds or milliseconds, and relative or as a Unix time.

use crate::{Error, Expiry, number};

/// The unit of an expiry time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeUnit {
    is_seconds: bool,
    is_absolute: bool,
}

impl TimeUnit {
    /// Seconds from now (`EX`).
    pub const SECONDS: Self = Self { is_seconds: true, is_absolute: false };
    /// Milliseconds from now (`PX`).
    pub const MILLIS: Self = Self { is_seconds: false, is_absolute: false };
    /// Seconds since 1970 (`EXAT`).
    pub(crate) const UNIX_SECONDS: Self = Self { is_seconds: true, is_absolute: true };
    /// Milliseconds since 1970 (`PXAT`).
    pub(crate) const UNIX_MILLIS: Self = Self { is_seconds: false, is_absolute: true };

    /// Returns the unit that an option of `SET` or `GETEX` names, such as `EX`.
    pub fn of(option: &[u8]) -> Option<Self> {
        let units =
            [("ex", Self::SECONDS), ("px", Self::MILLIS), ("exat", Self::UNIX_SECONDS), ("pxat", Self::UNIX_MILLIS)];
        units.into_iter().find(|(name, _)| option.eq_ignore_ascii_case(name.as_bytes())).map(|(_, unit)| unit)
    }

    /// Parses the expiry of a value to store, which must be positive. `command` is named in the error.
    pub fn expiry(self, text: &[u8], now_ms: u64, command: &str) -> Result<Expiry, Error> {
        match self.millis(text, now_ms, command)? {
            millis @ 1.. if self.is_absolute => Ok(Expiry::At(millis as u64)),
            millis @ 1.. => Ok(Expiry::After(millis as u64)),
            _ => Err(Error::expire_time(command)),
        }
    }

    /// Parses the argument of `EXPIRE`, which may be zero or negative. Returns `None` if that time has passed.
    pub(crate) fn future_expiry(self, text: &[u8], now_ms: u64, command: &str) -> Result<Option<Expiry>, Error> {
        let millis = self.millis(text, now_ms, command)?.max(0) as u64;
        let expiry = if self.is_absolute { Expiry::At(millis) } else { Expiry::After(millis) };
        Ok((!expiry.has_passed(now_ms)).then_some(expiry))
    }

    /// Parses the expiry of a hash field, which must not be negative, into a Unix time in milliseconds.
    pub(crate) fn deadline(self, text: &[u8], now_ms: u64, command: &str) -> Result<u64, Error> {
        let millis = u64::try_from(self.millis(text, now_ms, command)?).map_err(|_| Error::expire_time(command))?;
        Ok(if self.is_absolute { millis } else { now_ms + millis })
    }

    fn millis(self, text: &[u8], now_ms: u64, command: &str) -> Result<i64, Error> {
        let millis = number::integer(text)?.checked_mul(if self.is_seconds { 1_000 } else { 1 });
        // Redis converts a relative expiry to a Unix time, and rejects it if that time does not fit into 64 bits.
        let fits = |millis: &i64| self.is_absolute || millis.checked_add_unsigned(now_ms).is_some();
        millis.filter(fits).ok_or_else(|| Error::expire_time(command))
    }
}

impl Expiry {
    /// Returns whether a key with this expiry would expire immediately.
    pub const fn has_passed(self, now_ms: u64) -> bool {
        match self {
            Self::After(ttl_ms) => ttl_ms == 0,
            Self::At(at_ms) => at_ms <= now_ms,
            Self::Keep | Self::Never => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_parsed_in_their_units() {
        let parse =
            |unit: &str, text: &str| TimeUnit::of(unit.as_bytes()).unwrap().expiry(text.as_bytes(), 5_000, "set");
        assert_eq!(parse("EX", "10"), Ok(Expiry::After(10_000)));
        assert_eq!(parse("px", "10"), Ok(Expiry::After(10)));
        assert_eq!(parse("exat", "1"), Ok(Expiry::At(1_000)));
        assert_eq!(parse("PXAT", "1900000000001"), Ok(Expiry::At(1_900_000_000_001)));
        for (unit, text) in
            [("ex", "0"), ("px", "-1"), ("ex", "9223372036854775"), ("px", "9223372036854775807"), ("exat", "-5")]
        {
            assert_eq!(parse(unit, text), Err(Error::expire_time("set")), "{unit} {text}");
        }
        assert_eq!(parse("ex", "1.5"), Err(Error::NOT_INTEGER));
        assert_eq!(TimeUnit::of(b"nx"), None);
    }
}
