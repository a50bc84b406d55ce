//! Strings as bitmaps. Bit 0 is the highest bit of the first byte.

use std::ops::Range;

use super::{
    prelude::*,
    ranges::{check_length, clamped, span, string},
};
use crate::{Expiry, Prefetch, Put, Value};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("bitcount", -2, Read, Keys::FIRST, bitcount),
    command("bitop", -4, ReadWrite, Keys::fixed(2, -1, 1), bitop),
    command("bitpos", -3, Read, Keys::FIRST, bitpos),
    command("getbit", 3, Read, Keys::FIRST, getbit),
    command("setbit", 4, ReadWrite, Keys::FIRST, setbit),
];

/// The number of bits in Redis' largest string.
const BITS_MAX: i64 = 4 * 1024 * 1024 * 1024;

/// Parses a bit offset. If `width` is not 0, `#2` is the offset of the third field of that many bits.
pub(super) fn offset(text: &[u8], width: u32) -> Result<usize, Error> {
    let (text, factor) = match text.strip_prefix(b"#") {
        Some(text) if width > 0 => (text, i64::from(width)),
        _ => (text, 1),
    };
    let at = number::whole(text).and_then(|at| at.checked_mul(factor)).filter(|at| (0..BITS_MAX).contains(at));
    at.map(|at| at as usize).ok_or(Error::of("ERR bit offset is not an integer or out of range"))
}

/// Returns the bit at offset `at`. Bits beyond the end of the value are zero.
pub(super) fn bit(value: &[u8], at: usize) -> bool {
    value.get(at / 8).is_some_and(|byte| byte >> (7 - at % 8) & 1 == 1)
}

pub(super) fn put_bit(value: &mut [u8], at: usize, is_set: bool) {
    let mask = 0x80 >> (at % 8);
    let byte = &mut value[at / 8];
    *byte = if is_set { *byte | mask } else { *byte & !mask };
}

fn getbit(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let at = offset(args[1], 0)?;
    reply.integer(bit(&string(cx, args[0])?, at).into());
    Ok(())
}

fn setbit(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, at) = (args[0], offset(args[1], 0)?);
    let is_set = match args[2] {
        b"0" => false,
        b"1" => true,
        _ => return Err(Error::new("bit is not an integer or out of range")),
    };
    let value = string(cx, key)?;
    let was_set = bit(&value, at);
    reply.integer(was_set.into());
    if at / 8 < value.len() && was_set == is_set {
        return Ok(());
    }
    let mut byte = [value.get(at / 8).copied().unwrap_or(0)];
    check_length(cx, at / 8 + 1)?;
    put_bit(&mut byte, at % 8, is_set);
    cx.keyspace.patch(key, at / 8, &byte)
}

/// Parses `[BYTE|BIT]` into the number of bits in that unit.
fn unit_bits(options: &Args<'_>) -> Result<usize, Error> {
    match options {
        [] => Ok(8),
        [unit] if is(unit, "byte") => Ok(8),
        [unit] if is(unit, "bit") => Ok(1),
        _ => Err(Error::SYNTAX),
    }
}

fn bitcount(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    // Redis does not validate the range if the key is missing.
    let Some(value) = cx.keyspace.get(args[0])?.map(Value::bytes) else {
        reply.integer(0);
        return Ok(());
    };
    let bits = match &args[1..] {
        [] => 0..value.len() * 8,
        [start, end, unit @ ..] if unit.len() <= 1 => {
            let (start, end, width) = (number::integer(start)?, number::integer(end)?, unit_bits(unit)?);
            let units = span(start, end, value.len() * 8 / width);
            units.start * width..units.end * width
        }
        _ => return Err(Error::SYNTAX),
    };
    let bytes = bits.start / 8..bits.end.div_ceil(8);
    let outside = (bytes.start * 8..bits.start).chain(bits.end..bytes.end * 8).filter(|at| bit(&value, *at)).count();
    reply.integer(value[bytes].iter().map(|byte| i64::from(byte.count_ones())).sum::<i64>() - outside as i64);
    Ok(())
}

fn bitpos(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let is_set = match number::integer(args[1])? {
        0 => false,
        1 => true,
        _ => return Err(Error::new("The bit argument must be 1 or 0.")),
    };
    let Some(value) = cx.keyspace.get(args[0])?.map(Value::bytes) else {
        reply.integer(if is_set { -1 } else { 0 });
        return Ok(());
    };
    if args.len() > 5 {
        return Err(Error::SYNTAX);
    }
    let start = args.get(2).map_or(Ok(0), |start| number::integer(start))?;
    let width = unit_bits(args.get(4..).unwrap_or_default())?;
    let end = args.get(3).map(|end| number::integer(end)).transpose()?;
    let units = clamped(start, end.unwrap_or(-1), value.len() * 8 / width);
    // When searching for a zero without an end argument, Redis treats the string as padded with zeros.
    let beyond = (!is_set && end.is_none() && !units.is_empty()).then_some(value.len() * 8);
    let found = first_bit(&value, units.start * width..units.end * width, is_set).or(beyond);
    reply.integer(found.map_or(-1, |at| at as i64));
    Ok(())
}

fn first_bit(value: &[u8], bits: Range<usize>, is_set: bool) -> Option<usize> {
    let without = if is_set { 0 } else { 0xff };
    let bytes = (bits.start / 8..bits.end.div_ceil(8)).filter(|at| value[*at] != without);
    bytes.flat_map(|at| at * 8..at * 8 + 8).find(|at| bits.contains(at) && bit(value, *at) == is_set)
}

fn bitop(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (destination, sources) = (args[1], &args[2..]);
    let combine: fn(u8, u8) -> u8 = match args[0].to_ascii_lowercase().as_slice() {
        b"and" => |one, other| one & other,
        b"or" => |one, other| one | other,
        b"xor" => |one, other| one ^ other,
        b"not" if sources.len() == 1 => |one, _| one,
        b"not" => return Err(Error::new("BITOP NOT must be called with a single source key.")),
        _ => return Err(Error::SYNTAX),
    };
    cx.keyspace.prefetch(sources, Prefetch::Strings)?;
    let mut result = string(cx, sources[0])?.into_owned();
    for source in &sources[1..] {
        let value = string(cx, source)?;
        result.resize(result.len().max(value.len()), 0);
        let padded = value.iter().chain(std::iter::repeat(&0));
        result.iter_mut().zip(padded).for_each(|(byte, other)| *byte = combine(*byte, *other));
    }
    if is(args[0], "not") {
        result.iter_mut().for_each(|byte| *byte = !*byte);
    }
    check_length(cx, result.len())?;
    reply.integer(result.len() as i64);
    match result.is_empty() {
        true => cx.keyspace.remove(destination),
        false => cx.keyspace.put(destination, Put::string(&result, Expiry::Never)),
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn bits_are_set_counted_and_found() {
        play(
            r"
            SETBIT b 9 1 => 0
            SETBIT b 9 1 => 1
            GET b => '\x00@'
            GETBIT b 9 => 1
            GETBIT b 4294967295 => 0
            GETBIT b 4294967296 => -ERR bit offset is not an integer or out of range
            SETBIT b #1 1 => -ERR bit offset
            SETBIT b 1 2 => -ERR bit is not an integer or out of range
            SET k foobar => OK
            BITCOUNT k => 26
            BITCOUNT k 1 1 => 6
            BITCOUNT k 5 30 BIT => 17
            BITCOUNT k -3 -1 BIT => 1
            BITCOUNT k 7 3 BIT => 0
            BITCOUNT k -10 -20 => 0
            BITCOUNT k 0 => -ERR syntax error
            BITPOS b 1 => 9
            BITPOS b 1 10 -1 BIT => -1
            BITPOS b 0 2 => -1
            BITPOS b 2 => -ERR The bit argument must be 1 or 0.
            BITPOS none 0 => 0
            BITPOS none 1 => -1
            SET a a => OK
            BITPOS a 1 -4 -100 => 1
            BITFIELD ones SET u8 0 255 => [0]
            BITPOS ones 0 => 8
            BITPOS ones 0 0 -1 => -1
        ",
        );
    }

    #[test]
    fn bitop_pads_short_strings_with_zeros() {
        play(
            r"
            MSET a abc b c => OK
            BITOP AND d a b => 3
            GET d => 'a\x00\x00'
            BITOP OR d b a none => 3
            GET d => 'cbc'
            BITOP XOR d a b => 3
            BITOP NOT d d => 3
            GET d => '\xfd\x9d\x9c'
            BITOP NOT d a b => -ERR BITOP NOT must be called with a single source key.
            BITOP NAND d a b => -ERR syntax error
            BITOP OR d none => 0
            EXISTS d => 0
        ",
        );
    }
}
