//! Reads and parses a source server's replies to `INFO` and `HELLO`.

use std::collections::BTreeMap;

use redis::{Value, cmd};

use super::source::Connection;
use crate::failure::Failure;

/// The fields of one section of `INFO`.
#[derive(Clone, Debug, Default)]
pub(super) struct Info(pub(super) BTreeMap<String, String>);

impl Info {
    /// Reads one section. Returns `None` if the server refuses it.
    pub(super) async fn read(server: &mut Connection, section: &str) -> Result<Option<Self>, Failure> {
        let Ok(reply) = server.try_call(cmd("INFO").arg(section)).await? else { return Ok(None) };
        Ok(Some(Self::parse(&text(&reply).ok_or_else(|| server.unexpected())?)))
    }

    pub(super) fn parse(text: &str) -> Self {
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Self(fields.map(|(name, value)| (name.into(), value.into())).collect())
    }

    pub(super) fn get(&self, field: &str) -> Option<&str> {
        self.0.get(field).map(String::as_str)
    }

    pub(super) fn number(&self, field: &str) -> Option<u64> {
        self.get(field)?.parse().ok()
    }

    /// Finds a number in a field whose value is a list such as `keys=3,expires=0`.
    pub(super) fn figure(&self, field: &str, name: &str) -> Option<u64> {
        self.get(field)?.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
    }

    /// Returns how often a command was called, according to the section `commandstats`.
    pub(super) fn calls(&self, command: &str) -> u64 {
        self.figure(&format!("cmdstat_{command}"), "calls").unwrap_or(0)
    }
}

/// Returns one field of the reply to `HELLO`. Every ACL user may run that command, and servers that are too old for it have no ACLs.
pub(super) async fn hello(server: &mut Connection, field: &str) -> Result<Option<String>, Failure> {
    let Ok(Value::Array(fields)) = server.try_call(cmd("HELLO").arg(2)).await? else { return Ok(None) };
    Ok(fields
        .as_chunks()
        .0
        .iter()
        .find(|[name, _]| text(name).as_deref() == Some(field))
        .and_then(|[_, value]| text(value)))
}

/// Returns the text of a bulk string.
pub(super) fn text(value: &Value) -> Option<String> {
    if let Value::BulkString(bytes) = value { Some(String::from_utf8_lossy(bytes).into_owned()) } else { None }
}
