//! Parses and writes JSON integers exactly, without using floating point.

/// The result of interpreting a JSON number as a `u64`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whole {
    /// An integer that fits a `u64`.
    Value(u64),
    /// A negative integer.
    Negative,
    /// A number with a fractional part.
    Fractional,
    /// An integer above `u64::MAX`.
    TooLarge,
}

/// Parses a valid JSON number as an integer. As in JSON Schema, `3600.0` and `36e2` are integers.
pub fn whole(text: &str) -> Whole {
    let digit = |sum: u64, byte: u8| byte.is_ascii_digit().then(|| sum * 10 + u64::from(byte - b'0'));
    // Up to 19 digits cannot overflow a `u64`.
    let short = if (1..=19).contains(&text.len()) { text.bytes().try_fold(0, digit) } else { None };
    short.map_or_else(|| whole_of_any(text), Whole::Value)
}

#[cold]
fn whole_of_any(text: &str) -> Whole {
    let (negative, text) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits: Vec<u8> = integer.bytes().chain(fraction.bytes()).skip_while(|digit| *digit == b'0').collect();
    let significant = digits.iter().rposition(|digit| *digit != b'0').map_or(0, |last| last + 1);
    if significant == 0 {
        return Whole::Value(0);
    }
    // An exponent that overflows `i64` is clamped. Its sign decides whether the number is fractional or too large.
    let exponent = exponent.parse().unwrap_or(if exponent.starts_with('-') { i64::MIN / 2 } else { i64::MAX / 2 });
    let zeros = exponent.saturating_sub(fraction.len() as i64).saturating_add((digits.len() - significant) as i64);
    match u32::try_from(zeros) {
        Err(_) if zeros < 0 => Whole::Fractional,
        _ if negative => Whole::Negative,
        Err(_) => Whole::TooLarge,
        Ok(zeros) => scaled(&digits[..significant], zeros).map_or(Whole::TooLarge, Whole::Value),
    }
}

fn scaled(digits: &[u8], zeros: u32) -> Option<u64> {
    let mantissa =
        digits.iter().try_fold(0_u64, |sum, digit| sum.checked_mul(10)?.checked_add(u64::from(digit - b'0')))?;
    mantissa.checked_mul(10_u64.checked_pow(zeros)?)
}

/// Appends `value` in decimal.
#[inline(always)]
pub(crate) fn write_number(out: &mut Vec<u8>, value: u64) {
    if value < 10 { out.push(b'0' + value as u8) } else { write_digits(out, value) }
}

/// Appends `value` in decimal. Up to eight digits are computed in parallel in one `u64` (SWAR), and stored with one
/// write.
fn write_digits(out: &mut Vec<u8>, value: u64) {
    if value >= 100_000_000 {
        return out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
    }
    let fours = (value / 10_000) | (value % 10_000) << 32;
    let hundreds = ((fours * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let digits = digits_of_pairs(hundreds | (fours - 100 * hundreds) << 16, 0x000f_000f_000f_000f);
    let zeros = digits.trailing_zeros() / 8;
    let end = out.len() + 8 - zeros as usize;
    out.extend_from_slice(&((digits | 0x3030_3030_3030_3030) >> (8 * zeros)).to_le_bytes());
    out.truncate(end);
}

/// Splits several numbers below 100 into their decimal digits at once. Each number occupies two bytes of `pairs`, and
/// becomes a tens byte followed by a ones byte. `places` is a mask of the low four bits of each tens byte.
pub(super) const fn digits_of_pairs(pairs: u64, places: u64) -> u64 {
    let tens = ((pairs * 103) >> 10) & places;
    tens | (pairs - 10 * tens) << 8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_the_standard_library_writes_them() {
        let edges = (1..20).flat_map(|digits| [10_u64.pow(digits) - 1, 10_u64.pow(digits)]);
        // This covers every four-digit number in both the upper and the lower half of the eight digits.
        for value in (0..10_000).flat_map(|four| [four, four * 10_001]).chain(edges).chain([u64::MAX]) {
            let mut out = b"n=".to_vec();
            write_number(&mut out, value);
            assert_eq!(out, format!("n={value}").as_bytes());
        }
    }

    #[test]
    fn numbers_are_read_exactly() {
        for (text, expected) in [
            ("0", Whole::Value(0)),
            ("-0", Whole::Value(0)),
            ("0.0", Whole::Value(0)),
            ("0e99999999999999999999", Whole::Value(0)),
            ("3600", Whole::Value(3600)),
            ("3600.0", Whole::Value(3600)),
            ("36e2", Whole::Value(3600)),
            ("0.36E+4", Whole::Value(3600)),
            ("36000e-1", Whole::Value(3600)),
            ("9999999999999999999", Whole::Value(9_999_999_999_999_999_999)),
            ("18446744073709551615", Whole::Value(u64::MAX)),
            ("18446744073709551616", Whole::TooLarge),
            ("1e308", Whole::TooLarge),
            ("1e99999999999999999999", Whole::TooLarge),
            ("-1", Whole::Negative),
            ("-1e308", Whole::Negative),
            ("0.5", Whole::Fractional),
            ("-0.5", Whole::Fractional),
            ("1e-400", Whole::Fractional),
            ("1e-99999999999999999999", Whole::Fractional),
            ("3600.00000000000000000000001", Whole::Fractional),
        ] {
            assert_eq!(whole(text), expected, "{text}");
        }
    }
}
