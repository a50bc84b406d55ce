//! Writes to standard output, and formats JSON responses as human-readable tables.

mod layout;

use std::io::{self, Write};

use serde_json::value::RawValue;

use crate::{
    failure::Failure,
    fields::Fields,
    figures::{figure, is_for_people},
    terminal::{Escaping, is_terminal_control},
};

/// The control sequence that clears a terminal and moves its cursor to the top.
pub(crate) const CLEAR_SCREEN: &str = "\x1b[2J\x1b[H";

/// Writes to standard output, escaping control characters if it is a terminal. A closed pipe ends the command quietly.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    write(Escaping::new(io::stdout().lock()), text)
}

/// Writes a terminal control sequence to standard output, without escaping it.
pub(crate) fn print_control(sequence: &'static str) -> Result<(), Failure> {
    write(io::stdout().lock(), sequence)
}

fn write(mut out: impl Write, text: &str) -> Result<(), Failure> {
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(Failure::of_output)
}

pub(crate) fn print_line(text: &str) -> Result<(), Failure> {
    print(&format!("{text}\n"))
}

/// Formats an object for display: its scalar fields as a two-column table, and each list of objects as a table of its
/// own.
pub(crate) fn describe(object: &Fields<'_>) -> String {
    let mut rows = Vec::new();
    let mut lists = Vec::new();
    flatten("", object, &mut rows, &mut lists);
    let mut parts = Vec::new();
    if !rows.is_empty() {
        parts.push(pairs(rows));
    }
    for (name, items) in lists {
        parts.push(format!("{name}:\n{}", list(&items, &[])));
    }
    parts.join("\n\n")
}

fn flatten<'a>(
    prefix: &str,
    object: &Fields<'a>,
    rows: &mut Vec<(String, String)>,
    lists: &mut Vec<(String, Vec<Fields<'a>>)>,
) {
    for (name, value) in &object.0 {
        let name = escaped(name);
        let path = if prefix.is_empty() { name } else { format!("{prefix}.{name}") };
        if let Some(inner) = Fields::of(value) {
            flatten(&path, &inner, rows, lists);
        } else if let Some(items) = objects(value) {
            lists.push((path, items));
        } else {
            let text = figure(&path, value.get());
            rows.push((path, text.unwrap_or_else(|| cell(value))));
        }
    }
}

/// Parses a non-empty list of objects. Returns `None` for any other value.
fn objects(value: &RawValue) -> Option<Vec<Fields<'_>>> {
    let items: Vec<Fields<'_>> = serde_json::from_str(value.get()).ok()?;
    (!items.is_empty()).then_some(items)
}

/// Formats a list of objects as a table. `columns` selects fields by their dotted paths, and an empty slice selects
/// all. Columns that no object has are omitted.
pub(crate) fn list(items: &[Fields<'_>], columns: &[&str]) -> String {
    let rows: Vec<Vec<(String, String)>> = items.iter().map(row).collect();
    let mut paths: Vec<&str> = Vec::new();
    for (path, _) in rows.iter().flatten() {
        if !paths.contains(&path.as_str()) {
            paths.push(path);
        }
    }
    if !columns.is_empty() {
        paths = columns.iter().copied().filter(|column| paths.contains(column)).collect();
    }
    let cell_at =
        |row: &[(String, String)], path: &str| row.iter().find(|(own, _)| own == path).map(|(_, cell)| cell.clone());
    let cells = |row: &Vec<(String, String)>| paths.iter().map(|path| cell_at(row, path).unwrap_or_default()).collect();
    let heading = |path: &&str| path.trim_start_matches("statistics.").replace("operations_per_second.", "ops/s.");
    let header: Vec<_> = paths.iter().map(heading).collect();
    table(&header, rows.iter().map(cells).collect())
}

/// Formats a list of objects as a table with these columns, each a field and its heading. If the figures are plain numbers,
/// the headings are the fields' names, which give the units.
pub(crate) fn list_as(items: &[Fields<'_>], columns: &[(&str, &str)]) -> String {
    let cells = |item| {
        let row = row(item);
        let cell = |(path, _): &(&str, _)| row.iter().find(|(own, _)| own == path).map(|(_, cell)| cell.clone());
        columns.iter().map(|column| cell(column).unwrap_or_default()).collect()
    };
    let header: Vec<_> = columns.iter().map(|(path, heading)| if is_for_people() { heading } else { path }).collect();
    table(&header, items.iter().map(cells).collect())
}

/// Returns the dotted path and the text of each field. Lists of objects are omitted, and other lists are shown as JSON.
fn row(object: &Fields<'_>) -> Vec<(String, String)> {
    let (mut rows, mut lists) = (Vec::new(), Vec::new());
    flatten("", object, &mut rows, &mut lists);
    rows
}

pub(crate) fn table<H: ToString>(header: &[H], rows: Vec<Vec<String>>) -> String {
    let header = header.iter().map(|name| name.to_string().to_uppercase()).collect();
    layout::render(&[header].into_iter().chain(rows).collect::<Vec<_>>(), layout::terminal_width())
}

/// Formats names and values. They are never wrapped, because a value may be a user's text.
fn pairs(rows: Vec<(String, String)>) -> String {
    layout::render(&rows.into_iter().map(|(name, value)| vec![name, value]).collect::<Vec<_>>(), None)
}

/// Formats a value for a table cell: strings without quotes, null as a dash, and anything else as JSON. Control
/// characters are escaped, so that stored data cannot control the terminal.
pub(crate) fn cell(value: &RawValue) -> String {
    match value.get() {
        "null" => "-".to_owned(),
        text => match serde_json::from_str::<String>(text) {
            Ok(string) => escaped(&string),
            Err(_) => text.to_owned(),
        },
    }
}

/// Returns `text` with all terminal control characters escaped.
pub(crate) fn escaped(text: &str) -> String {
    text.chars().flat_map(|c| if is_terminal_control(c) { c.escape_default().collect() } else { vec![c] }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(json: &str) -> String {
        describe(&serde_json::from_str(json).unwrap())
    }

    #[test]
    fn an_object_is_shown_as_pairs_and_its_lists_as_tables() {
        let text = shown(
            r#"{"leader": 1, "ranges": {"ok": 3}, "none": [], "nodes": [{"id": 1}, {"id": 2, "at": {"zone": "eu"}}]}"#,
        );
        assert_eq!(text, " leader     1\n ranges.ok  3\n none       []\n\nnodes:\n ID  AT.ZONE\n 1\n 2   eu", "{text}");
    }

    #[test]
    fn figures_are_rounded_but_stored_values_are_not() {
        let text = shown(r#"{"hit_rate": 92.08250166333998, "gain": -1.23456, "items": 7, "value": {"pi": 3.14159}}"#);
        assert_eq!(text, " hit_rate  92.08\n gain      -1.23\n items     7\n value.pi  3.14159");
    }

    #[test]
    fn cells_show_numbers_as_they_came_and_strings_bare() {
        let raw = |text: &str| RawValue::from_string(text.to_owned()).unwrap();
        for (json, text) in
            [("1.50", "1.50"), ("\"a\"", "a"), ("null", "-"), ("[1]", "[1]"), ("\"a\\u001b[2J\"", "a\\u{1b}[2J")]
        {
            assert_eq!(cell(&raw(json)), text);
        }
    }
}
