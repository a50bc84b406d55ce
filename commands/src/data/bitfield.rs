//! `BITFIELD`: integers of any width inside a string.

use super::{
    bits::{bit, offset, put_bit},
    prelude::*,
    ranges::{check_length, string},
};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("bitfield", -2, ReadWrite, Keys::FIRST, bitfield),
    command("bitfield_ro", -2, Read, Keys::FIRST, bitfield_ro),
];

fn bitfield_ro(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let steps = parse(&args[1..])?;
    if steps.iter().any(Step::is_write) {
        return Err(Error::new("BITFIELD_RO only supports the GET subcommand"));
    }
    read_fields(cx, args[0], &steps, reply)
}

fn read_fields(cx: &mut Context<'_>, key: &[u8], steps: &[Step], reply: &mut Reply) -> Result<(), Error> {
    let value = string(cx, key)?;
    reply.array(steps.len());
    steps.iter().for_each(|step| reply.integer(step.read(&value) as i64));
    Ok(())
}

fn bitfield(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (key, steps) = (args[0], parse(&args[1..])?);
    let ends = steps.iter().filter(|step| step.is_write()).map(|step| (step.at + step.width).div_ceil(8));
    let Some(length) = ends.max() else { return read_fields(cx, key, &steps, reply) };
    check_length(cx, length)?;
    let before = string(cx, key)?;
    let mut value = before.to_vec();
    value.resize(value.len().max(length), 0);
    reply.array(steps.len());
    for step in steps {
        match step.run(&mut value) {
            Some(number) => reply.integer(number),
            None => reply.null(),
        }
    }
    let has_changed = |at: &usize| before.get(*at) != Some(&value[*at]);
    match ((0..value.len()).find(has_changed), (0..value.len()).rfind(has_changed)) {
        (Some(first), Some(last)) => cx.keyspace.patch(key, first, &value[first..=last]),
        _ => Ok(()),
    }
}

/// The `OVERFLOW` mode, which decides what happens to a number that does not fit into its field.
#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Clone, Copy, PartialEq)]
enum Action {
    Get,
    Set(i64),
    Add(i64),
}

/// A subcommand, which reads or writes one field.
struct Step {
    is_signed: bool,
    width: usize,
    /// The offset of the field's first bit.
    at: usize,
    action: Action,
    overflow: Overflow,
}

fn parse(mut args: &Args<'_>) -> Result<Vec<Step>, Error> {
    let (mut steps, mut overflow) = (Vec::new(), Overflow::Wrap);
    while let Some(subcommand) = args.split_off_first() {
        let subcommand = subcommand.to_ascii_lowercase();
        let count = match subcommand.as_slice() {
            b"overflow" => 1,
            b"get" => 2,
            b"set" | b"incrby" => 3,
            _ => return Err(Error::SYNTAX),
        };
        let operands = args.split_off(..count).ok_or(Error::SYNTAX)?;
        if let [mode] = operands {
            overflow = match mode.to_ascii_lowercase().as_slice() {
                b"wrap" => Overflow::Wrap,
                b"sat" => Overflow::Saturate,
                b"fail" => Overflow::Fail,
                _ => return Err(Error::new("Invalid OVERFLOW type specified")),
            };
            continue;
        }
        let (is_signed, width) = field_type(operands[0]).ok_or(Error::of(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
        ))?;
        let at = offset(operands[1], width)?;
        let action = match subcommand.as_slice() {
            b"get" => Action::Get,
            b"set" => Action::Set(number::integer(operands[2])?),
            _ => Action::Add(number::integer(operands[2])?),
        };
        steps.push(Step { is_signed, width: width as usize, at, action, overflow });
    }
    Ok(steps)
}

/// Parses a type such as `u8` or `i16` into its signedness and width.
fn field_type(text: &[u8]) -> Option<(bool, u32)> {
    let (sign, width) = text.split_first()?;
    let width = u32::try_from(number::whole(width)?).ok()?;
    match sign {
        b'i' | b'I' => (1..=64).contains(&width).then_some((true, width)),
        b'u' | b'U' => (1..=63).contains(&width).then_some((false, width)),
        _ => None,
    }
}

impl Step {
    fn is_write(&self) -> bool {
        self.action != Action::Get
    }

    fn read(&self, value: &[u8]) -> i128 {
        let bits = (self.at..self.at + self.width).fold(0, |sum, at| sum << 1 | i128::from(bit(value, at)));
        if self.is_signed && bit(value, self.at) { bits - (1 << self.width) } else { bits }
    }

    /// Applies the subcommand to `value`, which must be long enough. Returns its reply, or `None` if it overflows in
    /// the mode `FAIL`.
    fn run(&self, value: &mut [u8]) -> Option<i64> {
        let (current, size) = (self.read(value), 1_i128 << self.width);
        let (min, max) = if self.is_signed { (-size / 2, size / 2 - 1) } else { (0, size - 1) };
        let wanted = match self.action {
            Action::Get => return Some(current as i64),
            // Redis treats a negative number for an unsigned field as a very large one.
            Action::Set(number) if !self.is_signed => i128::from(number as u64),
            Action::Set(number) => i128::from(number),
            Action::Add(number) => current + i128::from(number),
        };
        let stored = match self.overflow {
            _ if (min..=max).contains(&wanted) => wanted,
            Overflow::Wrap => (wanted - min).rem_euclid(size) + min,
            Overflow::Saturate => wanted.clamp(min, max),
            Overflow::Fail => return None,
        };
        for (shift, at) in (self.at..self.at + self.width).rev().enumerate() {
            put_bit(value, at, stored >> shift & 1 == 1);
        }
        Some(if matches!(self.action, Action::Set(_)) { current } else { stored } as i64)
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn fields_are_written_and_read() {
        play(
            "
            BITFIELD k GET u8 0 => [0]
            EXISTS k => 0
            BITFIELD k SET u8 0 255 GET u8 0 GET i8 0 GET u4 #1 => [0 255 -1 15]
            BITFIELD k SET i5 3 -16 GET i5 3 GET u8 0 => [-1 -16 240]
            BITFIELD w SET i64 5 -9223372036854775808 GET i64 5 => [0 -9223372036854775808]
            BITFIELD_RO k GET u4 0 => [15]
            BITFIELD_RO k SET u4 0 1 => -ERR BITFIELD_RO only supports the GET subcommand
            BITFIELD k SET u8 0 1 GET u64 0 => -ERR Invalid bitfield type
            BITFIELD k GET u8 => -ERR syntax error
            BITFIELD k GET u8 -1 => -ERR bit offset
            BITFIELD k OVERFLOW x => -ERR Invalid OVERFLOW type specified
        ",
        );
    }

    #[test]
    fn an_overflow_wraps_saturates_or_fails() {
        play(
            "
            SET k d => OK
            BITFIELD k OVERFLOW FAIL INCRBY i8 0 100 OVERFLOW SAT INCRBY i8 0 100 => [nil 127]
            BITFIELD k INCRBY i8 0 1 => [-128]
            BITFIELD k OVERFLOW SAT SET u8 0 -1 GET u8 0 INCRBY u8 0 -300 => [128 255 0]
            BITFIELD k INCRBY u1 #7 1 INCRBY u1 #7 1 => [1 0]
        ",
        );
    }
}
