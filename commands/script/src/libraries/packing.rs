//! The `struct` library, which packs numbers and strings into binary records.

use mlua::{LuaString, MultiValue, Value};

use super::{Arguments, Library, Output, fail};

/// The maximum size of an integer field, in bytes.
const INTEGER_BYTES_MAX: usize = 32;
/// The alignment that `!` selects without a number.
const NATIVE_ALIGNMENT: usize = 8;

pub(super) fn register(library: &Library<'_>) -> mlua::Result<()> {
    library.function("pack", pack)?;
    library.function("unpack", unpack)?;
    library.function("size", size)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    /// A string of a fixed size. With the size 0, `pack` writes the whole string, and `unpack` takes the size from the previous value.
    Characters,
    /// A string that ends with a zero byte.
    Terminated,
}

struct Field {
    kind: Kind,
    size: usize,
    /// The number of alignment bytes before the field.
    padding: usize,
}

/// The parser of a `struct` format string.
struct Format<'a> {
    rest: &'a [u8],
    args: &'a Arguments<'a>,
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(text: &'a [u8], args: &'a Arguments<'a>) -> Self {
        Self { rest: text, args, is_big_endian: false, alignment: 1 }
    }

    /// Parses the next field. `offset` is the size of the record so far, which determines the padding.
    fn next(&mut self, offset: usize) -> mlua::Result<Option<Field>> {
        while let Some((&letter, rest)) = self.rest.split_first() {
            self.args.host.meter.charge()?;
            self.rest = rest;
            let integer = if letter.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, size) = match letter {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => match self.number(4)? {
                    size @ ..=INTEGER_BYTES_MAX => (integer, size),
                    size => return fail(format!("integral size {size} is larger than limit of {INTEGER_BYTES_MAX}")),
                },
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Characters, self.number(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.set_option(letter)?;
                    continue;
                }
            };
            let alignment = if kind == Kind::Characters { 1 } else { size.clamp(1, self.alignment) };
            return Ok(Some(Field { kind, size, padding: offset.next_multiple_of(alignment) - offset }));
        }
        Ok(None)
    }

    fn set_option(&mut self, letter: u8) -> mlua::Result<()> {
        match letter {
            b' ' => {}
            b'>' | b'<' => self.is_big_endian = letter == b'>',
            b'!' => match self.number(NATIVE_ALIGNMENT)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                alignment => return fail(format!("alignment {alignment} is not a power of 2")),
            },
            _ => return Err(self.args.invalid(1, &format!("invalid format option '{}'", char::from(letter)))),
        }
        Ok(())
    }

    fn number(&mut self, default: usize) -> mlua::Result<usize> {
        let (digits, rest) = self.rest.split_at(self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        self.rest = rest;
        if digits.is_empty() {
            return Ok(default);
        }
        String::from_utf8_lossy(digits).parse::<i32>().map(|n| n as usize).or_else(|_| fail("integral size overflow"))
    }

    /// Converts between little-endian bytes and the format's byte order.
    fn reorder(&self, bytes: &mut [u8]) {
        if self.is_big_endian {
            bytes.reverse();
        }
    }
}

fn pack(args: &Arguments<'_>) -> mlua::Result<LuaString> {
    let text = args.string(1)?.as_bytes();
    let mut format = Format::new(&text, args);
    let mut out = Output::new(&args.host.meter);
    let mut position = 1;
    while let Some(Field { kind, size, padding }) = format.next(out.bytes.len())? {
        let mut bytes = [0; INTEGER_BYTES_MAX];
        out.append(&bytes[..padding])?;
        position += usize::from(kind != Kind::Padding);
        match kind {
            Kind::Padding => {}
            Kind::Signed | Kind::Unsigned => {
                let number = args.number(position)?;
                let integer = if number < 0.0 { number as i64 as u64 } else { number as u64 };
                bytes[..8].copy_from_slice(&integer.to_le_bytes());
            }
            Kind::Float if size == 4 => bytes[..4].copy_from_slice(&(args.number(position)? as f32).to_le_bytes()),
            Kind::Float => bytes[..8].copy_from_slice(&args.number(position)?.to_le_bytes()),
            Kind::Characters | Kind::Terminated => {
                let string = args.string(position)?.as_bytes();
                let length = if size == 0 { string.len() } else { size };
                out.append(string.get(..length).ok_or_else(|| args.invalid(position, "string too short"))?)?;
                out.append(if kind == Kind::Terminated { b"\0" } else { b"" })?;
                continue;
            }
        }
        format.reorder(&mut bytes[..size]);
        out.append(&bytes[..size])?;
    }
    args.lua.create_string(out.bytes)
}

/// Implements `struct.unpack`, which returns the fields and then the position after the last one.
fn unpack(args: &Arguments<'_>) -> mlua::Result<MultiValue> {
    let (text, data) = (args.string(1)?.as_bytes(), args.string(2)?.as_bytes());
    let mut format = Format::new(&text, args);
    let start = usize::try_from(args.integer_or(3, 1)?).ok().and_then(|start| start.checked_sub(1));
    let mut offset = start.ok_or_else(|| args.invalid(3, "offset must be 1 or greater"))?;
    let too_short = || args.invalid(2, "data string too short");
    let mut values = MultiValue::new();
    while let Some(Field { kind, mut size, padding }) = format.next(offset)? {
        offset += padding;
        let rest = data.get(offset..).ok_or_else(too_short)?;
        if kind == Kind::Terminated {
            let Some(end) = rest.iter().position(|byte| *byte == 0) else { return fail("unfinished string in data") };
            size = end;
            offset += 1;
        } else if kind == Kind::Characters && size == 0 {
            let previous = args.lua.coerce_number(values.pop_back().unwrap_or(Value::Nil))?;
            let Some(previous) = previous else { return fail("format 'c0' needs a previous size") };
            size = usize::try_from(previous as i64).map_err(|_| too_short())?;
        }
        let field = rest.get(..size).ok_or_else(too_short)?;
        offset += size;
        match kind {
            Kind::Padding => {}
            Kind::Characters | Kind::Terminated => values.push_back(Value::String(args.lua.create_string(field)?)),
            _ => values.push_back(Value::Number(read_number(&format, kind, field))),
        }
        super::check_result_count(&values)?;
    }
    values.push_back(Value::Number(offset as f64 + 1.0));
    Ok(values)
}

fn read_number(format: &Format<'_>, kind: Kind, field: &[u8]) -> f64 {
    let mut bytes = [0; INTEGER_BYTES_MAX];
    bytes[..field.len()].copy_from_slice(field);
    format.reorder(&mut bytes[..field.len()]);
    let bits = u64::from_le_bytes(std::array::from_fn(|at| bytes[at]));
    let unused_bits = 64 - 8 * field.len().clamp(1, 8);
    match kind {
        Kind::Float if field.len() == 4 => f32::from_bits(bits as u32).into(),
        Kind::Float => f64::from_bits(bits),
        Kind::Signed => ((bits << unused_bits) as i64 >> unused_bits) as f64,
        _ => bits as f64,
    }
}

fn size(args: &Arguments<'_>) -> mlua::Result<f64> {
    let text = args.string(1)?.as_bytes();
    let mut format = Format::new(&text, args);
    let mut total = 0;
    while let Some(Field { kind, size, padding }) = format.next(total)? {
        match kind {
            Kind::Terminated => return Err(args.invalid(1, "option 's' has no fixed size")),
            Kind::Characters if size == 0 => return Err(args.invalid(1, "option 'c0' has no fixed size")),
            _ => total += padding + size,
        }
    }
    Ok(total as f64)
}
