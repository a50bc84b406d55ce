//! Decides which setting a name stands for, and which settings are too important to be overlooked.
//!
//! Other programs share the environment and often the `.env` file, so a name is only taken for ours if it is unlikely to
//! be theirs.

use strsim::damerau_levenshtein;

use super::{
    parse,
    variables::{VARIABLES, Variable},
};

/// The most edits by which a misspelt `CACHE_` name differs from a setting. Three would include applications' names, such
/// as `CACHE_MAX_AGE`.
const TYPO_EDITS_MAX: usize = 2;

/// The settings that count only in upper case. Applications use these names too, and their values would open the router.
const CASE_SENSITIVE: [&str; 3] = ["HOST", "PORT", "ALLOWED_ORIGINS"];

/// The boolean settings that turn a protection on.
const SWITCHES: [&str; 6] = [
    "CACHE_AUTH_ENABLED",
    "CACHE_ENCRYPTION_ENABLED",
    "CACHE_STRICT_HOSTS",
    "RINGHOLD_HEALTH_TLS",
    "RINGHOLD_PERSIST",
    "RINGHOLD_DEV_PERSIST",
];

/// The other settings without which a process is less protected.
const PROTECTIONS: [&str; 11] = [
    "CACHE_JWT_AUDIENCE",
    "CACHE_SCRIPTS_ENABLED",
    "TLS_CERT_FILE",
    "TLS_KEY_FILE",
    "TLS_CLIENT_CA_FILE",
    "REDIS_CA_FILE",
    "RINGHOLD_CLUSTER_SECRET",
    "RINGHOLD_CLUSTER_SECRET_FILE",
    "RINGHOLD_INTERNAL_CERT_FILE",
    "RINGHOLD_INTERNAL_KEY_FILE",
    "RINGHOLD_INTERNAL_CA_FILE",
];

/// The settings that decide where items are stored.
const PLACES: [&str; 11] = [
    "CACHE_BACKEND",
    "CACHE_STRATEGY",
    "CACHE_WRITE_STORE",
    "REDIS_URL",
    "REDIS_DB",
    "MEMCACHED_URL",
    "DATABASE_URL",
    "FILE_CACHE_PATH",
    "RINGHOLD_DATA",
    "RINGHOLD_SEEDS",
    "RINGHOLD_JOIN",
];

impl Variable {
    /// Returns the setting that `name` spells in another letter case, as Pydantic allows.
    pub(super) fn in_any_case(name: &str) -> Option<&'static Self> {
        Self::named(&name.to_ascii_uppercase()).filter(|variable| !CASE_SENSITIVE.contains(&variable.name))
    }

    /// Returns the setting that was probably meant by `name`, which is none itself.
    pub(super) fn misspelt_as(name: &str, value: &str) -> Option<&'static Self> {
        let name = name.to_ascii_uppercase().replace('.', "_");
        let switch = |name: &str| Self::named(&format!("{name}_ENABLED")).filter(|switch| switch.is_turned_on(value));
        if name.starts_with("CACHE_") {
            return nearest(&name, TYPO_EDITS_MAX).or_else(|| switch(&name));
        }
        // The client commands, Compose and Kubernetes have many names with this prefix, so one edit is the limit.
        let stem = name.strip_prefix("RINGHOLD_")?;
        let prefixed = [stem.to_owned(), format!("CACHE_{stem}")];
        let mut with_other_prefix = prefixed.iter().filter_map(|name| Self::named(name).or_else(|| switch(name)));
        nearest(&name, 1).or_else(|| with_other_prefix.find(|variable| variable.protects() || variable.places_data()))
    }

    /// Returns the protection or place that a malformed line tries to set, as in `set CACHE_AUTH_ENABLED=true`.
    pub(super) fn assigned_in(line: &str) -> Option<&'static Self> {
        let (before, _) = line.split_once('=').or_else(|| line.split_once(':'))?;
        let name = before.trim_end_matches(['"', '\'', ' ']).rsplit([' ', '\t', ':', '"', '\'']).next()?;
        let name = name.to_ascii_uppercase().replace('-', "_");
        let is_ours = name.starts_with("CACHE_") || name.starts_with("RINGHOLD_");
        Self::named(name.trim_start_matches('_'))
            .filter(|variable| variable.protects() || (is_ours && variable.places_data()))
    }

    /// Returns whether a process is less protected without this setting.
    pub(super) fn protects(&self) -> bool {
        SWITCHES.contains(&self.name) || PROTECTIONS.contains(&self.name)
    }

    /// Returns whether this setting decides where items are stored.
    pub(super) fn places_data(&self) -> bool {
        PLACES.contains(&self.name)
    }

    /// Returns whether `value` turns on the protection that this setting switches.
    pub(super) fn is_turned_on(&self, value: &str) -> bool {
        SWITCHES.contains(&self.name) && parse::boolean(value) == Some(true)
    }

    /// Returns whether ignoring `value` would weaken a protection or misplace data.
    pub(super) fn must_not_ignore(&self, value: &str) -> bool {
        let is_default = value.is_empty()
            || value == self.default
            || parse::boolean(value).is_some_and(|value| Some(value) == parse::boolean(self.default));
        !is_default && (self.protects() || self.places_data())
    }
}

/// Says that a `CACHE_` name is no setting, and suggests one.
pub(super) fn no_such(name: &str) -> String {
    match nearest(name, TYPO_EDITS_MAX + 1) {
        Some(other) => format!("no setting of ringhold; did you mean {}?", other.name),
        None => "no setting of ringhold; `ringhold settings` lists them".to_owned(),
    }
}

/// Returns the variable with the most similar name, if it differs by at most `edits_max` characters.
fn nearest(name: &str, edits_max: usize) -> Option<&'static Variable> {
    let distances = VARIABLES.iter().map(|variable| (damerau_levenshtein(name, variable.name), variable.name));
    distances.min().filter(|(distance, _)| *distance <= edits_max).and_then(|(_, name)| Variable::named(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_name_only_settings() {
        for name in [&CASE_SENSITIVE[..], &SWITCHES, &PROTECTIONS, &PLACES].concat() {
            assert!(Variable::named(name).is_some(), "{name}");
        }
    }
}
