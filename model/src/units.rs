//! Parses and formats sizes and durations with units.
//!
//! A number without a unit has the unit of its setting or flag. Sizes follow `redis.conf`, so that a limit can be
//! copied from there: `1k` is 1,000 bytes and `1kb` is 1,024. The binary prefixes (`1Ki`, `1KiB`) have their standard
//! meaning.

use std::time::Duration;

const SIZE_PREFIXES: [&str; 4] = ["k", "m", "g", "t"];
/// The maximum number of decimal places in a size. Further places would amount to less than a byte, even in terabytes.
const DECIMAL_PLACES_MAX: usize = 13;

/// Parses a number of bytes, such as `1048576`, `512mb` or `1.5 GiB`. A fraction of a byte is dropped.
pub fn parse_size(text: &str) -> Option<u64> {
    let Some(unit_at) = text.find(|letter: char| letter.is_ascii_alphabetic()) else { return digits(text) };
    let (number, unit) = (text[..unit_at].trim_end(), size_unit(&text[unit_at..].to_ascii_lowercase())?);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    if fraction.len() > DECIMAL_PLACES_MAX {
        return None;
    }
    let scale = 10_u128.pow(fraction.len() as u32);
    let scaled = u128::from(digits(whole)?) * scale + u128::from(digits(fraction)?);
    let bytes = u64::try_from(scaled.checked_mul(u128::from(unit))? / scale).ok()?;
    // Reject a non-zero size that rounds down to 0 bytes, because 0 often means "no limit".
    (bytes > 0 || scaled == 0).then_some(bytes)
}

fn size_unit(unit: &str) -> Option<u64> {
    if matches!(unit, "b" | "byte" | "bytes") {
        return Some(1);
    }
    SIZE_PREFIXES.iter().zip(1..).find_map(|(prefix, power)| match unit.strip_prefix(prefix)? {
        "" => Some(1_000_u64.pow(power)),
        "b" | "i" | "ib" => Some(1_024_u64.pow(power)),
        _ => None,
    })
}

/// Parses whole seconds: a number of them, or a duration such as `10m`.
pub fn parse_seconds(text: &str) -> Option<u64> {
    digits(text).or_else(|| parse_duration(text).filter(|time| time.subsec_millis() == 0).map(|time| time.as_secs()))
}

/// Parses milliseconds: a number of them, or a duration such as `5s`.
pub fn parse_millis(text: &str) -> Option<u64> {
    digits(text).or_else(|| u64::try_from(parse_duration(text)?.as_millis()).ok())
}

/// Parses a duration such as `500ms`, `1h30m` or `1 hour 30 min`. Every number needs a unit, and the units must get smaller.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let (mut rest, mut total_ms, mut previous_unit) = (text.trim(), 0_u64, u64::MAX);
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|letter: char| !letter.is_ascii_digit())?);
        let after = after.trim_start();
        let (unit, after) = after.split_at(after.find(|letter: char| !letter.is_alphabetic()).unwrap_or(after.len()));
        let unit = time_unit_ms(unit).filter(|unit| *unit < previous_unit)?;
        total_ms = total_ms.checked_add(digits(number)?.checked_mul(unit)?)?;
        (rest, previous_unit) = (after.trim_start(), unit);
    }
    (previous_unit < u64::MAX).then(|| Duration::from_millis(total_ms))
}

fn time_unit_ms(unit: &str) -> Option<u64> {
    // Reject a capital M, which means months to some programs and minutes to others.
    if unit == "M" {
        return None;
    }
    Some(match unit.to_ascii_lowercase().as_str() {
        "ms" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => 86_400_000,
        "w" | "week" | "weeks" => 7 * 86_400_000,
        _ => return None,
    })
}

fn digits(text: &str) -> Option<u64> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}

/// Formats bytes with a binary unit, as [`parse_size`] reads them: `480 B`, `1.2 MiB`.
pub fn bytes(count: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut amount = count as f64;
    let mut unit = 0;
    // An amount that would be rounded to 1024.0 takes the next unit.
    while amount >= 1_023.95 && unit + 1 < UNITS.len() {
        amount /= 1_024.0;
        unit += 1;
    }
    match unit {
        0 => format!("{count} B"),
        _ => format!("{amount:.1} {}", UNITS[unit]),
    }
}

/// Formats a time in its two largest units: `19 s`, `3 min 20 s`, `2 h 5 min`, `1 d 3 h`.
pub fn span(seconds: u64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, _) => format!("{minutes} min {} s", seconds % 60),
        (0, _, _) => format!("{hours} h {} min", minutes % 60),
        _ => format!("{days} d {} h", hours % 24),
    }
}

/// Formats a time like [`span`], or a dash if it is unknown.
pub fn span_or_dash(seconds: Option<u64>) -> String {
    seconds.map_or_else(|| "-".to_owned(), span)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_mean_what_they_do_in_redis_and_kubernetes() {
        for (text, count) in [
            ("0", 0),
            ("0mb", 0),
            ("104857600", 104_857_600),
            ("18446744073709551615", u64::MAX),
            ("100B", 100),
            ("1k", 1_000),
            ("1kb", 1_024),
            ("512M", 512_000_000),
            ("512mb", 512 << 20),
            ("512Mi", 512 << 20),
            ("1GB", 1 << 30),
            ("1 GiB", 1 << 30),
            ("1.5gib", 3 << 29),
            ("0.1kb", 102),
            ("2TiB", 2 << 40),
        ] {
            assert_eq!(parse_size(text), Some(count), "{text}");
        }
    }

    #[test]
    fn a_size_that_is_malformed_overflows_or_rounds_to_zero_is_refused() {
        for text in
            ["", "mb", "-1mb", "1.5", "1.mb", ".5mb", "1,5gb", "1e3", "1mbit", "1gb2", "1ü", "0.0001kb", "16777216TiB"]
        {
            assert_eq!(parse_size(text), None, "{text}");
        }
        assert_eq!(parse_size("18446744073709551615.9999999999999tb"), None);
    }

    #[test]
    fn a_plain_number_keeps_the_unit_of_its_setting() {
        for (text, seconds, millis) in [
            ("90", Some(90), Some(90)),
            ("90s", Some(90), Some(90_000)),
            ("1H 30Min", Some(5_400), Some(5_400_000)),
            ("2000ms", Some(2), Some(2_000)),
            ("1s500ms", None, Some(1_500)),
            ("10M", None, None),
            ("1h30", None, None),
            ("30m1h", None, None),
            ("", None, None),
            ("99999999999999999w", None, None),
        ] {
            assert_eq!((parse_seconds(text), parse_millis(text)), (seconds, millis), "{text}");
        }
        assert_eq!(parse_duration("90"), None);
    }

    #[test]
    fn bytes_have_the_unit_that_fits() {
        for (count, text) in
            [(0, "0 B"), (1_023, "1023 B"), (1_024, "1.0 KiB"), (1_250_000, "1.2 MiB"), (1_048_575, "1.0 MiB")]
        {
            assert_eq!(bytes(count), text);
        }
        assert_eq!(parse_size(&bytes(100 << 20)), Some(100 << 20));
    }

    #[test]
    fn times_have_two_units_at_most() {
        for (seconds, text) in
            [(0, "0 s"), (59, "59 s"), (200, "3 min 20 s"), (7_500, "2 h 5 min"), (97_300, "1 d 3 h")]
        {
            assert_eq!(span(seconds), text);
            assert!(parse_seconds(text).is_some_and(|parsed| parsed <= seconds), "{text}");
        }
        assert_eq!(span_or_dash(None), "-");
    }
}
