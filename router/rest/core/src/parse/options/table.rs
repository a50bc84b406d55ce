//! The table of options: their names, and the settings that their values stand for.

use ringhold_model::{
    Version,
    config::{Backend, Strategy},
    key::is_namespace,
};
use serde_json::Value;

use super::{Given, Written};
use crate::parse::names::{is_lifetime, is_spelled, is_synonym, plain};

/// The property of a request that an option sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    Namespace,
    Backend,
    Strategy,
    Tag,
    Ttl,
    StaleTtl,
    TtlJitter,
    KeepTtl,
    KeepType,
    IfAbsent,
    IfVersion,
    OnFull,
    Pattern,
}

/// A property with a value, in one form for all the ways to write it.
pub(super) type Setting = (Kind, String);

/// The value of a flag's setting.
pub(super) const ON: &str = "true";

/// The type of an option's value.
#[derive(Clone, Copy)]
enum Type {
    Namespace,
    /// One of the words that the function accepts.
    Word(fn(&str) -> bool),
    Tag,
    Tags,
    /// An object with `tags`.
    Metadata,
    /// A duration in the unit that the name ends in, or a date.
    Lifetime,
    /// A number of seconds, where 0 is the default.
    Seconds,
    Flag,
    /// A choice in which only this word differs from the default.
    Choice(&'static str),
    Version,
    Pattern,
}

/// One option. Its misspellings and synonyms select it too.
pub(super) struct Row {
    /// The name, in lower case and without separators.
    name: &'static str,
    pub(super) kind: Kind,
    value: Type,
}

static OPTIONS: [Row; 19] = [
    Row { name: "namespace", kind: Kind::Namespace, value: Type::Namespace },
    Row { name: "xcachenamespace", kind: Kind::Namespace, value: Type::Namespace },
    Row { name: "backend", kind: Kind::Backend, value: Type::Word(|word| word.parse::<Backend>().is_ok()) },
    Row { name: "strategy", kind: Kind::Strategy, value: Type::Word(|word| word.parse::<Strategy>().is_ok()) },
    Row { name: "tag", kind: Kind::Tag, value: Type::Tag },
    Row { name: "tags", kind: Kind::Tag, value: Type::Tags },
    Row { name: "metadatatags", kind: Kind::Tag, value: Type::Tags },
    Row { name: "metadata", kind: Kind::Tag, value: Type::Metadata },
    Row { name: "ttl", kind: Kind::Ttl, value: Type::Lifetime },
    Row { name: "stalettl", kind: Kind::StaleTtl, value: Type::Seconds },
    Row { name: "ttljitter", kind: Kind::TtlJitter, value: Type::Seconds },
    Row { name: "keepttl", kind: Kind::KeepTtl, value: Type::Flag },
    Row { name: "keepkind", kind: Kind::KeepType, value: Type::Flag },
    Row { name: "ifabsent", kind: Kind::IfAbsent, value: Type::Flag },
    Row { name: "ifnonematch", kind: Kind::IfAbsent, value: Type::Choice("*") },
    Row { name: "onconflict", kind: Kind::IfAbsent, value: Type::Choice("skip") },
    Row { name: "ifversion", kind: Kind::IfVersion, value: Type::Version },
    Row { name: "onfull", kind: Kind::OnFull, value: Type::Choice("refuse") },
    Row { name: "pattern", kind: Kind::Pattern, value: Type::Pattern },
];

/// The maximum length of a value's JSON that is parsed, in bytes. No option has a longer value.
const VALUE_BYTES_MAX: usize = 128 * 1024;

/// Returns whether a name is in the table.
pub(crate) fn is_option(name: &str) -> bool {
    Row::of(name).is_some()
}

impl Row {
    pub(super) fn of(name: &str) -> Option<&'static Self> {
        let name = plain(name);
        // A field such as `is_absent` is the client's own, although only one letter tells it from `if_absent`.
        if name.starts_with("is") {
            return None;
        }
        let name = if is_lifetime(&name) { "ttl" } else { &name };
        // `keys` is a synonym only of the patterns of an API key.
        let synonym = || OPTIONS.iter().find(|row| name != "keys" && is_synonym(row.name, name));
        OPTIONS.iter().find(|row| is_spelled(row.name, name)).or_else(synonym)
    }

    /// Returns the settings that `given` asks for: none for a null, a default or a value of another type.
    ///
    /// A near miss of one of the endpoint's own names is hardly the client's own field, so its value also counts in a
    /// form that the option would reject, such as `"nx": 1`.
    pub(super) fn settings(&self, given: &Given<'_>, is_near_miss: bool) -> Vec<Setting> {
        let (value, is_loose) = (parsed(&given.value), is_near_miss || matches!(given.value, Written::Text(_)));
        let values = match (self.value, &value) {
            (Type::Tag | Type::Tags, Value::Array(_)) => strings(&value),
            (Type::Metadata, Value::Object(members)) => {
                // A misspelled `metadata` loses more than tags, so the whole object stands for its other members.
                let has_more = is_near_miss && members.keys().any(|name| name != "tags");
                strings(&value["tags"]).into_iter().chain(has_more.then(|| value.to_string())).collect()
            }
            _ => self.scalar(&plain(&given.name), &value, is_loose, is_near_miss).into_iter().collect(),
        };
        values.into_iter().map(|value| (self.kind, value)).collect()
    }

    /// Reduces a single value. With `is_loose`, its JSON type does not matter, as in a query string.
    fn scalar(&self, name: &str, value: &Value, is_loose: bool, is_near_miss: bool) -> Option<String> {
        let text = match (self.value, value) {
            (Type::Flag, Value::Bool(true)) => return Some(ON.to_owned()),
            (Type::Tags | Type::Seconds | Type::Flag, Value::String(_)) if !is_loose => return None,
            (_, Value::String(text)) if !text.is_empty() => text.clone(),
            (Type::Lifetime | Type::Seconds, Value::Number(number)) => number.to_string(),
            (Type::Flag | Type::Version, Value::Number(number)) if is_loose => number.to_string(),
            _ => return None,
        };
        let word = text.to_ascii_lowercase();
        match self.value {
            Type::Namespace => (is_loose || is_namespace(&text)).then_some(text),
            Type::Word(is_known) => (is_near_miss || is_known(&word)).then_some(word),
            Type::Tag | Type::Tags => Some(text),
            Type::Metadata => None,
            Type::Lifetime => lifetime(name, word),
            Type::Seconds => lifetime("", word).filter(|seconds| seconds != "0"),
            Type::Flag => (word == name || matches!(&*word, "true" | "1" | "yes" | "on")).then(|| ON.to_owned()),
            Type::Choice(choice) => (word == choice).then(|| ON.to_owned()),
            Type::Version => {
                let version = text.trim_start_matches("W/").trim_matches('"');
                (is_loose || name.starts_with("if") || version.parse::<Version>().is_ok()).then(|| version.to_owned())
            }
            Type::Pattern if name == "prefix" => Some(text + "*"),
            Type::Pattern => (text != "*").then_some(text),
        }
    }
}

/// Converts a value to JSON. In a query string, a bare name is a flag, and a list or an object may be written as JSON.
fn parsed(value: &Written<'_>) -> Value {
    match value {
        Written::Json(raw) if raw.len() > VALUE_BYTES_MAX => Value::Null,
        Written::Json(raw) => serde_json::from_str(raw).unwrap_or_default(),
        Written::Text(None) => Value::Bool(true),
        Written::Text(Some(text)) => match serde_json::from_str(text) {
            Ok(Value::Array(list)) if list.iter().all(Value::is_string) => Value::Array(list),
            Ok(value @ (Value::Null | Value::Object(_))) => value,
            _ => Value::from(&**text),
        },
    }
}

fn strings(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Reduces a duration to whole seconds. A date, or a duration such as `10m`, stays as it is written.
fn lifetime(name: &str, text: String) -> Option<String> {
    if text == "never" {
        return Some("0".to_owned());
    }
    if !text.bytes().any(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let Ok(number) = text.parse::<f64>() else { return Some(text) };
    let seconds = match name {
        _ if name == "px" || name.ends_with("ms") || name.contains("milli") => number / 1_000.0,
        _ if name.ends_with("minutes") => number * 60.0,
        _ if name.ends_with("hours") => number * 3_600.0,
        _ if name.ends_with("days") => number * 86_400.0,
        _ => number,
    };
    Some(seconds.ceil().to_string())
}
