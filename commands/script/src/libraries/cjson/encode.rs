//! Implements `cjson.encode`, which converts Lua values to JSON.

use mlua::{LuaString, Table, Value};

use super::{Options, Switch};
use crate::{
    convert::{self, DEPTH_MAX},
    libraries::{Arguments, Output, fail},
};

pub(super) fn encode(args: &Arguments<'_>, options: Options) -> mlua::Result<LuaString> {
    let mut encoder = Encoder { out: Output::new(&args.host.meter), options };
    encoder.value(args.value(1), 0)?;
    args.lua.create_string(encoder.out.bytes)
}

struct Encoder<'a> {
    out: Output<'a>,
    options: Options,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        self.out.meter.charge()?;
        match (value, convert::number(value)) {
            (_, Some(number)) => self.number(number),
            (Value::String(string), _) => self.string(&string.as_bytes()),
            (Value::Boolean(boolean), _) => self.out.append(if *boolean { b"true" } else { b"false" }),
            (Value::Table(table), _) => self.table(table, depth + 1),
            _ if value.is_nil() || value.is_null() => self.out.append(b"null"),
            _ => fail(format!("Cannot serialise {}: type not supported", convert::type_name(value))),
        }
    }

    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        if depth > DEPTH_MAX.min(self.options.encode_depth_max as usize) {
            return fail(format!("Cannot serialise, excessive nesting ({depth})"));
        }
        if let Some(length) = self.array_length(table)? {
            for index in 1..=length {
                self.out.append(if index == 1 { b"[" } else { b"," })?;
                self.value(&table.raw_get(index)?, depth)?;
            }
            return self.out.append(b"]");
        }
        self.out.append(b"{")?;
        let mut separator: &[u8] = b"";
        table.for_each(|key: Value, value: Value| {
            self.out.append(std::mem::replace(&mut separator, b","))?;
            self.key(&key)?;
            self.out.append(b":")?;
            self.value(&value, depth)
        })?;
        self.out.append(b"}")
    }

    /// Returns the largest index if the table is encoded as an array. An empty table is an object.
    fn array_length(&self, table: &Table) -> mlua::Result<Option<i64>> {
        let (mut count, mut largest) = (0, Some(0));
        table.for_each(|key: Value, _: Value| {
            count += 1;
            let index = convert::number(&key).and_then(convert::exact_integer).filter(|index| *index > 0);
            largest = largest.zip(index).map(|(largest, index)| index.max(largest));
            self.out.meter.charge()
        })?;
        let Options { sparse_ratio, sparse_safe, converts_sparse, .. } = self.options;
        match largest {
            Some(length) if sparse_ratio > 0 && length > count * sparse_ratio && length > sparse_safe => {
                if converts_sparse == Switch::On {
                    Ok(None)
                } else {
                    fail("Cannot serialise table: excessively sparse array")
                }
            }
            _ => Ok(largest.filter(|length| *length > 0)),
        }
    }

    fn key(&mut self, key: &Value) -> mlua::Result<()> {
        match (key, convert::number(key)) {
            (Value::String(string), _) => self.string(&string.as_bytes()),
            (_, Some(number)) => {
                self.out.append(b"\"")?;
                self.number(number)?;
                self.out.append(b"\"")
            }
            _ => fail(format!("Cannot serialise {}: table key must be a number or string", convert::type_name(key))),
        }
    }

    fn number(&mut self, number: f64) -> mlua::Result<()> {
        match self.options.encodes_invalid_numbers {
            _ if number.is_finite() => self.out.append(general(number, self.options.precision as usize).as_bytes()),
            Switch::Off => fail("Cannot serialise number: must not be NaN or Inf"),
            Switch::On => self.out.append(ringhold_commands::double_text(number).as_bytes()),
            Switch::Null => self.out.append(b"null"),
        }
    }

    fn string(&mut self, mut rest: &[u8]) -> mlua::Result<()> {
        self.out.append(b"\"")?;
        while let Some(at) = rest.iter().position(|byte| matches!(byte, ..b' ' | b'"' | b'\\' | b'/' | 0x7f)) {
            self.out.meter.charge()?;
            self.out.append(&rest[..at])?;
            match rest[at] {
                byte @ (b'"' | b'\\' | b'/') => self.out.append(&[b'\\', byte]),
                0x08 => self.out.append(b"\\b"),
                0x0c => self.out.append(b"\\f"),
                b'\n' => self.out.append(b"\\n"),
                b'\r' => self.out.append(b"\\r"),
                b'\t' => self.out.append(b"\\t"),
                byte => self.out.append(format!("\\u{byte:04x}").as_bytes()),
            }?;
            rest = &rest[at + 1..];
        }
        self.out.append(rest)?;
        self.out.append(b"\"")
    }
}

/// Formats a finite number like C's `%.*g`.
fn general(number: f64, precision: usize) -> String {
    fn trim(digits: &str) -> &str {
        if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
    }
    let scientific = format!("{number:.*e}", precision - 1);
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    if (-4..precision as i32).contains(&exponent) {
        trim(&format!("{number:.*}", (precision as i32 - 1 - exponent) as usize)).to_owned()
    } else {
        format!("{}e{exponent:+03}", trim(mantissa))
    }
}
