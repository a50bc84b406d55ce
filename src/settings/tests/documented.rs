//! Tests that the reference file matches the table of variables, and generates the manual's tables from it.

use std::collections::BTreeMap;

use ringhold_harness::manual::assert_generated;

use super::{Role, VARIABLES, Variable};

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
fn the_manual_describes_every_setting() {
    let mut page = String::new();
    for (title, readers) in [
        ("nodes", (true, false)),
        ("routers", (false, true)),
        ("nodes and routers", (true, true)),
        ("the local cluster", (false, false)),
    ] {
        page += &format!(
            "\n## Settings of {title}\n\n| setting | default | meaning | values |\n| --- | --- | --- | --- |\n"
        );
        let is_read = |roles: &[Role]| (roles.contains(&Role::Node), roles.contains(&Role::Router)) == readers;
        page.extend(VARIABLES.iter().filter(|variable| is_read(variable.roles)).map(row));
    }
    assert_generated("docs/reference/settings.md", &page);
}

fn row(Variable { name, default, help, expected, .. }: &Variable) -> String {
    let default = if default.is_empty() { String::new() } else { format!("`{default}` ") };
    format!("| `{name}` | {default}| {help}. | {expected} |\n")
}
