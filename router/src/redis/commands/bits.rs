//! Single bits of values. The highest bit of the first byte is number 0.

use bytes::Bytes;

use super::{
    ranges::{span, too_long, value},
    strings::text,
    table::{Command, FIRST, READ, READ_WRITE, command},
};
use crate::{
    cache::Item,
    redis::{change::Change, context::Context, number, refusal::Refusal, reply::Reply},
};

/// The commands of this file.
pub(super) const COMMANDS: &[Command] = &[
    command("bitcount", -2, READ, FIRST),
    command("bitpos", -3, READ, FIRST),
    command("getbit", 3, READ, FIRST),
    command("setbit", 4, READ_WRITE, FIRST),
];

/// Values have fewer bits in Redis.
const BITS_MAX: i64 = 4 * 1024 * 1024 * 1024;

/// See the module.
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Refusal> {
    let key = &args[0];
    let number = match name {
        "getbit" => {
            let at = offset(&args[1], 0)?;
            bit(&value(cx, key).await?, at).into()
        }
        "setbit" => set(cx, key, offset(&args[1], 0)?, &args[2]).await?.into(),
        "bitcount" => {
            let range = Range::read(&args[1..])?;
            let value = value(cx, key).await?;
            range.bits(&value).map_or(0, |(first, last)| count(&value, first, last))
        }
        _ => position(cx, key, &args[1..]).await?,
    };
    reply.integer(number);
    Ok(())
}

/// Reads the place of a bit; `#2` is the second of fields that are `width` bits wide.
pub(super) fn offset(text: &[u8], width: u32) -> Result<usize, Refusal> {
    let (text, factor) = match text.strip_prefix(b"#") {
        Some(text) if width > 0 => (text, i64::from(width)),
        _ => (text, 1),
    };
    let at = number::whole(text).and_then(|at| at.checked_mul(factor));
    let at = at.filter(|at| (0..BITS_MAX - i64::from(width.saturating_sub(1))).contains(at));
    at.map(|at| at as usize).ok_or_else(|| Refusal::error("bit offset is not an integer or out of range"))
}

/// The bit at a place; there are only zeros behind the value.
pub(super) fn bit(value: &[u8], at: usize) -> bool {
    value.get(at / 8).is_some_and(|byte| byte >> (7 - at % 8) & 1 == 1)
}

pub(super) fn put_bit(value: &mut [u8], at: usize, is_set: bool) {
    let mask = 0x80 >> (at % 8);
    let byte = &mut value[at / 8];
    *byte = if is_set { *byte | mask } else { *byte & !mask };
}

async fn set(cx: &Context<'_>, key: &[u8], at: usize, bit_text: &[u8]) -> Result<bool, Refusal> {
    let is_set = match bit_text {
        b"0" => false,
        b"1" => true,
        _ => return Err(Refusal::error("bit is not an integer or out of range")),
    };
    let value_bytes_max = cx.limits().value_bytes;
    cx.change(key, |item: Option<&Item>| {
        let mut value = text(item)?.unwrap_or_default();
        if at / 8 >= value_bytes_max {
            return Err(too_long(value_bytes_max));
        }
        let was_set = bit(&value, at);
        if at / 8 < value.len() && was_set == is_set {
            return Ok((Change::Nothing, was_set));
        }
        value.resize(value.len().max(at / 8 + 1), 0);
        put_bit(&mut value, at, is_set);
        Ok((Change::Value(value.into(), None), was_set))
    })
    .await
}

/// A part of a value.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Range {
    start: i64,
    end: i64,
    is_bits: bool,
}

impl Range {
    /// Reads `[start end [BYTE|BIT]]`.
    fn read(args: &[Bytes]) -> Result<Self, Refusal> {
        let whole = |text: &Bytes| number::whole(text).ok_or(Refusal::NOT_INTEGER);
        match args {
            [] => Ok(Self { start: 0, end: -1, is_bits: false }),
            [start, end] => Ok(Self { start: whole(start)?, end: whole(end)?, is_bits: false }),
            [start, end, unit] => {
                let is_bits = unit.eq_ignore_ascii_case(b"bit");
                if !is_bits && !unit.eq_ignore_ascii_case(b"byte") {
                    return Err(Refusal::SYNTAX);
                }
                Ok(Self { start: whole(start)?, end: whole(end)?, is_bits })
            }
            _ => Err(Refusal::SYNTAX),
        }
    }

    /// Its first and last bit.
    fn bits(self, value: &[u8]) -> Option<(usize, usize)> {
        let width = if self.is_bits { 1 } else { 8 };
        let (first, last) = span(self.start, self.end, value.len() * 8 / width)?;
        Some((first * width, last * width + width - 1))
    }
}

fn count(value: &[u8], first: usize, last: usize) -> i64 {
    let all: i64 = value[first / 8..=last / 8].iter().map(|byte| i64::from(byte.count_ones())).sum();
    let outside = (first / 8 * 8..first).chain(last + 1..last / 8 * 8 + 8);
    all - outside.filter(|at| bit(value, *at)).count() as i64
}

/// Where the first bit is that is set, or is not; -1: nowhere.
async fn position(cx: &Context<'_>, key: &[u8], args: &[Bytes]) -> Result<i64, Refusal> {
    let is_set = match args[0].as_ref() {
        b"0" => false,
        b"1" => true,
        text if number::whole(text).is_none() => return Err(Refusal::NOT_INTEGER),
        _ => return Err(Refusal::error("The bit argument must be 1 or 0.")),
    };
    let has_end = args.len() > 2;
    let end = Bytes::from_static(b"-1");
    let range = match &args[1..] {
        [start] => Range::read(&[start.clone(), end])?,
        range => Range::read(range)?,
    };
    let Some(item) = cx.look(key).await? else { return Ok(if is_set { -1 } else { 0 }) };
    let value = text(Some(&item))?.unwrap_or_default();
    let Some((first, last)) = range.bits(&value) else { return Ok(-1) };
    // Whole bytes without such a bit are passed over.
    let none = if is_set { 0 } else { 0xff };
    let mut at = first;
    while at <= last {
        if at % 8 == 0 && value[at / 8] == none {
            at += 8;
        } else if bit(&value, at) == is_set {
            return Ok(at as i64);
        } else {
            at += 1;
        }
    }
    // Behind the value there are zeros, unless an end was given.
    Ok(if is_set || has_end { -1 } else { value.len() as i64 * 8 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_are_counted_in_bytes_or_bits() {
        let count = |start, end, is_bits| {
            let range = Range { start, end, is_bits };
            range.bits(b"foobar").map_or(0, |(first, last)| count(b"foobar", first, last))
        };
        assert_eq!((count(0, -1, false), count(0, 0, false), count(1, 1, false)), (26, 4, 6));
        assert_eq!((count(5, 30, true), count(-3, -1, true), count(7, 3, true)), (17, 1, 0));
    }

    #[test]
    fn places_are_numbers_or_fields() {
        assert_eq!((offset(b"5", 8), offset(b"#5", 8)), (Ok(5), Ok(40)));
        for (text, width) in [("-1", 0), ("#1", 0), ("4294967296", 0), ("4294967290", 8), ("x", 0), ("#", 8)] {
            assert!(offset(text.as_bytes(), width).is_err(), "{text}");
        }
    }
}
