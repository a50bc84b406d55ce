//! Converts the JSON value of an imported item back into the raw bytes or the structure that it represents.

use std::borrow::Cow;

use ringhold_model::{
    members::members,
    structure::STRUCTURE_BYTES_MAX,
    value::{Kind, StructureFault},
};

use crate::{
    endpoints::set::request::SetRequest,
    error::{ApiError, Location},
    parse::{limits::Limits, value::check_size},
};

/// The form in which a value is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// The JSON text is stored as it is.
    Json,
    /// The JSON string's text is stored, or its decoded bytes if it is base64.
    Raw,
    /// The value is stored as a structure of this kind.
    Structure(Kind),
}

impl Form {
    /// Returns the form that an item's unparsed `raw` and `structure` fields select.
    pub(super) fn of(is_raw: Option<&str>, structure: Option<&str>) -> Self {
        let name = structure.and_then(|name| name.strip_prefix('"')?.strip_suffix('"'));
        match Kind::ALL.into_iter().find(|kind| name.is_some() && kind.structure() == name) {
            Some(kind) => Self::Structure(kind),
            None if is_raw == Some("true") => Self::Raw,
            None => Self::Json,
        }
    }

    /// Converts an item's value, and checks its size as the Redis port would.
    pub(super) fn decode<'a>(
        self,
        set: SetRequest<'a>,
        location: &Location<'_>,
        limits: &Limits,
    ) -> Result<SetRequest<'a>, ApiError> {
        let (data_type, value) = match self {
            Self::Json => return check_size(&set.value, limits).map(|()| set),
            Self::Raw => raw_bytes(&set, location, limits)?,
            Self::Structure(kind) => (kind, structure(kind, &set.value, location, limits)?),
        };
        Ok(SetRequest { value: value.into(), data_type, ..set })
    }
}

fn raw_bytes(set: &SetRequest<'_>, location: &Location<'_>, limits: &Limits) -> Result<(Kind, Vec<u8>), ApiError> {
    let kind = if set.data_type == Kind::Binary { Kind::Bytes } else { Kind::Text };
    let fault = || location.fault("value_error", &["raw"], "Only text, or `binary`, can stand for raw bytes");
    let bytes = kind.from_json(&set.value).map(Cow::into_owned).ok_or_else(|| ApiError::invalid(fault()))?;
    check_size(&bytes, limits)?;
    let (kind, value) = Kind::of(&bytes);
    Ok((kind, value.to_vec()))
}

fn structure(kind: Kind, json: &[u8], location: &Location<'_>, limits: &Limits) -> Result<Vec<u8>, ApiError> {
    let value = kind.members_from_json(json).map_err(|fault| match fault {
        StructureFault::Form => {
            let msg = "The value does not have the form of such a structure";
            ApiError::invalid(location.fault("value_error", &["structure"], msg))
        }
        StructureFault::TooLarge => {
            ApiError::TooLarge(format!("The structure is larger than {STRUCTURE_BYTES_MAX} bytes"))
        }
    })?;
    for member in members(&value).flatten() {
        // A list's positions and a sorted set's scores are internal, so the value size limit does not apply to them.
        if kind != Kind::Sequence {
            check_size(member.name, limits)?;
        }
        if kind != Kind::SortedSet {
            check_size(member.value, limits)?;
        }
    }
    Ok(value)
}
