//! The sandbox's library functions that are written in Rust.
//!
//! A function that loops charges the meter in each iteration, a function that recurses stops at a fixed depth, and a
//! function that builds a buffer keeps it within the run's memory limit.

mod arguments;
mod bit;
mod cjson;
mod cmsgpack;
mod packing;
mod random;
mod redis;

use std::sync::Arc;

use mlua::{IntoLuaMulti, Lua, MultiValue, Table};
use ringhold_commands::Protocol;

use self::arguments::Arguments;
use crate::{Limit, budget::Meter, convert, interpreter::Host};

/// Everything that a script can change through a library function. Each run starts with the defaults.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// The protocol of the replies to `redis.call`.
    pub(crate) protocol: Protocol,
    random: random::Generator,
    json: cjson::Options,
}

impl Settings {
    pub(crate) fn new(seed: u64) -> Self {
        Self { random: random::Generator::new(seed), ..Self::default() }
    }
}

/// Creates the table that `prelude.luau` receives as `native`.
pub(crate) fn create(lua: &Lua, host: &Arc<Host>) -> mlua::Result<Table> {
    let new_library = || Ok::<_, mlua::Error>(Library { lua, host, table: lua.create_table()? });
    let native = new_library()?;
    native.function("afford", |args| args.host.meter.afford(args.number(1)?))?;
    native.function("describe", |args| convert::describe_value(args.lua, &args.host.meter, args.value(1).clone()))?;
    random::register(&native)?;
    for (name, register) in [
        ("bit", bit::register as fn(&Library<'_>) -> mlua::Result<()>),
        ("cjson", cjson::register),
        ("cmsgpack", cmsgpack::register),
        ("redis", redis::register),
        ("struct", packing::register),
    ] {
        let library = new_library()?;
        register(&library)?;
        native.table.raw_set(name, library.table)?;
    }
    Ok(native.table)
}

/// A table that is being filled with functions.
struct Library<'a> {
    lua: &'a Lua,
    host: &'a Arc<Host>,
    table: Table,
}

impl Library<'_> {
    fn function<R: IntoLuaMulti + 'static>(
        &self,
        name: &'static str,
        body: fn(&Arguments<'_>) -> mlua::Result<R>,
    ) -> mlua::Result<()> {
        let host = self.host.clone();
        let call = move |lua: &Lua, values: MultiValue| body(&Arguments { lua, host: &host, name, values });
        self.table.raw_set(name, self.lua.create_function(call)?)
    }
}

/// The output buffer of an encoder. It is outside the Lua heap, so it needs its own size limit.
struct Output<'a> {
    bytes: Vec<u8>,
    bytes_max: usize,
    meter: &'a Meter,
}

impl<'a> Output<'a> {
    fn new(meter: &'a Meter) -> Self {
        Self { bytes: Vec::new(), bytes_max: meter.buffer_bytes_max(), meter }
    }

    fn append(&mut self, bytes: &[u8]) -> mlua::Result<()> {
        if self.bytes.len() + bytes.len() > self.bytes_max {
            return Err(self.meter.exceed(Limit::Memory));
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }
}

/// Returns an error that the script can catch.
fn fail<T>(message: impl std::fmt::Display) -> mlua::Result<T> {
    Err(mlua::Error::runtime(message))
}

/// Fails if a function would return more values than Lua 5.1 allows. The values are collected outside the Lua heap,
/// where the script's memory limit does not apply.
fn check_result_count(values: &MultiValue) -> mlua::Result<()> {
    const RESULTS_MAX: usize = 8000;
    if values.len() > RESULTS_MAX { fail("stack overflow (too many results)") } else { Ok(()) }
}
