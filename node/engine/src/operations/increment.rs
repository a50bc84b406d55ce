//! Evaluates an increment against a record, for the direct write and for a staged record.

use ringhold_commands::{NotIncremented, Sum, Value};
use ringhold_model::{
    value::Kind,
    wire::{Conflict, NewRecord},
};

use crate::records::Block;

/// Increments the opened record `current`, or `initial` if the key is missing. A `request` that names [`Kind::String`] may
/// increment a JSON string of digits.
///
/// # Errors
/// The value is not an integer, or the sum overflows or is outside the request's bounds.
#[inline]
pub(super) fn incremented(
    current: Option<&Block>,
    by: i64,
    initial: i64,
    request: &NewRecord<'_>,
) -> Result<Sum, Conflict> {
    let version = current.map(Block::version);
    let sum = match current {
        Some(block) => {
            Value { kind: block.data_type(), stored: block.value() }.incremented(by, request.data_type == Kind::String)
        }
        None => Value { kind: Kind::Number, stored: initial.to_string().as_bytes() }.incremented(by, false),
    };
    let sum = sum.map_err(|reason| match (reason, version) {
        (NotIncremented::NotInteger, Some(version)) => Conflict::NotInteger { version },
        _ => Conflict::Overflow { version },
    })?;
    match request.when.iter().all(|condition| condition.allows_sum(sum.value)) {
        true => Ok(sum),
        false => Err(Conflict::OutOfBounds { version }),
    }
}
