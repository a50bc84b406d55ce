//! The oracle's state: the expected values of all keys, and the violations found so far.

use std::collections::BTreeMap;

use super::{
    counters::Counters,
    options::{Options, Placement},
    races::Races,
    registers::Registers,
    stats::Stats,
    violation::{Violation, ViolationKind},
};

/// The number of violations that are kept with their details. Further violations are only counted.
const DETAILS_MAX: usize = 20;

/// The oracle's state. It is kept under a single lock, so that all checks see the operations in the same order.
#[derive(Debug)]
pub struct Book {
    /// The state of the keys with one writer at a time.
    pub registers: Registers,
    /// The state of the keys that are incremented.
    pub counters: Counters,
    /// The state of the keys that clients race to create.
    pub races: Races,
    /// The load's statistics.
    pub stats: Stats,
    /// The first violations, with their details.
    pub violations: Vec<Violation>,
    /// The number of violations of each kind.
    pub violation_counts: BTreeMap<ViolationKind, u64>,
}

impl Book {
    /// Creates the state for a load that has not written any key yet.
    pub fn new(options: &Options, placement: Placement) -> Self {
        Self {
            registers: Registers::new(options.registers).evicting(options.evicts),
            counters: Counters::new(options.counters),
            races: Races::default(),
            stats: Stats::new(placement.ranges()),
            violations: Vec::new(),
            violation_counts: BTreeMap::new(),
        }
    }

    /// Records a violation for `key` if `checked` is an error.
    pub fn judge(&mut self, key: impl FnOnce() -> String, checked: Result<(), Violation>) {
        let Err(violation) = checked else { return };
        let violation = Violation { key: key(), ..violation };
        *self.violation_counts.entry(violation.kind).or_default() += 1;
        if self.violations.len() < DETAILS_MAX {
            eprintln!("violation: {violation}");
            self.violations.push(violation);
        }
    }
}

/// Builds the names of a load's keys from a common prefix.
#[derive(Clone, Copy, Debug)]
pub struct Names(pub &'static str);

impl Names {
    /// Returns the key name of the register with this number. A register is a key with one writer at a time.
    pub fn register(self, key: u32) -> String {
        format!("{}r-{key}", self.0)
    }

    /// Returns the key of a counter.
    pub fn counter(self, key: usize) -> String {
        format!("{}c-{key}", self.0)
    }

    /// Returns the name of the key with this number among those that clients race to create with `if_absent`.
    pub fn race(self, key: u32) -> String {
        format!("{}a-{key}", self.0)
    }
}

/// Returns the value for write number `n` of the register `name`. It contains both, and is padded to `bytes`.
pub fn value_of(name: &str, n: u32, bytes: usize) -> String {
    let mut value = format!("{name}#{n}#");
    while value.len() < bytes {
        value.push('.');
    }
    value
}

/// Returns the write number in a register's value, or `None` if the value does not belong to the register `name`.
pub fn number_in(value: &str, name: &str) -> Option<u32> {
    value.strip_prefix(name)?.strip_prefix('#')?.split('#').next()?.parse().ok()
}

/// Returns the string or number after the first `"name":` in a response body, without parsing the JSON. This is safe
/// for the load's requests, because their responses contain each field name before any client-supplied text.
pub fn json_field<'a>(body: &'a str, name: &str) -> Option<&'a str> {
    let at = body.find(&format!("\"{name}\":"))? + name.len() + 3;
    let text = &body[at..];
    match text.strip_prefix('"') {
        Some(text) => text.split('"').next(),
        None => text.split([',', '}', ']']).next(),
    }
}
