//! Encodes the value that a script returns.

use mlua::{Table, Value};
use ringhold_commands::{Error, Protocol, Reply};

use super::{DEPTH_MAX, number, write_line};
use crate::{Limit, budget::Meter};

/// The encoder that converts a script's return value to a RESP reply.
pub(crate) struct Returned<'a> {
    pub(crate) meter: &'a Meter,
    /// The protocol that the script has chosen with `redis.setresp`, which decides the meaning of booleans.
    pub(crate) script_protocol: Protocol,
    pub(crate) reply: &'a mut Reply,
}

impl Returned<'_> {
    /// Appends `value` as one reply.
    pub(crate) fn write(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        self.meter.charge()?;
        match value {
            Value::String(string) => self.reply.bulk(&string.as_bytes()),
            Value::Boolean(boolean) => self.boolean(*boolean),
            Value::Table(_) if depth >= DEPTH_MAX => self.reply.error(&Error::of("ERR reached lua stack limit")),
            Value::Table(table) => self.table(table, depth + 1)?,
            other => match number(other) {
                Some(number) if (i64::MIN as f64..i64::MAX as f64).contains(&number) => {
                    self.reply.integer(number as i64)
                }
                // Redis casts in C, which gives this result for NaN and for numbers out of range.
                Some(_) => self.reply.integer(i64::MIN),
                None => self.reply.null(),
            },
        }
        if self.reply.is_full() { Err(self.meter.exceed(Limit::Reply)) } else { Ok(()) }
    }

    fn boolean(&mut self, boolean: bool) {
        match (self.script_protocol, self.reply.protocol) {
            (Protocol::Resp2, _) if !boolean => self.reply.null(),
            (Protocol::Resp3, Protocol::Resp3) => {
                write_line(&mut self.reply.out, b'#', if boolean { b"t" } else { b"f" })
            }
            _ => self.reply.integer(boolean.into()),
        }
    }

    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        if let Value::String(text) = table.raw_get("err")? {
            write_line(&mut self.reply.out, b'-', &text.as_bytes());
        } else if let Value::String(text) = table.raw_get("ok")? {
            write_line(&mut self.reply.out, b'+', &text.as_bytes());
        } else if let Some(double) = number(&table.raw_get("double")?) {
            self.reply.double(double);
        } else if let Value::String(digits) = table.raw_get("big_number")? {
            self.big_number(&digits.as_bytes());
        } else if let Value::Table(verbatim) = table.raw_get("verbatim_string")?
            && let (Value::String(format), Value::String(text)) =
                (verbatim.raw_get("format")?, verbatim.raw_get("string")?)
        {
            self.verbatim(&format.as_bytes(), &text.as_bytes());
        } else if let Value::Table(map) = table.raw_get("map")? {
            self.reply.map(self.count(&map)?);
            map.for_each(|key: Value, value: Value| self.write(&key, depth).and_then(|()| self.write(&value, depth)))?;
        } else if let Value::Table(set) = table.raw_get("set")? {
            self.reply.set(self.count(&set)?);
            set.for_each(|member: Value, _: Value| self.write(&member, depth))?;
        } else {
            // As in Redis, an array ends before its first nil.
            let mut length = 0;
            while !table.raw_get::<Value>(length + 1)?.is_nil() {
                self.meter.charge()?;
                length += 1;
            }
            self.reply.array(length);
            (1..=length).try_for_each(|index| self.write(&table.raw_get(index)?, depth))?;
        }
        Ok(())
    }

    fn count(&self, table: &Table) -> mlua::Result<usize> {
        let mut count = 0;
        table.for_each(|_: Value, _: Value| self.meter.charge().map(|()| count += 1))?;
        Ok(count)
    }

    fn big_number(&mut self, digits: &[u8]) {
        let mut line = Vec::new();
        write_line(&mut line, b'(', digits);
        match self.reply.protocol {
            Protocol::Resp2 => self.reply.bulk(&line[1..=digits.len()]),
            Protocol::Resp3 => self.reply.out.append(&mut line),
        }
    }

    fn verbatim(&mut self, format: &[u8], text: &[u8]) {
        if self.reply.protocol == Protocol::Resp2 {
            return self.reply.bulk(text);
        }
        let out = &mut self.reply.out;
        write_line(out, b'=', (text.len() + 4).to_string().as_bytes());
        out.extend(format.iter().chain(b"   ").take(3));
        out.push(b':');
        out.extend_from_slice(text);
        out.extend_from_slice(b"\r\n");
    }
}
