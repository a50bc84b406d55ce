//! Items of an import: what an export wrote, back to a record.

use std::borrow::Cow;

use ringhold_model::{
    value::Kind,
    wire::{Condition, History, NewRecord, Ttl},
};
use serde_json::value::RawValue;

use super::{
    batch, body,
    fault::ApiError,
    field::{FieldFault, Location},
    limits::Limits,
    set::{self, ItemFault, SetRequest},
    word,
};
use crate::json::{self, Fields, Piece, SplitFault, parse_stamp};

const NAMES: [&str; NAMES_LENGTH] = [
    "key",
    "value",
    "data_type",
    "ttl",
    "backend",
    "strategy",
    "metadata",
    "created_at",
    "accessed_at",
    "access_count",
    "coverage",
    "strategy_from",
    "exported_at",
    "total_items",
    "raw",
    "structure",
    "stale_ttl",
    "ttl_jitter",
];
const NAMES_LENGTH: usize = 18;

/// An item with its past.
#[derive(Clone, Debug, PartialEq)]
pub struct ImportItem<'a> {
    /// What to store. Its TTL is what remained: null means for ever here.
    pub set: SetRequest<'a>,
    /// Its past, where the import names it.
    pub history: Option<History>,
    /// It has what only an export writes.
    pub is_exported: bool,
}

/// By what an import acts; times in milliseconds since 1970.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// The past of items that name only part of it.
    pub now_ms: u64,
    /// When items were exported that do not say it themselves: their times to live count from then on.
    pub exported_at_ms: Option<u64>,
    /// Whether all nodes can hold bytes that are no JSON; until then the JSON that stands for them is stored.
    pub takes_bytes: bool,
}

impl ImportItem<'_> {
    /// The record to store.
    pub fn record(&self, if_absent: bool) -> NewRecord<'_> {
        let when = if if_absent { vec![Condition::Absent] } else { Vec::new() };
        NewRecord { history: self.history, when, ..self.set.record() }
    }
}

/// What a piece of an import turned out to be.
#[derive(Clone, Debug, PartialEq)]
pub enum ImportPiece<'a> {
    /// An item.
    Item(Box<ImportItem<'a>>),
    /// An item whose time was over before it came here.
    Expired,
    /// What closes an ndjson export, which holds no item.
    Tail {
        /// When the export began.
        exported_at_ms: Option<u64>,
    },
}

/// Reads a piece of an import. A piece that is wrong fails alone.
pub fn parse<'a>(piece: &Piece<'a>, limits: &Limits, terms: Terms) -> Result<ImportPiece<'a>, ItemFault<'a>> {
    let without_key = |error| ItemFault { key: None, error };
    let (at, name, text) = match *piece {
        Piece::TooLarge { .. } => return Err(without_key(too_large(limits))),
        Piece::Plain { name, text, .. } => return plain(name, text, limits),
        Piece::Item { at, name, text } => (at, name, text),
    };
    let location = Location::item(usize::try_from(at).unwrap_or(usize::MAX));
    let malformed = |what: String| without_key(ApiError::Malformed(format!("The item is not valid JSON: {what}")));
    let text = std::str::from_utf8(text).map_err(|_| malformed("not UTF-8".into()))?;
    let name = name.map(serde_json::from_slice::<&RawValue>).transpose();
    let name = name.map_err(|fault| malformed(fault.to_string()))?.map(RawValue::get);
    let fields = json::object(text, &NAMES, 0).map_err(|unfit| match unfit {
        json::Unfit::Malformed(what) => malformed(what),
        json::Unfit::Kind(_) => {
            let fault = location.fault("model_attributes_type", &[], "Input should be a valid object").with_raw(text);
            ItemFault { key: name.and_then(set::key_text), error: ApiError::invalid(fault) }
        }
    })?;
    let [key, .., coverage, _, exported_at, total_items, _, _, _, _] = &fields.values;
    if name.is_none() && key.is_none() && coverage.is_some() && total_items.is_some() {
        return Ok(ImportPiece::Tail {
            exported_at_ms: exported_at.as_ref().and_then(|value| exported(value.raw.as_bytes())),
        });
    }
    build(fields, name, &location, limits, terms)
}

/// When an export says that it was made, from a raw JSON string.
pub fn exported(raw: &[u8]) -> Option<u64> {
    parse_stamp(&serde_json::from_slice::<Cow<'_, str>>(raw).ok()?)
}

/// A key and its value, without anything else.
fn plain<'a>(name: &'a [u8], text: &'a [u8], limits: &Limits) -> Result<ImportPiece<'a>, ItemFault<'a>> {
    let raw = |bytes: &'a [u8]| {
        let read = serde_json::from_slice::<&RawValue>(bytes);
        let malformed = |fault: serde_json::Error| ApiError::Malformed(format!("The value is not valid JSON: {fault}"));
        read.map(RawValue::get).map_err(|fault| ItemFault { key: None, error: malformed(fault) })
    };
    let (name, text) = (raw(name)?, raw(text)?);
    if matches!(name, "\"key\"" | "\"value\"") {
        let msg = "This is the field of an item, among keys and values without such fields. Give all of them as items";
        let error = ApiError::invalid(Location::BODY.fault("value_error", &[name.trim_matches('"')], msg));
        return Err(ItemFault { key: None, error });
    }
    let set = batch::warm_item(name, json::Value::of(text), limits)?;
    Ok(ImportPiece::Item(Box::new(ImportItem { set, history: None, is_exported: false })))
}

/// What a stream that cannot be cut further means to the client.
pub fn refusal(fault: SplitFault) -> ApiError {
    let at = Location::BODY;
    match fault {
        SplitFault::Malformed { .. } | SplitFault::Truncated => {
            ApiError::Malformed(format!("The body is not valid JSON: {fault}"))
        }
        SplitFault::NotObject => ApiError::invalid(at.fault("dict_type", &[], "Input should be a valid dictionary")),
        SplitFault::NoData => ApiError::invalid(at.fault("missing", &["data"], "Field required: this is no export")),
        SplitFault::BadData => {
            ApiError::invalid(at.fault("dict_type", &["data"], "Input should be one valid dictionary"))
        }
    }
}

fn too_large(limits: &Limits) -> ApiError {
    ApiError::TooLarge(format!("The item is longer than {} bytes of JSON", limits.item_bytes()))
}

fn build<'a>(
    fields: Fields<'a, NAMES_LENGTH>,
    name: Option<&'a str>,
    location: &Location<'_>,
    limits: &Limits,
    terms: Terms,
) -> Result<ImportPiece<'a>, ItemFault<'a>> {
    let raw = fields.values.each_ref().map(|value| value.as_ref().map(|value| value.raw));
    let own_key = raw[0];
    let key = own_key.or(name).and_then(set::key_text);
    let mut faults = Vec::new();
    if let (Some(own), Some(name)) = (own_key, name)
        && set::key_text(own) != set::key_text(name)
    {
        faults
            .push(location.fault("value_error", &["key"], "The item names another key than `data` does").with_raw(own));
    }
    let history = history(&raw, location, terms.now_ms, &mut faults);
    let exported_at = time(raw[12], "exported_at", location, &mut faults);
    let Fields { whole, values, repeated: all_repeated, others } = fields;
    let [key_value, value, data_type, ttl, backend, strategy, metadata, .., stale_ttl, jitter] = values;
    let key_value = key_value.or_else(|| name.map(json::Value::of));
    let values = [key_value, value, data_type, ttl, backend, strategy, metadata, None, None, stale_ttl, jitter];
    let mut repeated = [false; set::FIELDS];
    repeated[..7].copy_from_slice(&all_repeated[..7]);
    let set = set::build(&mut Fields { whole, values, repeated, others }, location, limits, None);
    let is_raw = raw[14] == Some("true");
    let structure = Kind::ALL.into_iter().find(|kind| {
        let name = raw[15].and_then(|name| name.strip_prefix('"')?.strip_suffix('"'));
        name.is_some() && kind.structure() == name
    });
    match set.and_then(|set| match structure {
        _ if !terms.takes_bytes => Ok(set),
        Some(kind) => members(set, kind, location),
        None if is_raw => unquoted(set, location),
        None => Ok(set),
    }) {
        Ok(mut set) if faults.is_empty() => {
            if raw[3].is_some_and(|ttl| !body::is_given(ttl)) {
                set.ttl = Ttl::Never;
            }
            if let (Ttl::Millis(ttl), Some(since)) = (set.ttl, exported_at.or(terms.exported_at_ms)) {
                // A clock that is ahead has exported it just now.
                match ttl.checked_sub(terms.now_ms.saturating_sub(since)) {
                    None | Some(0) => return Ok(ImportPiece::Expired),
                    Some(left) => set.ttl = Ttl::Millis(left),
                }
            }
            if raw[11] == Some("\"config\"") {
                set.strategy = None;
            }
            let is_exported = exported_at.is_some() || raw[11].is_some();
            Ok(ImportPiece::Item(Box::new(ImportItem { set, history, is_exported })))
        }
        Ok(_) => Err(ItemFault { key, error: ApiError::Invalid(faults) }),
        Err(ApiError::Invalid(mut all)) => {
            all.append(&mut faults);
            Err(ItemFault { key, error: ApiError::Invalid(all) })
        }
        Err(error) => Err(ItemFault { key, error }),
    }
}

/// An item whose value is not the JSON string that stands for it, but its text or the bytes of its base64.
fn unquoted<'a>(set: SetRequest<'a>, location: &Location<'_>) -> Result<SetRequest<'a>, ApiError> {
    let kind = if set.data_type == Kind::Binary { Kind::Bytes } else { Kind::Text };
    let fault = || location.fault("value_error", &["raw"], "Only text, or `binary`, can stand for raw bytes");
    let bytes = kind.from_json(&set.value).map(Cow::into_owned).ok_or_else(|| ApiError::invalid(fault()))?;
    let (data_type, value) = Kind::of(&bytes);
    Ok(SetRequest { value: value.to_vec().into(), data_type, ..set })
}

/// An item whose value is not the JSON that stands for it, but members.
fn members<'a>(set: SetRequest<'a>, kind: Kind, location: &Location<'_>) -> Result<SetRequest<'a>, ApiError> {
    let fault =
        || location.fault("value_error", &["structure"], "The value does not have the form of such a structure");
    let value = kind.from_json(&set.value).map(Cow::into_owned).ok_or_else(|| ApiError::invalid(fault()))?;
    Ok(SetRequest { value: value.into(), data_type: kind, ..set })
}

fn history(
    raw: &[Option<&str>; NAMES_LENGTH],
    location: &Location<'_>,
    now_ms: u64,
    faults: &mut Vec<FieldFault>,
) -> Option<History> {
    let given = |n: usize| raw[n].filter(|raw| body::is_given(raw));
    let [created, accessed, count] = [given(7), given(8), given(9)];
    if created.is_none() && accessed.is_none() && count.is_none() {
        return None;
    }
    let created = time(raw[7], "created_at", location, faults);
    let accessed = time(raw[8], "accessed_at", location, faults);
    let count = count.map(|raw| word::number(raw, location, &["access_count"], 0, u64::MAX));
    let access_count = match count {
        Some(Err(fault)) => {
            faults.push(fault);
            0
        }
        Some(Ok(count)) => count,
        None => 0,
    };
    let created_at_ms = created.or(accessed).unwrap_or(now_ms);
    Some(History { created_at_ms, accessed_at_ms: accessed.unwrap_or(created_at_ms), access_count })
}

/// The time in a field, if it is given.
fn time(raw: Option<&str>, name: &'static str, location: &Location<'_>, faults: &mut Vec<FieldFault>) -> Option<u64> {
    let raw = raw.filter(|raw| body::is_given(raw))?;
    stamp(raw, location, name).map_err(|fault| faults.push(fault)).ok()
}

fn stamp(raw: &str, location: &Location<'_>, name: &'static str) -> Result<u64, FieldFault> {
    let text = word::string(raw, location, &[name])?;
    parse_stamp(&text).ok_or_else(|| {
        let msg = "Input should be a valid datetime, as 2026-01-02T03:04:05.678Z";
        location.fault("datetime_parsing", &[name], msg).with_text(&text)
    })
}

#[cfg(test)]
mod tests;
