//! The `redis` table, apart from `call` and `pcall`, which yield and so are in `prelude.luau`.

use mlua::{Table, Value};
use ringhold_commands::{Protocol, REDIS_VERSION};

use super::{Arguments, Library};
use crate::Sha1;

const CONSTANTS: [(&str, i32); 9] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
];

/// The maximum length of a `redis.log` message, in bytes. Longer messages are truncated.
const LOG_BYTES_MAX: usize = 1024;

pub(super) fn register(library: &Library<'_>) -> mlua::Result<()> {
    for (name, value) in CONSTANTS {
        library.table.raw_set(name, value)?;
    }
    let version = REDIS_VERSION.split('.').fold(0, |number, part| number << 8 | part.parse().unwrap_or(0_u32));
    library.table.raw_set("REDIS_VERSION", REDIS_VERSION)?;
    library.table.raw_set("REDIS_VERSION_NUM", version)?;
    library.function("error_reply", error_reply)?;
    library.function("status_reply", |args| match (args.len(), args.value(1)) {
        (1, Value::String(text)) => args.lua.create_table_from([("ok", text)]),
        _ => misused(args),
    })?;
    library.function("sha1hex", |args| match args.len() {
        1 => Ok(Sha1::of(&args.string(1).map(|text| text.as_bytes().to_vec()).unwrap_or_default()).to_string()),
        _ => reject("wrong number of arguments"),
    })?;
    library.function("setresp", set_protocol)?;
    library.function("log", log)?;
    // Ringhold always replicates all effects of a script, so `replicate_commands` and `set_repl` change nothing.
    library.function("replicate_commands", |_| Ok(true))?;
    library.function("set_repl", |args| match args.len() {
        1 if (0..=3).contains(&args.integer_or(1, 0)?) => Ok(()),
        1 => reject("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."),
        _ => reject("redis.set_repl() requires one argument."),
    })?;
    // `breakpoint` and `debug` do nothing, as in Redis outside a debugging session.
    library.function("breakpoint", |_| Ok(false))?;
    library.function("debug", |_| Ok(()))
}

/// Implements `redis.error_reply`. The first word of the message is the error code, unless it is the only word, in
/// which case the code is `ERR`.
fn error_reply(args: &Arguments<'_>) -> mlua::Result<Table> {
    let (1, Value::String(text)) = (args.len(), args.value(1)) else { return misused(args) };
    let text = text.to_string_lossy();
    let text = text.strip_prefix('-').unwrap_or(&text);
    let (code, message) = text.split_once(' ').unwrap_or(("ERR", text));
    args.lua.create_table_from([("err", format!("{code} {}", message.trim_matches(['\r', '\n'])))])
}

fn misused(args: &Arguments<'_>) -> mlua::Result<Table> {
    args.lua.create_table_from([("err", "ERR wrong number or type of arguments")])
}

fn set_protocol(args: &Arguments<'_>) -> mlua::Result<()> {
    if args.len() != 1 {
        return reject("redis.setresp() requires one argument.");
    }
    let protocol = match args.integer_or(1, 0) {
        Ok(2) => Protocol::Resp2,
        Ok(3) => Protocol::Resp3,
        _ => return reject("RESP version must be 2 or 3."),
    };
    args.host.settings.lock().protocol = protocol;
    Ok(())
}

/// Implements `redis.log`. It always logs at the debug level, so that tenants cannot flood the operator's log.
fn log(args: &Arguments<'_>) -> mlua::Result<()> {
    if args.len() < 2 {
        return reject("redis.log() requires two arguments or more.");
    }
    let Ok(level) = args.number(1) else { return reject("First argument must be a number (log level).") };
    if !(0.0..4.0).contains(&level) {
        return reject("Invalid debug level.");
    }
    if tracing::enabled!(tracing::Level::DEBUG) {
        let mut text = Vec::new();
        for part in (2..=args.len()).filter_map(|position| args.string(position).ok()) {
            let room = LOG_BYTES_MAX - text.len();
            text.extend(part.as_bytes().iter().chain(b" ").take(room));
        }
        tracing::debug!(script.level = level, script.message = ?String::from_utf8_lossy(&text).trim_end(), "a script has logged a message");
    }
    Ok(())
}

/// Returns an error that reaches the client without the prefix `user_script:LINE:`, as the errors of this library do in Redis.
fn reject<T>(message: &'static str) -> mlua::Result<T> {
    Err(mlua::Error::external(message))
}
