//! Writes and parses RFC 3339 timestamps in UTC with milliseconds, such as `2026-01-02T03:04:05.678Z`.

use std::{cell::Cell, time::Duration};

use time::{OffsetDateTime, PrimitiveDateTime, format_description::well_known::Rfc3339};

use super::number::digits_of_pairs;

const DAY_MS: u64 = 86_400_000;
/// The last millisecond of the year 9999, which is the latest time that RFC 3339 can express.
const TIMESTAMP_MS_MAX: u64 = 253_402_300_799_999;

thread_local! {
    /// The start and the formatted date of the last day that was written. It is cached because most timestamps are from
    /// the same day.
    static LAST: Cell<(u64, [u8; 11])> = const { Cell::new((0, *b"1970-01-01T")) };
}

/// Appends the timestamp for `ms`, in Unix milliseconds, without quotes. Times after the year 9999 are clamped.
pub(crate) fn write_timestamp(out: &mut Vec<u8>, ms: u64) {
    let ms = ms.min(TIMESTAMP_MS_MAX);
    if ms.wrapping_sub(LAST.get().0) >= DAY_MS {
        turn_to(ms / DAY_MS);
    }
    let (midnight_ms, date) = LAST.get();
    let of_day = (ms - midnight_ms) as u32;
    let (hours, minutes, seconds) = (of_day / 3_600_000, of_day / 60_000, of_day / 1_000);
    let millis = of_day - 1_000 * seconds;
    // All digits are computed in parallel, each part in its own bytes of a `u64`, because every item in a response has
    // up to three timestamps.
    let clock = u64::from(hours) | u64::from(minutes - 60 * hours) << 24 | u64::from(seconds - 60 * minutes) << 48;
    let clock = digits_of_pairs(clock, 0x000f_0000_0f00_000f) | u64::from_le_bytes(*b"00:00:00");
    let fraction = digits_of_pairs(u64::from(millis / 10), 0x0f) << 8 | u64::from(millis % 10) << 24;
    let fraction = fraction | u64::from_le_bytes(*b".000Z\0\0\0");
    // The text is assembled directly in `out`. Copying a buffer that was just written in small pieces would stall store
    // forwarding.
    out.extend_from_slice(&[0; 24]);
    let text: &mut [u8; 24] = out.last_chunk_mut().expect("it was just appended");
    text[..11].copy_from_slice(&date);
    text[11..19].copy_from_slice(&clock.to_le_bytes());
    text[19..].copy_from_slice(&fraction.to_le_bytes()[..5]);
}

/// Caches the date that is `days` days after 1970-01-01.
#[cold]
fn turn_to(days: u64) {
    let time = OffsetDateTime::UNIX_EPOCH + Duration::from_millis(days * DAY_MS);
    let (year, month, day) = (time.year() as u32, time.month() as u32, u32::from(time.day()));
    let pair = |value: u32| (digits_of_pairs(value.into(), 0x0f) as u16 | 0x3030).to_le_bytes();
    let ([a, b], [c, d], [e, f], [g, h]) = (pair(year / 100), pair(year % 100), pair(month), pair(day));
    LAST.set((days * DAY_MS, [a, b, c, d, b'-', e, f, b'-', g, h, b'T']));
}

/// Parses an RFC 3339 timestamp into Unix milliseconds, assuming UTC if it has no offset. Returns `None` if it is
/// invalid or before 1970.
pub fn parse_timestamp(text: &str) -> Option<u64> {
    let time = OffsetDateTime::parse(text, &Rfc3339)
        .or_else(|_| PrimitiveDateTime::parse(&format!("{text}Z"), &Rfc3339).map(PrimitiveDateTime::assume_utc))
        .ok()?;
    u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok().filter(|ms| *ms <= TIMESTAMP_MS_MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(ms: u64) -> String {
        let mut out = Vec::new();
        write_timestamp(&mut out, ms);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn known_times_are_written() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_767_323_045_678, "2026-01-02T03:04:05.678Z"),
            (u64::MAX, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(written(ms), text);
        }
    }

    #[test]
    fn times_without_an_offset_are_utc() {
        assert_eq!(parse_timestamp("2026-01-02T03:04:05.678"), Some(1_767_323_045_678));
        assert_eq!(parse_timestamp("2026-01-02T04:04:05.678+01:00"), Some(1_767_323_045_678));
        assert_eq!(parse_timestamp("yesterday"), None);
        assert_eq!(parse_timestamp("1969-12-31T23:59:59Z"), None);
    }

    proptest! {
        #[test]
        fn every_time_is_read_back(ms in 0..=TIMESTAMP_MS_MAX) {
            prop_assert_eq!(parse_timestamp(&written(ms)), Some(ms));
        }
    }
}
