//! The `cjson` library, which converts between Lua values and JSON.
//!
//! It does not use `serde_json`, because Lua strings are arbitrary bytes, and scripts depend on cjson's number format and error messages.

mod decode;
mod encode;

use mlua::{MultiValue, Value};

use super::{Arguments, Library};

/// The settings of the library, with the defaults of Redis.
#[derive(Clone, Copy, Debug)]
pub(super) struct Options {
    encode_depth_max: i64,
    decode_depth_max: i64,
    /// The number of significant digits in encoded numbers.
    precision: i64,
    /// The threshold for sparse arrays. An array is too sparse if its largest index exceeds both `sparse_safe` and
    /// `sparse_ratio` times its number of elements.
    sparse_ratio: i64,
    sparse_safe: i64,
    /// Whether an array that is too sparse becomes an object instead of an error.
    converts_sparse: Switch,
    encodes_invalid_numbers: Switch,
    decodes_invalid_numbers: Switch,
    /// The setting `encode_keep_buffer`, which scripts can read back but which has no effect.
    keeps_buffer: Switch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Switch {
    Off,
    On,
    /// Encodes infinities and NaN as `null`. It is valid only for `encodes_invalid_numbers`.
    Null,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            encode_depth_max: 1000,
            decode_depth_max: 1000,
            precision: 14,
            sparse_ratio: 2,
            sparse_safe: 10,
            converts_sparse: Switch::Off,
            encodes_invalid_numbers: Switch::Off,
            decodes_invalid_numbers: Switch::On,
            keeps_buffer: Switch::On,
        }
    }
}

pub(super) fn register(library: &Library<'_>) -> mlua::Result<()> {
    const LARGEST: i64 = i32::MAX as i64;
    library.table.raw_set("null", Value::NULL)?;
    library.function("encode", |args| encode::encode(args, options_for_one_argument(args)?))?;
    library.function("decode", |args| decode::decode(args, options_for_one_argument(args)?))?;
    library.function("encode_max_depth", |args| integer(args, 1, 1..=LARGEST, |o| &mut o.encode_depth_max))?;
    library.function("decode_max_depth", |args| integer(args, 1, 1..=LARGEST, |o| &mut o.decode_depth_max))?;
    library.function("encode_number_precision", |args| integer(args, 1, 1..=14, |o| &mut o.precision))?;
    library.function("encode_keep_buffer", |args| switch(args, |o| &mut o.keeps_buffer))?;
    library.function("encode_invalid_numbers", |args| switch(args, |o| &mut o.encodes_invalid_numbers))?;
    library.function("decode_invalid_numbers", |args| switch(args, |o| &mut o.decodes_invalid_numbers))?;
    library.function("encode_sparse_array", |args| {
        Ok(MultiValue::from_iter([
            switch(args, |o| &mut o.converts_sparse)?,
            integer(args, 2, 0..=LARGEST, |o| &mut o.sparse_ratio)?,
            integer(args, 3, 0..=LARGEST, |o| &mut o.sparse_safe)?,
        ]))
    })
}

fn options_for_one_argument(args: &Arguments<'_>) -> mlua::Result<Options> {
    if args.len() == 1 { Ok(args.host.settings.lock().json) } else { Err(args.invalid(1, "expected 1 argument")) }
}

/// Sets a numeric option unless the argument is nil, and returns its value.
fn integer(
    args: &Arguments<'_>,
    position: usize,
    range: std::ops::RangeInclusive<i64>,
    option: fn(&mut Options) -> &mut i64,
) -> mlua::Result<Value> {
    let mut settings = args.host.settings.lock();
    let option = option(&mut settings.json);
    let value = args.integer_or(position, *option)?;
    if !range.contains(&value) {
        return Err(args.invalid(position, &format!("expected integer between {} and {}", range.start(), range.end())));
    }
    *option = value;
    Ok(Value::Number(value as f64))
}

/// Sets an on/off option unless the first argument is nil, and returns its value.
fn switch(args: &Arguments<'_>, option: fn(&mut Options) -> &mut Switch) -> mlua::Result<Value> {
    let mut settings = args.host.settings.lock();
    let option = option(&mut settings.json);
    *option = match args.value(1) {
        Value::Nil => *option,
        Value::Boolean(true) => Switch::On,
        Value::Boolean(false) => Switch::Off,
        _ => match &*args.string(1)?.as_bytes() {
            b"on" => Switch::On,
            b"off" => Switch::Off,
            b"null" if args.name == "encode_invalid_numbers" => Switch::Null,
            _ => return Err(args.invalid(1, "invalid option")),
        },
    };
    match *option {
        Switch::Null => args.lua.create_string("null").map(Value::String),
        switch => Ok(Value::Boolean(switch == Switch::On)),
    }
}
