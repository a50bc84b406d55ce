//! Parses the raw settings into typed values, and collects the errors.

use std::{ops::RangeInclusive, str::FromStr, time::Duration};

use super::{
    error::SettingError,
    given::{Given, Origin},
    parse,
    variables::{Role, Variable},
};
use crate::units;

/// Reads the variables of a [`Given`] by name. For an invalid value it records an error and returns the default, so
/// that reading can continue.
pub(crate) struct Reader<'a> {
    given: &'a Given,
    role: Role,
    pub(crate) errors: Vec<SettingError>,
}

impl<'a> Reader<'a> {
    pub(crate) const fn new(given: &'a Given) -> Self {
        Self { given, role: Role::Show, errors: Vec::new() }
    }

    /// Creates a reader that begins with the errors in the sources, except those of credentials that `role` does not use.
    pub(crate) fn for_role(role: Role, given: &'a Given) -> Self {
        let mut reader = Self { role, ..Self::new(given) };
        let used = given.unreadable.iter().filter(|(name, _)| reader.uses(name));
        reader.errors = used.map(|(_, error)| error.clone()).collect();
        reader
    }

    /// Returns false if `name` is a credential or a backend's URL that has no effect on this process.
    pub(crate) fn uses(&self, name: &str) -> bool {
        match name {
            "CACHE_API_KEY" | "CACHE_JWT_SECRET" | "CACHE_JWT_PREVIOUS_SECRET" => {
                let (switch, _) = self.given.get(Self::variable("CACHE_AUTH_ENABLED"));
                self.role != Role::Node && parse::boolean(switch) == Some(true)
            }
            "REDIS_PASSWORD" => self.role != Role::Router && self.is_given("REDIS_URL"),
            "REDIS_URL" | "DATABASE_URL" | "CACHE_ENCRYPTION_KEY" => self.role != Role::Router,
            _ => true,
        }
    }

    /// Reads the variable `name` with the given parser.
    pub(crate) fn parsed<T>(&mut self, name: &'static str, parse: impl Fn(&str) -> Option<T>) -> T {
        let variable = Self::variable(name);
        let (text, origin) = self.given.get(variable);
        if let Some(value) = parse(text) {
            return value;
        }
        self.keep(SettingError::new(name, text, variable.expected, &origin));
        parse(variable.default).expect("every default is a value of its variable, as a test reads them all")
    }

    /// Like [`Self::parsed`], but returns `None` if the variable has neither a value nor a default.
    pub(crate) fn optional<T>(&mut self, name: &'static str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        self.parsed(name, |text| if text.is_empty() { Some(None) } else { parse(text).map(Some) })
    }

    pub(crate) fn boolean(&mut self, name: &'static str) -> bool {
        self.parsed(name, parse::boolean)
    }

    pub(crate) fn integer(&mut self, name: &'static str, range: RangeInclusive<u64>) -> u64 {
        self.parsed(name, |text| parse::integer(text).filter(|number| range.contains(number)))
    }

    /// Like [`Self::integer`], but returns a `usize`.
    pub(crate) fn count(&mut self, name: &'static str, range: RangeInclusive<u64>) -> usize {
        usize::try_from(self.integer(name, range)).unwrap_or(usize::MAX)
    }

    /// Reads a size in bytes, given as a number or with a unit.
    pub(crate) fn size(&mut self, name: &'static str, range: RangeInclusive<u64>) -> u64 {
        self.parsed(name, |text| units::parse_size(text).filter(|bytes| range.contains(bytes)))
    }

    /// Like [`Self::size`], but returns a `usize`.
    pub(crate) fn length(&mut self, name: &'static str, range: RangeInclusive<u64>) -> usize {
        usize::try_from(self.size(name, range)).unwrap_or(usize::MAX)
    }

    /// Reads whole seconds, given as a number or with units.
    pub(crate) fn seconds(&mut self, name: &'static str, range: RangeInclusive<u64>) -> u64 {
        self.parsed(name, |text| units::parse_seconds(text).filter(|seconds| range.contains(seconds)))
    }

    /// Reads a duration, given as a number of milliseconds or with units.
    pub(crate) fn millis(&mut self, name: &'static str, range: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(self.parsed(name, |text| units::parse_millis(text).filter(|ms| range.contains(ms))))
    }

    /// Reads one of a fixed set of names, ignoring case.
    pub(crate) fn word<T: FromStr>(&mut self, name: &'static str) -> T {
        self.parsed(name, |text| text.to_ascii_lowercase().parse().ok())
    }

    /// Records an error for a value that is well formed but not acceptable. `expected` says what is required.
    pub(crate) fn refuse(&mut self, name: &'static str, expected: &str) {
        let (text, origin) = self.given.get(Self::variable(name));
        self.keep(SettingError::new(name, text, expected, &origin));
    }

    /// Records an error once, even if several roles read the variable.
    fn keep(&mut self, error: SettingError) {
        if !self.errors.contains(&error) {
            self.errors.push(error);
        }
    }

    /// Returns whether the user has set `name` explicitly, even to its default value.
    pub(crate) fn is_given(&self, name: &'static str) -> bool {
        self.given.get(Self::variable(name)).1 != Origin::Default
    }

    /// Returns whether `name` was given on the command line.
    pub(crate) fn is_flag(&self, name: &'static str) -> bool {
        self.given.get(Self::variable(name)).1 == Origin::Flag
    }

    fn variable(name: &'static str) -> &'static Variable {
        Variable::named(name).expect("the names read are those of the table, as a test reads them all")
    }
}
