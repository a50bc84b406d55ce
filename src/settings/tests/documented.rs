//! Tests that the reference file and the manual match the table of variables.

use std::collections::BTreeMap;

use super::{Role, VARIABLES};

/// Returns the `NAME=value` and `#NAME=value` lines of `deploy/ringhold.env`.
fn reference() -> BTreeMap<String, String> {
    let text = include_str!("../../../deploy/ringhold.env");
    let is_name = |name: &str| !name.is_empty() && name.bytes().all(|b| b.is_ascii_uppercase() || b == b'_');
    let pairs = text.lines().filter_map(|line| line.strip_prefix('#').unwrap_or(line).split_once('='));
    pairs.filter(|(name, _)| is_name(name)).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[test]
fn the_reference_file_names_every_variable_with_its_default() {
    let expected: BTreeMap<_, _> = VARIABLES.iter().map(|v| (v.name.to_owned(), v.default.to_owned())).collect();
    assert_eq!(reference(), expected);
}

#[test]
fn the_manual_has_a_row_for_every_variable_with_its_default_and_who_reads_it() {
    let page = include_str!("../../../docs/reference/settings.md");
    for variable in VARIABLES {
        let has = |role| variable.roles.contains(&role);
        let readers = match (has(Role::Node), has(Role::Router)) {
            (true, true) => "both",
            (true, false) => "node",
            (false, true) => "router",
            (false, false) => "dev",
        };
        let default = if variable.default.is_empty() { String::new() } else { format!("`{}` ", variable.default) };
        let row = format!("| `{}` | {default}| {readers} |", variable.name);
        assert!(page.contains(&row), "docs/reference/settings.md lacks a row that begins with {row}");
    }
}
