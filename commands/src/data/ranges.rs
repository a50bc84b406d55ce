//! The commands on byte ranges of strings, such as `APPEND`, `GETRANGE` and `SETRANGE`.

use std::{borrow::Cow, ops::Range};

use super::prelude::*;
use crate::{Put, Value};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("append", 3, Write, Keys::FIRST, append),
    command("getrange", 4, Read, Keys::FIRST, getrange),
    command("setrange", 4, Write, Keys::FIRST, setrange),
    command("strlen", 2, Read, Keys::FIRST, strlen),
    command("substr", 4, Read, Keys::FIRST, getrange),
];

/// Returns the string that a key holds, or an empty string if the key is missing.
pub(super) fn string<'a>(cx: &'a mut Context<'_>, key: &[u8]) -> Result<Cow<'a, [u8]>, Error> {
    Ok(cx.keyspace.get(key)?.map(Value::bytes).unwrap_or_default())
}

/// Fails if `length` exceeds the maximum size of a value.
pub(super) fn check_length(cx: &Context<'_>, length: usize) -> Result<(), Error> {
    let max = cx.environment.value_bytes_max;
    match length <= max {
        true => Ok(()),
        false => Err(Error::new(format!("string exceeds maximum allowed size ({max} bytes, CACHE_MAX_VALUE_SIZE)"))),
    }
}

/// Converts the inclusive indexes `start` and `end` to a range within `0..length`. Negative indexes count from the end,
/// and both are clamped.
pub(super) fn clamped(start: i64, end: i64, length: usize) -> Range<usize> {
    let absolute = |at: i64| if at < 0 { length.saturating_add_signed(at as isize) } else { at as usize };
    let end = (absolute(end) + 1).min(length);
    absolute(start).min(end)..end
}

/// Like [`clamped`], but returns an empty range if `start` is negative and `end` is less than `start`. Clamping alone
/// could turn both indexes into 0, which would select the first element.
pub(super) fn span(start: i64, end: i64, length: usize) -> Range<usize> {
    if start < 0 && end < start { 0..0 } else { clamped(start, end, length) }
}

fn strlen(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.integer(string(cx, args[0])?.len() as i64);
    Ok(())
}

fn getrange(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (start, end) = (number::integer(args[1])?, number::integer(args[2])?);
    let value = string(cx, args[0])?;
    reply.bulk(&value[span(start, end, value.len())]);
    Ok(())
}

fn append(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, suffix) = (args[0], args[1]);
    let length = cx.keyspace.get(key)?.map(|value| value.bytes().len());
    if suffix.is_empty() {
        reply.integer(length.unwrap_or(0) as i64);
        return if length.is_some() { Ok(()) } else { cx.keyspace.put(key, Put::update(&[])) };
    }
    let start = length.unwrap_or(0);
    check_length(cx, start + suffix.len())?;
    reply.integer((start + suffix.len()) as i64);
    cx.keyspace.patch(key, start, suffix)
}

fn setrange(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, bytes) = (args[0], args[2]);
    let start = usize::try_from(number::integer(args[1])?).map_err(|_| Error::new("offset is out of range"))?;
    if bytes.is_empty() {
        return strlen(cx, args, reply);
    }
    let (length, end) = (string(cx, key)?.len(), start.saturating_add(bytes.len()));
    check_length(cx, end)?;
    reply.integer(length.max(end) as i64);
    cx.keyspace.patch(key, start, bytes)
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn ranges_are_read_and_written() {
        play(
            r"
            SETRANGE k 5 '' => 0
            EXISTS k => 0
            APPEND k '' => 0
            EXPIRE k 10 => 1
            APPEND k hello => 5
            SETRANGE k 7 x => 8
            SETRANGE k 0 J => 8
            STRLEN k => 8
            GETRANGE k 0 -1 => 'Jello\x00\x00x'
            GETRANGE k -5000 2 => 'Jel'
            GETRANGE k 0 -100 => 'J'
            GETRANGE k -100 -200 => ''
            GETRANGE k 5 3 => ''
            GETRANGE k 8 9223372036854775807 => ''
            SUBSTR k -9223372036854775808 1 => 'Je'
            GETRANGE none 0 -1 => ''
            SETRANGE k -1 x => -ERR offset is out of range
            SETRANGE k 9223372036854775807 x => -ERR string exceeds maximum allowed size
            TTL k => 10
        ",
        );
    }

    #[test]
    fn strings_grow_only_to_the_size_limit() {
        play(
            "
            SETRANGE k 1048575 x => 1048576
            APPEND k x => -ERR string exceeds maximum allowed size (1048576 bytes, CACHE_MAX_VALUE_SIZE)
            SETBIT k 8388608 1 => -ERR string exceeds maximum allowed size
            BITFIELD k SET u8 8388601 1 => -ERR string exceeds maximum allowed size
        ",
        );
    }
}
