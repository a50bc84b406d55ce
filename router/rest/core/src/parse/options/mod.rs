//! Finds misplaced options: names that select a namespace, backend, strategy, tag, lifetime, write condition or filter
//! elsewhere in the API, and that a lenient endpoint does not take where they stand.
//!
//! An option is refused only if ignoring it would change the outcome. To decide that, both the misplaced option and the
//! options that the request has in their right places are reduced to [`Setting`]s and compared. Nothing here runs for a
//! request without unknown names.
//!
//! Reading order: `table` (the names) → `purpose` (the endpoints) → `effect` (the settings in effect) → this file.

mod effect;
mod purpose;
mod table;

use std::{borrow::Cow, cell::LazyCell};

use self::{
    effect::Effect,
    table::{Kind, Row, Setting},
};
use super::{
    names::{Names, UNKNOWN_NAMES_MAX},
    query,
};
use crate::{
    error::{FieldFault, Location},
    json::{self, Member},
};

pub(crate) use self::{effect::Surroundings, purpose::Purpose, table::is_option};

/// The maximum number of parameters of a query string, or of members of an object, that are searched for options.
const NAMES_MAX: usize = 1_000;

/// A query parameter or a member of an object.
pub(super) struct Given<'a> {
    pub(super) name: Cow<'a, str>,
    pub(super) value: Written<'a>,
}

/// A value as the client has written it.
pub(super) enum Written<'a> {
    /// The decoded text of a query parameter, or `None` if it has no `=`.
    Text(Option<Cow<'a, str>>),
    /// The raw JSON of a member.
    Json(&'a str),
}

impl<'a> Given<'a> {
    pub(super) fn member((name, value): &Member<'a>) -> Self {
        Self { name: json::unescape(name).unwrap_or_default(), value: Written::Json(value.raw) }
    }

    /// Returns the members of a JSON object, or none for any other text.
    pub(super) fn members(object: &'a str) -> Vec<Self> {
        json::members(object, NAMES_MAX).unwrap_or_default().0.iter().map(Self::member).collect()
    }

    pub(super) fn parameters(query: Option<&'a str>) -> Vec<Self> {
        let decoded = |text| query::decoded(text).unwrap_or(Cow::Borrowed(text));
        let parameter = |pair: &'a str| {
            let (name, value) = pair.split_once('=').map_or((pair, None), |(name, value)| (name, Some(value)));
            Self { name: decoded(name), value: Written::Text(value.map(decoded)) }
        };
        query.unwrap_or_default().split('&').filter(|pair| !pair.is_empty()).take(NAMES_MAX).map(parameter).collect()
    }

    /// Makes an error echo the value.
    pub(super) fn echoed_in(&self, fault: FieldFault) -> FieldFault {
        match &self.value {
            Written::Text(text) => fault.with_text(text.as_deref().unwrap_or_default()),
            Written::Json(raw) => fault.with_raw(raw),
        }
    }
}

/// Says how to get the effect of the option `name`, if it is one that matters to the endpoint.
pub(super) fn advice(names: &Names<'_>, name: &str) -> Option<&'static str> {
    let kind = Row::of(name)?.kind;
    names.purpose.depends_on(kind, names).then(|| names.purpose.advice(kind))
}

/// Returns the errors for the `unknown` names at `location` of a lenient endpoint. `items` is the JSON object, or the
/// list of objects, to which they apply.
pub(super) fn faults(
    names: &Names<'_>,
    unknown: &[Given<'_>],
    location: &Location<'_>,
    (query, items): (Option<&str>, &[u8]),
) -> Vec<FieldFault> {
    let effects = LazyCell::new(|| Effect::of_items(names, query, items));
    let fault = |given: &Given<'_>| {
        if matches!(given.value, Written::Json("null")) {
            return None;
        }
        let Some(row) = Row::of(&given.name).filter(|row| names.purpose.depends_on(row.kind, names)) else {
            return names.reports_misspellings(location).then(|| names.fault(&given.name, location)).flatten();
        };
        let hint = names.hint(&given.name, location);
        let is_near_miss = hint.is_some() && names.reports_misspellings(location);
        let is_dropped = |setting: &Setting| effects.iter().any(|effect| !effect.covers(setting, &given.name));
        // Without the request's surroundings, the namespace and the configuration in effect are unknown.
        let can_judge = hint.is_some() || names.surroundings.is_some();
        (can_judge && row.settings(given, is_near_miss).iter().any(is_dropped)).then(|| {
            let hint = hint.unwrap_or_else(|| format!("; {}", names.purpose.advice(row.kind)));
            names.refusal(&given.name, location, &hint)
        })
    };
    let faults = unknown.iter().filter_map(|given| Some(given.echoed_in(fault(given)?)));
    faults.take(UNKNOWN_NAMES_MAX).collect()
}
