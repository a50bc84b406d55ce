//! Fields and values as people type them, in a document or on the command line.

use crate::{
    cluster::{Field, Kind, Section},
    units,
};

/// The size below which a number without a unit was probably meant as mebibytes.
const PLAUSIBLE_BYTES_MIN: u64 = 1 << 20;
/// The limit on one value below which a number without a unit is probably a mistake.
const PLAUSIBLE_VALUE_BYTES_MIN: u64 = 128;

impl Field {
    /// Returns the field's name on the command line, such as `max_items`, `quota.max_items` or `cluster.min_in_sync`.
    pub fn qualified_name(self) -> String {
        match self.section() {
            Section::Cluster => format!("cluster.{}", self.name()),
            Section::Quota => format!("quota.{}", self.name()),
            Section::Namespace | Section::Cache => self.name().to_owned(),
        }
    }

    /// Returns whether the field is a size in bytes.
    pub fn is_size(self) -> bool {
        self.kind() == Kind::Bytes
    }

    /// Returns whether the field is a duration in seconds.
    pub fn is_duration(self) -> bool {
        self.kind() == Kind::Seconds
    }

    /// Returns the form of the field's values for a help text, such as `SIZE` or `true|false`.
    pub fn placeholder(self) -> String {
        match self.kind() {
            Kind::Bytes => "SIZE".to_owned(),
            Kind::Count => "NUMBER".to_owned(),
            Kind::Seconds => "TIME".to_owned(),
            Kind::Switch => "true|false".to_owned(),
            Kind::Word => self.words().join("|"),
            Kind::Flags => "FLAGS".to_owned(),
        }
    }

    /// Parses a value. The error is a sentence that describes the valid values.
    pub fn read(self, text: &str) -> Result<u64, String> {
        self.missing_unit(text).map_or(Ok(()), Err)?;
        self.parse(text).map_err(|valid| format!("{} cannot be {text:?}; give {valid}", self.name()))
    }

    /// Returns a message if `text` is a size without a unit, and so small that the unit was probably forgotten.
    pub fn missing_unit(self, text: &str) -> Option<String> {
        let is_bare = !text.contains(|letter: char| letter.is_ascii_alphabetic());
        let size = units::parse_size(text).filter(|size| is_bare && self.needs_unit(*size))?;
        Some(format!("{} needs a unit; write {size}MiB, or {size}B if you do mean bytes", self.name()))
    }

    /// Returns a value as [`Self::read`] accepts it.
    pub fn typed(self, value: u64) -> String {
        let text = self.text(value);
        if self.missing_unit(&text).is_some() { text + "B" } else { text }
    }

    /// Returns whether a value is a size that is accepted only with a unit.
    pub(super) fn needs_unit(self, value: u64) -> bool {
        let plausible = if self == Self::QuotaValueSize { PLAUSIBLE_VALUE_BYTES_MIN } else { PLAUSIBLE_BYTES_MIN };
        self.is_size() && (1..plausible).contains(&value)
    }
}
