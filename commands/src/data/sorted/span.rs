//! Parses the two ends of a range of a sorted set.

use ringhold_model::{
    members::Score,
    wire::{Bound, Span},
};

use crate::{Error, number};

/// A range that never has members.
const EMPTY: Span<'static> = Span::Positions(1, 0);

/// Whether the bounds of a range are ranks, scores or member names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum By {
    Rank,
    Score,
    Name,
}

pub(super) fn parse<'a>(by: By, min: &'a [u8], max: &'a [u8]) -> Result<Span<'a>, Error> {
    Ok(match by {
        By::Rank => Span::Positions(number::integer(min)?, number::integer(max)?),
        By::Score => Span::Scores(score(min)?, score(max)?),
        By::Name => match (name(min)?, name(max)?) {
            _ if min == b"+" || max == b"-" => EMPTY,
            (min, max) => Span::Names(min, max),
        },
    })
}

fn score(text: &[u8]) -> Result<Bound<[u8; 8]>, Error> {
    let (text, is_excluded) = text.strip_prefix(b"(").map_or((text, false), |text| (text, true));
    // Redis parses range bounds more leniently than stored scores: it skips leading spaces, and treats an empty string
    // as zero.
    let text = if text.is_empty() { b"0" } else { text.trim_ascii_start() };
    let score = number::rounded_float(text).and_then(Score::new).map(Score::to_bytes);
    let score = score.ok_or(Error::of("ERR min or max is not a float"))?;
    Ok(if is_excluded { Bound::Excluded(score) } else { Bound::Included(score) })
}

fn name(text: &[u8]) -> Result<Bound<&[u8]>, Error> {
    match text {
        b"-" | b"+" => Ok(Bound::Open),
        [b'[', name @ ..] => Ok(Bound::Included(name)),
        [b'(', name @ ..] => Ok(Bound::Excluded(name)),
        _ => Err(Error::new("min or max not valid string range item")),
    }
}
