//! The `cmsgpack` library, which converts between Lua values and MessagePack.

use mlua::{Lua, LuaString, MultiValue, Table, Value};
use rmp::{Marker, encode, encode::ByteBuf};

use super::{Arguments, Library, Output, check_result_count, fail};
use crate::{
    budget::Meter,
    convert::{self, DEPTH_MAX},
};

/// The maximum nesting depth of packed tables. As in Redis, a deeper table is packed as nil, which also ends cycles.
const PACK_DEPTH_MAX: usize = 16;

pub(super) fn register(library: &Library<'_>) -> mlua::Result<()> {
    library.function("pack", pack)?;
    library.function("unpack", |args| unpack(args, usize::MAX, 0).map(|(values, _)| values))?;
    library.function("unpack_one", |args| unpack_some(args, 1, args.integer_or(2, 0)?))?;
    library.function("unpack_limit", |args| unpack_some(args, args.number(2)? as i64, args.integer_or(3, 0)?))
}

fn pack(args: &Arguments<'_>) -> mlua::Result<LuaString> {
    if args.len() == 0 {
        return Err(args.invalid(0, "MessagePack pack needs input."));
    }
    let mut encoder = Encoder { out: Output::new(&args.host.meter), header: ByteBuf::new() };
    args.values.iter().try_for_each(|value| encoder.value(value, 0))?;
    args.lua.create_string(encoder.out.bytes)
}

struct Encoder<'a> {
    out: Output<'a>,
    /// A scratch buffer for one MessagePack type marker and the value or length that follows it.
    header: ByteBuf,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        self.out.meter.charge()?;
        match (value, convert::number(value)) {
            (Value::Boolean(boolean), _) => self.write(|header| encode::write_bool(header, *boolean)),
            (Value::String(string), _) => {
                let bytes = string.as_bytes();
                self.write(|header| encode::write_str_len(header, bytes.len() as u32))?;
                self.out.append(&bytes)
            }
            (Value::Table(table), _) if depth < PACK_DEPTH_MAX => self.table(table, depth + 1),
            (_, Some(number)) => match convert::exact_integer(number) {
                Some(integer) => self.write(|header| encode::write_sint(header, integer)),
                None if f64::from(number as f32) == number => {
                    self.write(|header| encode::write_f32(header, number as f32))
                }
                None => self.write(|header| encode::write_f64(header, number)),
            },
            _ => self.write(encode::write_nil),
        }
    }

    /// Encodes a table as an array if its keys are exactly 1 to n, and otherwise as a map.
    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        let (mut count, mut largest_index) = (0, Some(0));
        table.for_each(|key: Value, _: Value| {
            count += 1;
            let index = convert::number(&key).and_then(convert::exact_integer).filter(|index| *index > 0);
            largest_index = largest_index.zip(index).map(|(largest, index)| index.max(largest));
            self.out.meter.charge()
        })?;
        if largest_index == Some(i64::from(count)) {
            self.write(|header| encode::write_array_len(header, count))?;
            (1..=count).try_for_each(|index| self.value(&table.raw_get(index)?, depth))
        } else {
            self.write(|header| encode::write_map_len(header, count))?;
            table.for_each(|key: Value, value: Value| self.value(&key, depth).and_then(|()| self.value(&value, depth)))
        }
    }

    fn write<T, E>(&mut self, write: impl FnOnce(&mut ByteBuf) -> Result<T, E>) -> mlua::Result<()> {
        self.header.as_mut_vec().clear();
        // Writing to a `ByteBuf` cannot fail.
        let _ = write(&mut self.header);
        self.out.append(self.header.as_slice())
    }
}

/// Decodes up to `limit` values, starting at byte `offset`. The first result is the offset at which to continue, or -1
/// at the end of the input, and the decoded values follow.
fn unpack_some(args: &Arguments<'_>, limit: i64, offset: i64) -> mlua::Result<MultiValue> {
    let (Ok(count), Ok(start)) = (usize::try_from(limit), usize::try_from(offset)) else {
        return fail(format!("Invalid request to unpack with offset of {offset} and limit of {limit}."));
    };
    if count == 0 && start == 0 {
        return unpack(args, usize::MAX, 0).map(|(values, _)| values);
    }
    let (mut values, next) = unpack(args, count, start)?;
    values.push_front(Value::Number(next.map_or(-1.0, |next| next as f64)));
    Ok(values)
}

fn unpack(args: &Arguments<'_>, limit: usize, offset: usize) -> mlua::Result<(MultiValue, Option<usize>)> {
    let input = args.string(1)?.as_bytes();
    let Some(rest) = input.get(offset..) else {
        return fail(format!("Start offset {offset} greater than input length {}.", input.len()));
    };
    let mut decoder = Decoder { lua: args.lua, meter: &args.host.meter, rest };
    let mut values = MultiValue::new();
    while values.len() < limit && !decoder.rest.is_empty() {
        values.push_back(decoder.value(0)?);
        check_result_count(&values)?;
    }
    Ok((values, (!decoder.rest.is_empty()).then(|| input.len() - decoder.rest.len())))
}

struct Decoder<'a> {
    lua: &'a Lua,
    meter: &'a Meter,
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        self.meter.charge()?;
        if depth > DEPTH_MAX {
            return fail("Too many nested data structures in input.");
        }
        let marker = Marker::from_u8(self.take(1)?[0]);
        // Read the value or length that is embedded in the marker or follows it.
        let bits = match marker {
            Marker::FixPos(n) | Marker::FixStr(n) | Marker::FixArray(n) | Marker::FixMap(n) => n.into(),
            Marker::U8 | Marker::I8 | Marker::Str8 | Marker::Bin8 => self.big_endian(1)?,
            Marker::U16 | Marker::I16 | Marker::Str16 | Marker::Bin16 | Marker::Array16 | Marker::Map16 => {
                self.big_endian(2)?
            }
            Marker::U32
            | Marker::I32
            | Marker::F32
            | Marker::Str32
            | Marker::Bin32
            | Marker::Array32
            | Marker::Map32 => self.big_endian(4)?,
            Marker::U64 | Marker::I64 | Marker::F64 => self.big_endian(8)?,
            _ => 0,
        };
        Ok(match marker {
            Marker::Null => Value::Nil,
            Marker::True | Marker::False => Value::Boolean(marker == Marker::True),
            Marker::FixPos(_) | Marker::U8 | Marker::U16 | Marker::U32 | Marker::U64 => Value::Number(bits as f64),
            Marker::FixNeg(n) => Value::Number(n.into()),
            Marker::I8 => Value::Number((bits as i8).into()),
            Marker::I16 => Value::Number((bits as i16).into()),
            Marker::I32 => Value::Number((bits as i32).into()),
            Marker::I64 => Value::Number(bits as i64 as f64),
            Marker::F32 => Value::Number(f32::from_bits(bits as u32).into()),
            Marker::F64 => Value::Number(f64::from_bits(bits)),
            Marker::FixStr(_)
            | Marker::Str8
            | Marker::Str16
            | Marker::Str32
            | Marker::Bin8
            | Marker::Bin16
            | Marker::Bin32 => Value::String(self.lua.create_string(self.take(bits as usize)?)?),
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => self.array(bits as usize, depth + 1)?,
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => self.map(bits as usize, depth + 1)?,
            _ => return fail("Bad data format in input."),
        })
    }

    fn array(&mut self, length: usize, depth: usize) -> mlua::Result<Value> {
        let table = self.lua.create_table()?;
        (1..=length).try_for_each(|index| table.raw_seti(index, self.value(depth)?))?;
        Ok(Value::Table(table))
    }

    fn map(&mut self, length: usize, depth: usize) -> mlua::Result<Value> {
        let table = self.lua.create_table()?;
        (0..length).try_for_each(|_| table.raw_set(self.value(depth)?, self.value(depth)?))?;
        Ok(Value::Table(table))
    }

    fn big_endian(&mut self, length: usize) -> mlua::Result<u64> {
        Ok(self.take(length)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn take(&mut self, length: usize) -> mlua::Result<&'a [u8]> {
        self.rest.split_off(..length).map_or_else(|| fail("Missing bytes in input."), Ok)
    }
}
