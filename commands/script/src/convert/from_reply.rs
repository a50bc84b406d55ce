//! Turns the encoded reply to a command into the value that `redis.call` returns.

use mlua::{IntoLua, Lua, Table, Value};

use super::DEPTH_MAX;
use crate::budget::Meter;

/// Converts one RESP2 or RESP3 reply to a Lua value.
pub(crate) fn from_reply(lua: &Lua, meter: &Meter, reply: &[u8]) -> mlua::Result<Value> {
    Parser { lua, meter, rest: reply }.value(0)
}

struct Parser<'a> {
    lua: &'a Lua,
    meter: &'a Meter,
    rest: &'a [u8],
}

impl<'a> Parser<'a> {
    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        self.meter.charge()?;
        let end = self.rest.iter().position(|byte| *byte == b'\r').filter(|_| depth < DEPTH_MAX);
        let (marker, line) = self.take(end.ok_or_else(malformed)?)?.split_first().ok_or_else(malformed)?;
        match marker {
            b'$' | b'*' if line == b"-1" => Ok(Value::Boolean(false)),
            b'_' => Ok(Value::Nil),
            b':' => Ok(Value::Number(parse::<i64>(line)? as f64)),
            b'#' => Ok(Value::Boolean(line == b"t")),
            b'$' => self.take(parse(line)?).and_then(|bytes| self.string(bytes)),
            b'+' => self.tagged("ok", self.string(line)?),
            b'-' => self.tagged("err", self.string(line)?),
            b'(' => self.tagged("big_number", self.string(line)?),
            b',' => self.tagged("double", parse::<f64>(line)?),
            b'=' => {
                let (format, text) = self.take(parse(line)?)?.split_at_checked(4).ok_or_else(malformed)?;
                let fields = [("format", self.string(&format[..3])?), ("string", self.string(text)?)];
                self.tagged("verbatim_string", self.lua.create_table_from(fields)?)
            }
            b'*' => self.array(parse(line)?, depth).map(Value::Table),
            b'%' | b'~' => {
                let table = self.lua.create_table()?;
                for _ in 0..parse::<usize>(line)? {
                    let key = self.value(depth + 1)?;
                    table.raw_set(key, if *marker == b'%' { self.value(depth + 1)? } else { Value::Boolean(true) })?;
                }
                self.tagged(if *marker == b'%' { "map" } else { "set" }, table)
            }
            _ => Err(malformed()),
        }
    }

    fn array(&mut self, length: usize, depth: usize) -> mlua::Result<Table> {
        let table = self.lua.create_table_with_capacity(length.min(self.rest.len()), 0)?;
        for index in 1..=length {
            table.raw_seti(index, self.value(depth + 1)?)?;
        }
        Ok(table)
    }

    /// Consumes `length` bytes and the CRLF after them.
    fn take(&mut self, length: usize) -> mlua::Result<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or_else(malformed)?;
        self.rest = rest.strip_prefix(b"\r\n").ok_or_else(malformed)?;
        Ok(taken)
    }

    fn string(&self, bytes: &[u8]) -> mlua::Result<Value> {
        self.lua.create_string(bytes).map(Value::String)
    }

    fn tagged(&self, tag: &str, value: impl IntoLua) -> mlua::Result<Value> {
        self.lua.create_table_from([(tag, value)]).map(Value::Table)
    }
}

fn parse<T: std::str::FromStr>(line: &[u8]) -> mlua::Result<T> {
    std::str::from_utf8(line).ok().and_then(|text| text.parse().ok()).ok_or_else(malformed)
}

fn malformed() -> mlua::Error {
    mlua::Error::runtime("the reply to a command of the script is malformed")
}
