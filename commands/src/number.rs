//! Numbers as Redis parses and prints them. An integer has exactly one spelling, and sums are decimal, so that 0.1 plus 0.2 is 0.3.

use std::fmt::{self, Display};

use crate::Error;

/// The maximum number of decimal places that Redis prints.
const PLACES_MAX: u32 = 17;

/// Parses a 64-bit integer that has no plus sign, leading zeros or spaces.
pub fn whole(text: &[u8]) -> Option<i64> {
    /// The maximum length for the fast path. Any number with at most this many digits fits into an `i64`.
    const DIGITS: usize = 18;
    let is_short = (1..=DIGITS).contains(&text.len()) && (text[0] != b'0' || text.len() == 1);
    if is_short && text.iter().all(u8::is_ascii_digit) {
        return Some(text.iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0')));
    }
    let number = std::str::from_utf8(text).ok()?.parse().ok()?;
    (itoa::Buffer::new().format(number).as_bytes() == text).then_some(number)
}

/// Parses an argument that must be an integer.
pub fn integer(text: &[u8]) -> Result<i64, Error> {
    whole(text).ok_or(Error::NOT_INTEGER)
}

/// Parses an argument that must be an integer of at least `min`, and reports anything else with `message`.
pub(crate) fn at_least(min: u64, text: &[u8], message: &str) -> Result<u64, Error> {
    let number = whole(text).and_then(|number| u64::try_from(number).ok());
    number.filter(|number| *number >= min).ok_or_else(|| Error::new(message))
}

/// Parses a number that may have a fraction or an exponent, or be `inf`. Numbers too large or too small for a double are invalid.
pub fn float(text: &[u8]) -> Option<f64> {
    let mantissa = text.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    let is_rounded_away = |number: &f64| {
        (number.is_infinite() || *number == 0.0) && mantissa.clone().any(|byte| matches!(byte, b'1'..=b'9'))
    };
    rounded_float(text).filter(|number| !is_rounded_away(number))
}

/// Parses a number like [`float`], but rounds one that is out of range to infinity or zero.
pub(crate) fn rounded_float(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok().filter(|number: &f64| !number.is_nan())
}

/// Adds two numbers and prints the sum. Returns `None` if it is not finite.
pub fn sum(one: &[u8], other: &[u8]) -> Option<String> {
    let exact = || Decimal::parse(one)?.plus(Decimal::parse(other)?);
    if let Some(sum) = exact() {
        return Some(sum.to_string());
    }
    let sum = float(one)? + float(other)?;
    // Adding zero turns -0 into 0.
    sum.is_finite().then(|| (sum + 0.0).to_string())
}

/// An exact decimal number with the value `digits / 10^places`.
#[derive(Clone, Copy)]
struct Decimal {
    digits: i128,
    places: u32,
}

impl Decimal {
    /// Parses a decimal number. Returns `None` if the text is not a number, or has too many digits.
    fn parse(text: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(text).ok()?;
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
        let places = i64::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?)?;
        match u32::try_from(places) {
            Ok(places) => (places <= PLACES_MAX).then_some(Self { digits, places }),
            Err(_) => {
                let zeros = u32::try_from(places.checked_neg()?).ok()?;
                Some(Self { digits: digits.checked_mul(10_i128.checked_pow(zeros)?)?, places: 0 })
            }
        }
    }

    fn plus(self, other: Self) -> Option<Self> {
        let places = self.places.max(other.places);
        let scaled = |number: Self| number.digits.checked_mul(10_i128.pow(places - number.places));
        Some(Self { digits: scaled(self)?.checked_add(scaled(other)?)?, places })
    }
}

impl Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one = 10_u128.pow(self.places);
        let (whole, fraction) = (self.digits.unsigned_abs() / one, self.digits.unsigned_abs() % one);
        let sign = if self.digits < 0 { "-" } else { "" };
        let fraction = format!("{fraction:0places$}", places = self.places as usize);
        match fraction.trim_end_matches('0') {
            "" => write!(f, "{sign}{whole}"),
            fraction => write!(f, "{sign}{whole}.{fraction}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn whole_numbers_have_one_text(number: i64, text in "[-+ 0]{0,2}[0-9]{0,20}") {
            prop_assert_eq!(whole(number.to_string().as_bytes()), Some(number));
            if let Some(number) = whole(text.as_bytes()) {
                prop_assert_eq!(number.to_string(), text);
            }
        }

        #[test]
        fn sums_are_near_those_of_floats(one in -1e9..1e9_f64, other in -1e9..1e9_f64) {
            let text = sum(one.to_string().as_bytes(), other.to_string().as_bytes()).unwrap();
            prop_assert!((text.parse::<f64>().unwrap() - (one + other)).abs() < 1e-6, "{}", text);
        }
    }

    #[test]
    fn floats_outside_the_range_of_a_double_are_invalid() {
        for text in ["1e400", "-1E400", "1e-400", "nan", "", " 1"] {
            assert_eq!(float(text.as_bytes()), None, "{text}");
        }
        for (text, number) in [("-inf", f64::NEG_INFINITY), ("0e400", 0.0), ("1e308", 1e308)] {
            assert_eq!(float(text.as_bytes()), Some(number), "{text}");
        }
    }

    #[test]
    fn sums_are_written_as_redis_writes_them() {
        for (one, other, expected) in [
            ("0.1", "0.2", "0.3"),
            ("10.50", "0.1", "10.6"),
            ("5.0e3", "2.0e2", "5200"),
            ("1", "-1.1", "-0.1"),
            ("-0.5", ".5", "0"),
            ("3.0e-2", "0", "0.03"),
            ("17179869184", "1.5", "17179869185.5"),
            ("1e40", "1", "10000000000000000000000000000000000000000"),
        ] {
            assert_eq!(sum(one.as_bytes(), other.as_bytes()).as_deref(), Some(expected), "{one} + {other}");
        }
        for (one, other) in [("inf", "1"), ("1", "-inf"), ("1", "a"), ("1", " 1"), ("", "1"), ("nan", "1")] {
            assert_eq!(sum(one.as_bytes(), other.as_bytes()), None, "{one} + {other}");
        }
    }
}
