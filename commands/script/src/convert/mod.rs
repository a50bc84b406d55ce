//! Conversions between RESP and Lua values, by the rules of Redis. They never call a metamethod.

mod failure;
mod from_reply;
mod to_reply;

use mlua::{Lua, MultiValue, Table, Value};
use ringhold_commands::double_text;

pub(crate) use self::{
    failure::{Failure, describe, describe_value},
    from_reply::from_reply,
    to_reply::Returned,
};
use crate::{Limit, budget::Meter};

/// The maximum nesting depth of tables in a reply, in JSON and in MessagePack. Conversions recurse, so this protects
/// the thread's stack.
pub(crate) const DEPTH_MAX: usize = 128;

/// Returns the value if it is a number. mlua presents whole numbers as integers, although Luau has only doubles.
pub(crate) fn number(value: &Value) -> Option<f64> {
    match *value {
        Value::Integer(integer) => Some(integer as f64),
        Value::Number(number) => Some(number),
        _ => None,
    }
}

/// Converts a number to an integer, if that is exact.
pub(crate) fn exact_integer(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&number)).then_some(number as i64)
}

/// Returns the name that Lua's `type` function gives a value.
pub(crate) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        other => other.type_name(),
    }
}

/// Builds a Lua array of strings, for `KEYS` or `ARGV`.
pub(crate) fn string_list(lua: &Lua, strings: &[impl AsRef<[u8]>]) -> mlua::Result<Table> {
    let list = lua.create_table_with_capacity(strings.len(), 0)?;
    for string in strings {
        list.raw_push(lua.create_string(string)?)?;
    }
    Ok(list)
}

/// Converts the arguments of `redis.call` to byte strings. If they are invalid, the inner `Err` holds the text of the
/// error reply for the script.
pub(crate) fn to_arguments(meter: &Meter, values: &MultiValue) -> mlua::Result<Result<Vec<Vec<u8>>, &'static str>> {
    if values.is_empty() {
        return Ok(Err("ERR Please specify at least one argument for this redis lib call"));
    }
    // Limit the total size of the copied arguments. A script can pass the same string many times, so the copies could
    // be much larger than the script's heap.
    let mut room = meter.buffer_bytes_max();
    let mut args = Vec::with_capacity(values.len());
    for value in values {
        meter.charge()?;
        let arg = match (value, number(value)) {
            (Value::String(string), _) => string.as_bytes().to_vec(),
            (_, Some(number)) => exact_integer(number).map_or_else(|| double_text(number), |n| n.to_string()).into(),
            _ => return Ok(Err("ERR Lua redis lib command arguments must be strings or integers")),
        };
        room = room.checked_sub(arg.len()).ok_or_else(|| meter.exceed(Limit::Memory))?;
        args.push(arg);
    }
    Ok(Ok(args))
}

/// Appends a reply that consists of one line. Line breaks in the text become spaces, so that a script cannot forge further replies.
fn write_line(out: &mut Vec<u8>, marker: u8, text: &[u8]) {
    out.push(marker);
    out.extend(text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }));
    out.extend_from_slice(b"\r\n");
}
