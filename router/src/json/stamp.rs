//! RFC 3339 timestamps in UTC with milliseconds: `2026-01-02T03:04:05.678Z`.

use std::cell::Cell;

use time::{OffsetDateTime, PrimitiveDateTime, format_description::well_known::Rfc3339};

const DAY_MS: u64 = 86_400_000;
/// Last millisecond of the year 9999, the last that RFC 3339 can name.
const STAMP_MS_MAX: u64 = 253_402_300_799_999;

thread_local! {
    /// The day that was written last, and its date: most times are of the same day.
    static LAST: Cell<(u32, [u8; 10])> = const { Cell::new((0, *b"1970-01-01")) };
}

/// Appends the timestamp of `ms` (milliseconds since 1970), without quotes. Times after the year 9999 read as its end.
pub fn write_stamp(out: &mut Vec<u8>, ms: u64) {
    let ms = ms.min(STAMP_MS_MAX);
    // In 32 bits, and independent of each other: answers have three of them an item.
    let (seconds, millis) = ((ms % DAY_MS) as u32 / 1_000, (ms % 1_000) as u32);
    // Filled in where it stays: to copy what was just written in small pieces stalls the processor.
    out.extend_from_slice(b"0000-00-00T00:00:00.000Z");
    let text: &mut [u8; 24] = out.last_chunk_mut().expect("it was just appended");
    text[..10].copy_from_slice(&date((ms / DAY_MS) as u32));
    text[11..13].copy_from_slice(&pair(seconds / 3_600));
    text[14..16].copy_from_slice(&pair(seconds / 60 % 60));
    text[17..19].copy_from_slice(&pair(seconds % 60));
    text[20..22].copy_from_slice(&pair(millis / 10));
    text[22] = b'0' + (millis % 10) as u8;
}

/// Two digits.
fn pair(value: u32) -> [u8; 2] {
    (0x3030 + (value / 10 + ((value % 10) << 8)) as u16).to_le_bytes()
}

/// The date of a day counted from 1970.
fn date(days: u32) -> [u8; 10] {
    let (last, mut date) = LAST.get();
    if days != last {
        let (year, month, day) = civil(days);
        date[..2].copy_from_slice(&pair(year / 100));
        date[2..4].copy_from_slice(&pair(year % 100));
        date[5..7].copy_from_slice(&pair(month));
        date[8..].copy_from_slice(&pair(day));
        LAST.set((days, date));
    }
    date
}

/// Milliseconds since 1970 of an RFC 3339 time; one without an offset is read as UTC. `None`: not a time, or before 1970.
pub fn parse_stamp(text: &str) -> Option<u64> {
    let time = OffsetDateTime::parse(text, &Rfc3339)
        .or_else(|_| PrimitiveDateTime::parse(&format!("{text}Z"), &Rfc3339).map(PrimitiveDateTime::assume_utc))
        .ok()?;
    u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok().filter(|ms| *ms <= STAMP_MS_MAX)
}

/// Year, month and day of a day counted from 1970 (Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms").
fn civil(days: u32) -> (u32, u32, u32) {
    let shifted = days + 719_468;
    let era = shifted / 146_097;
    let of_era = shifted % 146_097;
    let year_of_era = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * of_year + 2) / 153;
    let day = of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    (year_of_era + era * 400 + u32::from(month <= 2), month, day)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(ms: u64) -> String {
        let mut out = Vec::new();
        write_stamp(&mut out, ms);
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
        assert_eq!(parse_stamp("2026-01-02T03:04:05.678"), Some(1_767_323_045_678));
        assert_eq!(parse_stamp("2026-01-02T04:04:05.678+01:00"), Some(1_767_323_045_678));
        assert_eq!(parse_stamp("yesterday"), None);
        assert_eq!(parse_stamp("1969-12-31T23:59:59Z"), None);
    }

    proptest! {
        #[test]
        fn every_time_is_read_back(ms in 0..=STAMP_MS_MAX) {
            prop_assert_eq!(parse_stamp(&written(ms)), Some(ms));
        }
    }
}
