//! The arguments of a native function, with the coercions and error messages of Lua 5.1.

use mlua::{Lua, LuaString, MultiValue, Value};

use crate::{convert, interpreter::Host};

/// The arguments of one call of a native function. Positions start at 1.
pub(super) struct Arguments<'a> {
    pub(super) lua: &'a Lua,
    pub(super) host: &'a Host,
    pub(super) name: &'static str,
    pub(super) values: MultiValue,
}

impl Arguments<'_> {
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    /// Returns the argument at `position`, or nil if it is missing.
    pub(super) fn value(&self, position: usize) -> &Value {
        self.values.get(position - 1).unwrap_or(&Value::Nil)
    }

    /// Returns the argument as a number, converting a numeric string.
    pub(super) fn number(&self, position: usize) -> mlua::Result<f64> {
        self.host.meter.charge()?;
        self.lua.coerce_number(self.value(position).clone())?.ok_or_else(|| self.expected(position, "number"))
    }

    /// Returns the argument truncated to an integer, or `default` if it is nil.
    pub(super) fn integer_or(&self, position: usize, default: i64) -> mlua::Result<i64> {
        if self.value(position).is_nil() { Ok(default) } else { self.number(position).map(|number| number as i64) }
    }

    /// Returns the argument as a string, converting a number.
    pub(super) fn string(&self, position: usize) -> mlua::Result<LuaString> {
        self.host.meter.charge()?;
        self.lua.coerce_string(self.value(position).clone())?.ok_or_else(|| self.expected(position, "string"))
    }

    /// Returns Lua's "bad argument" error for this position.
    pub(super) fn invalid(&self, position: usize, reason: &str) -> mlua::Error {
        mlua::Error::runtime(format!("bad argument #{position} to '{}' ({reason})", self.name))
    }

    fn expected(&self, position: usize, expected: &str) -> mlua::Error {
        let found = self.values.get(position - 1).map_or("no value", convert::type_name);
        self.invalid(position, &format!("{expected} expected, got {found}"))
    }
}
