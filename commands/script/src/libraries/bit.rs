//! The `bit` library: operations on signed 32-bit integers, with the interface of LuaBitOp.

use super::{Arguments, Library};

pub(super) fn register(library: &Library<'_>) -> mlua::Result<()> {
    library.function("tobit", |args| bits(args, 1))?;
    library.function("bnot", |args| Ok(!bits(args, 1)?))?;
    library.function("bswap", |args| Ok(bits(args, 1)?.swap_bytes()))?;
    library.function("band", |args| fold(args, |a, b| a & b))?;
    library.function("bor", |args| fold(args, |a, b| a | b))?;
    library.function("bxor", |args| fold(args, |a, b| a ^ b))?;
    library.function("lshift", |args| shift(args, i32::wrapping_shl))?;
    library.function("rshift", |args| shift(args, |bits, by| (bits as u32).wrapping_shr(by) as i32))?;
    library.function("arshift", |args| shift(args, i32::wrapping_shr))?;
    library.function("rol", |args| shift(args, i32::rotate_left))?;
    library.function("ror", |args| shift(args, i32::rotate_right))?;
    library.function("tohex", to_hex)
}

/// Rounds an argument to an integer modulo 2^32.
fn bits(args: &Arguments<'_>, position: usize) -> mlua::Result<i32> {
    /// Adding 2^52 + 2^51 moves the integer part into the low bits of the mantissa.
    const BIAS: f64 = 6_755_399_441_055_744.0;
    Ok((args.number(position)? + BIAS).to_bits() as i32)
}

fn fold(args: &Arguments<'_>, combine: fn(i32, i32) -> i32) -> mlua::Result<i32> {
    (2..=args.len()).try_fold(bits(args, 1)?, |result, position| Ok(combine(result, bits(args, position)?)))
}

fn shift(args: &Arguments<'_>, apply: fn(i32, u32) -> i32) -> mlua::Result<i32> {
    Ok(apply(bits(args, 1)?, bits(args, 2)? as u32 % 32))
}

/// Implements `bit.tohex`. Its second argument is the number of digits, and a negative number selects upper case.
fn to_hex(args: &Arguments<'_>) -> mlua::Result<String> {
    let value = bits(args, 1)?;
    let digits = if args.len() < 2 { 8 } else { bits(args, 2)? };
    let text = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    Ok(text[8 - digits.unsigned_abs().min(8) as usize..].to_owned())
}
