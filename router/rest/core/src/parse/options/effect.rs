//! The settings that are in effect for an item, from the request's known names, its headers and the configuration.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    panic::AssertUnwindSafe,
};

use ringhold_model::{Version, key::NO_NAMESPACE, wire::Condition};
use ringhold_router_core::Shared;

use super::{Given, Kind, Purpose, Row, Setting, Written, table::ON};
use crate::{
    json,
    parse::names::{Names, is_compound_lifetime},
};

/// The rest of the request in which unknown names occur.
pub(crate) struct Surroundings<'r> {
    /// The source of the configuration. It is only read, so the exported [`Names`] stays unwind safe.
    shared: AssertUnwindSafe<&'r Shared>,
    namespace: &'r str,
    /// The conditions in the headers, if the endpoint applies them.
    conditions: &'r [Condition],
    pub(in crate::parse) query: Option<&'r str>,
    /// The body, if it is an item or a list of items.
    pub(in crate::parse) body: &'r [u8],
}

impl<'r> Surroundings<'r> {
    pub(crate) const fn new(shared: &'r Shared, namespace: &'r str, query: Option<&'r str>) -> Self {
        Self { shared: AssertUnwindSafe(shared), namespace, conditions: &[], query, body: &[] }
    }

    pub(crate) const fn with_conditions(self, conditions: &'r [Condition]) -> Self {
        Self { conditions, ..self }
    }

    pub(crate) const fn with_body(self, body: &'r [u8]) -> Self {
        Self { body, ..self }
    }
}

impl fmt::Debug for Surroundings<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Surroundings").field("namespace", &self.namespace).finish_non_exhaustive()
    }
}

/// The settings in effect for one item, or for a request without items.
pub(super) struct Effect {
    purpose: Purpose,
    settings: HashSet<Setting>,
    /// The first value of each kind.
    values: HashMap<Kind, String>,
    /// Whether the request gives a TTL in its right place.
    has_ttl: bool,
    /// Whether the item has the field `ttl`, which may be null.
    has_ttl_field: bool,
    /// Whether the item was copied from a response or an export, which its `version` shows.
    is_echo: bool,
}

impl Effect {
    /// Returns the effect for each item of a body that is a list, or otherwise the only one.
    pub(super) fn of_items(names: &Names<'_>, query: Option<&str>, body: &[u8]) -> Vec<Self> {
        let (in_query, body) = (applied(&Given::parameters(query), names.query), json::utf8(body).unwrap_or_default());
        let items_max = names.surroundings.map_or(0, |around| around.shared.options.limits.batch_items);
        match json::list(body, items_max) {
            Ok((items, _)) => items.iter().map(|item| Self::of(names, &in_query, item.raw)).collect(),
            Err(_) => vec![Self::of(names, &in_query, body)],
        }
    }

    fn of(names: &Names<'_>, in_query: &[Setting], item: &str) -> Self {
        let members = Given::members(item);
        let settings = [in_query, &applied(&members, names.body)].concat();
        let is_version = |given: &Given<'_>| match given.value {
            Written::Json(raw) => given.name == "version" && raw.trim_matches('"').parse::<Version>().is_ok(),
            Written::Text(_) => false,
        };
        let mut effect = Self {
            purpose: names.purpose,
            has_ttl: settings.iter().any(|(kind, _)| *kind == Kind::Ttl),
            has_ttl_field: members.iter().any(|given| given.name == "ttl"),
            is_echo: members.iter().any(is_version),
            settings: HashSet::new(),
            values: HashMap::new(),
        };
        effect.add(settings);
        if let Some(surroundings) = names.surroundings {
            effect.complete(surroundings);
        }
        effect
    }

    /// Adds the conditions in the headers, and the defaults of the options that the request leaves out.
    fn complete(&mut self, Surroundings { shared, namespace, conditions, .. }: &Surroundings<'_>) {
        self.add(conditions.iter().filter_map(|condition| match condition {
            Condition::Absent => Some((Kind::IfAbsent, ON.to_owned())),
            Condition::Present => Some((Kind::IfVersion, "*".to_owned())),
            Condition::OneOf(versions) if versions.len() == 1 => Some((Kind::IfVersion, versions[0].to_string())),
            _ => None,
        }));
        let view = shared.view.load();
        let backend = self.value(Kind::Backend).and_then(|name| name.parse().ok()).unwrap_or(view.default_backend());
        let (config, _) = view.state.config_of(view.namespace(namespace).unwrap_or(NO_NAMESPACE), backend);
        for (kind, default) in [
            (Kind::Namespace, *namespace),
            (Kind::Backend, backend.as_str()),
            (Kind::Strategy, config.strategy.as_str()),
            (Kind::Ttl, &config.default_ttl.to_string()),
        ] {
            if self.value(kind).is_none() {
                self.add([(kind, default.to_owned())]);
            }
        }
    }

    fn add(&mut self, settings: impl IntoIterator<Item = Setting>) {
        for (kind, value) in settings {
            self.values.entry(kind).or_insert_with(|| value.clone());
            self.settings.insert((kind, value));
        }
    }

    fn value(&self, kind: Kind) -> Option<&str> {
        self.values.get(&kind).map(String::as_str)
    }

    /// Returns whether the outcome is the same without `setting`, which was given under the unknown `name`.
    pub(super) fn covers(&self, setting: &Setting, name: &str) -> bool {
        match setting.0 {
            _ if self.settings.contains(setting) => true,
            // Responses have `expires_at` beside `ttl`, and the dumps of other tools have similar pairs.
            Kind::Ttl if name == "expires_at" || self.purpose == Purpose::Import => self.has_ttl || self.has_ttl_field,
            Kind::Ttl => self.has_ttl && is_compound_lifetime(name),
            // These describe the existing item, which `touch` and `incr` do not replace.
            Kind::Strategy | Kind::Tag | Kind::StaleTtl
                if self.is_echo && matches!(self.purpose, Purpose::Touch | Purpose::Incr) =>
            {
                true
            }
            // The rows of a key listing have `tags`.
            Kind::Tag => self.is_echo && self.purpose == Purpose::Import && name == "tags",
            Kind::StaleTtl | Kind::TtlJitter => self.value(Kind::Ttl) == Some("0"),
            // A write that only creates an item has nothing to keep.
            Kind::KeepTtl | Kind::KeepType => self.value(Kind::IfAbsent).is_some(),
            _ => false,
        }
    }
}

/// Returns the settings of those options that have one of the `known` names.
fn applied(all: &[Given<'_>], known: &[&str]) -> Vec<Setting> {
    let known = all.iter().filter(|given| known.contains(&&*given.name));
    known.filter_map(|given| Some(Row::of(&given.name)?.settings(given, true))).flatten().collect()
}
