//! Converts Lua errors to the values that a script catches and to the error replies that a client receives.

use mlua::{Lua, Value};
use ringhold_commands::Reply;

use super::{number, write_line};
use crate::{Limit, Sha1, budget::Meter};

/// The error that Luau raises when an allocation fails.
const OUT_OF_MEMORY: &[u8] = b"not enough memory";

/// Luau's error messages with their replacements. Redis words these errors differently, and clients may match on the
/// text.
const REWORDED: [(&str, &str); 2] = [
    ("attempt to modify a readonly table", "Attempt to modify a readonly table"),
    (
        "attempt to yield across metamethod/C-call boundary",
        "redis.call cannot be used in a metamethod, or in a callback of string.gsub on a long string",
    ),
];

/// Returns the message of a native function's error. If memory has run out, the run ends.
pub(crate) fn describe(meter: &Meter, error: &mlua::Error) -> String {
    match error {
        mlua::Error::CallbackError { cause, .. } => describe(meter, cause),
        mlua::Error::RuntimeError(text) => text.split("\nstack traceback:").next().unwrap_or(text).to_owned(),
        mlua::Error::MemoryError(_) | mlua::Error::StackError => meter.exceed(Limit::Memory).to_string(),
        other => other.to_string(),
    }
}

/// Returns a caught error as Lua 5.1 would show it. If memory has run out, the run ends.
pub(crate) fn describe_value(lua: &Lua, meter: &Meter, problem: Value) -> mlua::Result<Value> {
    match &problem {
        Value::Error(error) => lua.create_string(describe(meter, error)).map(Value::String),
        Value::String(text) if *text.as_bytes() == *OUT_OF_MEMORY => Err(meter.exceed(Limit::Memory)),
        _ => Ok(problem),
    }
}

/// The location of an error that a script has not caught.
pub(crate) struct Failure {
    pub(crate) sha1: Sha1,
    pub(crate) line: Option<i64>,
}

impl Failure {
    /// Appends the error reply for the uncaught Lua error `problem`.
    pub(crate) fn write(&self, meter: &Meter, problem: &Value, reply: &mut Reply) -> mlua::Result<()> {
        let position = self.line.map(|line| format!("user_script:{line}: ")).unwrap_or_default();
        let mut text = match problem {
            Value::Table(table) => match table.raw_get("err")? {
                Value::String(text) => text.to_string_lossy(),
                _ => "ERR unknown error".to_owned(),
            },
            Value::String(text) if *text.as_bytes() == *OUT_OF_MEMORY => return Err(meter.exceed(Limit::Memory)),
            Value::String(text) => format!("ERR {}", reword(text.to_string_lossy())),
            Value::Error(error) if is_external(error) => format!("ERR {}", describe(meter, error)),
            Value::Error(error) => format!("ERR {position}{}", describe(meter, error)),
            Value::Boolean(boolean) => format!("ERR {boolean}"),
            other => number(other).map_or_else(|| format!("ERR {}", other.type_name()), |n| format!("ERR {n}")),
        };
        if let Some(line) = self.line {
            text += &format!(" script: {}, on @user_script:{line}.", self.sha1);
        }
        write_line(&mut reply.out, b'-', text.as_bytes());
        Ok(())
    }
}

fn is_external(error: &mlua::Error) -> bool {
    matches!(error, mlua::Error::CallbackError { cause, .. } if matches!(**cause, mlua::Error::ExternalError(_)))
}

fn reword(text: String) -> String {
    let reworded = |(luau, redis): &(&str, &str)| text.strip_suffix(luau).map(|position| format!("{position}{redis}"));
    REWORDED.iter().find_map(reworded).unwrap_or(text)
}
