//! The second half of a read-modify-write in an external backend: an increment, a swap or a TTL change. Only the
//! backend has the value, so the caller reads it, writes the new row, and then passes both to the engine.

use ringhold_model::{
    value::{Form, Kind},
    wire::Conflict,
};

use crate::{records::Block, table::Item};

/// The stub that a write stores in place of its value, and the record that the write was computed from.
#[derive(Clone, Copy, Debug)]
pub struct StubWrite<'a> {
    /// The previous record with its value, or `None` if the key was missing.
    pub former: Option<&'a Item>,
    /// The new record's form, which refers to the new row.
    pub form: Form,
    /// The value to cache in memory. Empty if only the backend holds it.
    pub value: &'a [u8],
}

/// Increments the value of the record `current`. Returns the sum, and the text to store as the new value.
///
/// `requested` is the value kind that the increment request names. If it is [`Kind::String`], a JSON string of digits
/// can be incremented too, and the result stays a string. Redis clients read such a string without its quotes, so they
/// cannot tell it from a number.
///
/// # Errors
/// The value is not an integer, or the sum overflows.
pub fn incremented_value(
    current: Option<&Block>,
    by: i64,
    initial: i64,
    requested: Kind,
) -> Result<(i64, String), Conflict> {
    let quoted = current.filter(|_| requested == Kind::String).and_then(quoted_integer);
    let from = match current {
        None => initial,
        Some(block) => quoted.or_else(|| integer(block)).ok_or(Conflict::NotInteger { version: block.version() })?,
    };
    let sum = from.checked_add(by).ok_or(Conflict::Overflow { version: current.map(Block::version) })?;
    Ok((sum, if quoted.is_some() { format!("\"{sum}\"") } else { sum.to_string() }))
}

/// Returns the integer in a JSON string, if it is written as Redis writes integers.
fn quoted_integer(block: &Block) -> Option<i64> {
    let json = matches!(block.data_type(), Kind::String | Kind::Json).then(|| block.value())?;
    let text = std::str::from_utf8(json).ok()?.strip_prefix('"')?.strip_suffix('"')?;
    text.parse().ok().filter(|number: &i64| number.to_string() == text)
}

/// Parses the value as a 64-bit integer. JSON may write it as `5`, `5.0` or `5e0`; other text must be in canonical
/// decimal form.
fn integer(block: &Block) -> Option<i64> {
    let text = std::str::from_utf8(block.value()).ok()?;
    let number = text.parse().ok();
    if !block.data_type().is_json() {
        return number.filter(|number: &i64| number.to_string() == text);
    }
    if number.is_some() {
        return number;
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{fraction}");
    let significant = digits.trim_end_matches('0');
    if significant.len() < digits.len() && matches!(significant, "" | "-") {
        return Some(0);
    }
    // `places` is the power of ten by which the significant digits are multiplied. If it is negative, the number has a
    // fraction.
    let zeros = i64::try_from(digits.len() - significant.len()).ok()?;
    let places = exponent.parse::<i64>().ok()?.checked_add(zeros)?.checked_sub(i64::try_from(fraction.len()).ok()?)?;
    significant.parse::<i64>().ok()?.checked_mul(10_i64.checked_pow(u32::try_from(places).ok()?)?)
}
