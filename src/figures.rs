//! Formats the API's numbers for people, by the names of their fields: sizes and times get units, and percentages and
//! rates are rounded. Only a terminal gets units, so that scripts keep reading plain numbers.

use std::io::{IsTerminal, stdout};

use crate::units::{bytes, span};

/// Returns whether standard output is a terminal. Unit tests check the piped form, wherever they run.
pub(crate) fn is_for_people() -> bool {
    !cfg!(test) && stdout().is_terminal()
}

/// Formats the number `text` in the field with the dotted `path` for standard output. Returns `None` if it must be shown as
/// it is, as the value and the metadata of an item must.
pub(crate) fn figure(path: &str, text: &str) -> Option<String> {
    if path.split('.').any(|name| matches!(name, "value" | "metadata")) {
        return None;
    }
    is_for_people().then(|| for_people(path, text)).flatten().or_else(|| rounded(text))
}

/// Rounds a number to two decimals. Returns `None` for a whole number and for any other text.
fn rounded(text: &str) -> Option<String> {
    let number: f64 = text.parse().ok().filter(|_| text.contains(['.', 'e']))?;
    Some(format!("{number:.2}"))
}

/// Formats the number `text`, which is the value of the field with the dotted `path`. Returns `None` if it is not a number
/// or has no better form, as with ids and versions.
pub(crate) fn for_people(path: &str, text: &str) -> Option<String> {
    let number: f64 = text.parse().ok().filter(|number: &f64| number.is_finite() && *number >= 0.0)?;
    let name = path.rsplit('.').next().unwrap_or(path);
    let has = |words: &[&str]| name.split('_').any(|word| words.contains(&word));
    // Among the causes of evictions, `max_memory` names a count.
    let is_cause = path.contains("evictions.");
    Some(match name {
        _ if is_cause => grouped(number),
        "max_memory" | "max_items" | "fill_bytes_per_s" if number == 0.0 => "no limit".to_owned(),
        "remove_after_s" if number == 0.0 => "never".to_owned(),
        "default_ttl" if number == 0.0 => "no expiry".to_owned(),
        "hit_rate" | "recent_hit_rate" | "miss_rate" => format!("{number:.1} %"),
        _ if has(&["percent"]) => format!("{number:.1} %"),
        _ if has(&["bytes", "memory", "size"]) || name == "larger_than" => bytes(number as u64),
        _ if has(&["us"]) || path.contains("_us.") => microseconds(number),
        _ if has(&["ttl", "seconds"]) || name == "cleanup_interval" || name.ends_with("_after_s") => {
            span(number as u64)
        }
        _ if number.fract() != 0.0 && number < 100.0 => format!("{number:.2}"),
        _ if has(COUNTS) || number.fract() != 0.0 => grouped(number),
        _ => return None,
    })
}

/// The words in the names of fields that count something.
const COUNTS: &[&str] = &[
    "items",
    "count",
    "hits",
    "misses",
    "reads",
    "writes",
    "sets",
    "deletes",
    "evictions",
    "evicted",
    "expired",
    "deleted",
    "invalidated",
    "cleared",
    "lost",
    "unknown",
    "operations",
    "requests",
    "errors",
    "second",
];

fn microseconds(number: f64) -> String {
    match number {
        ..1e3 => format!("{number:.0} µs"),
        ..1e6 => format!("{:.1} ms", number / 1e3),
        _ => format!("{:.2} s", number / 1e6),
    }
}

/// Formats a number as a whole one, with commas between the thousands.
fn grouped(number: f64) -> String {
    let mut text = format!("{number:.0}");
    for at in (1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(at, ',');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_gets_the_unit_of_its_field() {
        for (path, number, text) in [
            ("statistics.hit_rate", "96.05203103605659", Some("96.1 %")),
            ("total_memory_usage", "104857600", Some("100.0 MiB")),
            ("percent_of_bytes", "12.34", Some("12.3 %")),
            ("max_items", "0", Some("no limit")),
            ("evictions.max_memory", "1234567", Some("1,234,567")),
            ("latency_us.p99", "12400", Some("12.4 ms")),
            ("ops_per_second", "15000.4", Some("15,000")),
            ("operations_per_second.1m", "1234.5678901", Some("1,235")),
            ("total_items", "999", Some("999")),
            ("default_ttl", "3600", Some("1 h 0 min")),
            ("id", "482113907", None),
            ("size", "\"12\"", None),
        ] {
            assert_eq!(for_people(path, number).as_deref(), text, "{path}");
        }
    }
}
