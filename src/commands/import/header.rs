//! The header of a table, and the rows below it that are not data: the headers of joined files, and the rules and footers
//! that database clients print.

use std::collections::HashSet;

use anyhow::{Result, anyhow, bail};

use super::items::{find_column, listed};

/// The remedy for a table that a database client has drawn.
pub(super) const FORMATTED: &str = "the table is formatted for reading, which does not keep the text of its cells. Write it with \
     `psql --csv`, `mysql --batch` or `sqlite3 -json`";

/// The names of a table's columns.
pub(super) struct Header {
    pub(super) line: u64,
    /// The names up to the last one that is not empty, without the blanks around them.
    pub(super) names: Vec<String>,
    /// The column of each name in the key template.
    pub(super) key_places: Vec<usize>,
    /// The names in lower case.
    folded: HashSet<String>,
    /// Whether every row so far has had a number in the first column of the key, or `None` before the first row.
    has_numeric_keys: Option<bool>,
    /// The line of the first row that has the name of the key's column in that column.
    pub(super) doubtful_line: Option<u64>,
}

impl Header {
    pub(super) fn new(line: u64, cells: &[&str], key_columns: &[String]) -> Result<Self> {
        let names = trimmed(cells);
        let mut seen = HashSet::new();
        if let Some(name) = names.iter().find(|name| !name.is_empty() && !seen.insert(**name)) {
            bail!("the header in line {line} has the column {name:?} twice; rename one");
        }
        let key_places: Option<Vec<usize>> = key_columns.iter().map(|column| find_column(&names, column)).collect();
        Ok(Self {
            line,
            key_places: key_places.ok_or_else(|| anyhow!("the header in line {line} is too long"))?,
            folded: seen.iter().map(|name| name.to_lowercase()).collect(),
            names: names.into_iter().map(str::to_owned).collect(),
            has_numeric_keys: None,
            doubtful_line: None,
        })
    }

    /// Returns whether a row is data, and false if it is empty or repeats this header. Fails if it is another header or a
    /// decoration. `has_mark` says whether the row begins with a byte order mark, and so begins a file.
    pub(super) fn is_data(&mut self, line: u64, cells: &[&str], has_mark: bool) -> Result<bool> {
        let cells = trimmed(cells);
        // Text is unlikely to be data at the start of a file, or where all keys have been numbers.
        let may_be_header = has_mark || self.has_numeric_keys == Some(true);
        // A row such as `ID` may be data, so another letter case counts only if there is more evidence.
        let is_name =
            |(cell, name): (&&str, &String)| cell == name || (may_be_header && cell.eq_ignore_ascii_case(name));
        let is_repeated = cells.len() == self.names.len() && cells.iter().zip(&self.names).all(is_name);
        if is_repeated && cells.len() == 1 && !may_be_header {
            bail!("line {line} is either a repeated header or a row; delete it, or give the column another name");
        }
        if cells.is_empty() || is_repeated {
            return Ok(false);
        }
        if (self.has_numeric_keys.is_none() && is_rule(&cells)) || is_footer(&cells) {
            bail!("line {line} is not a row: {FORMATTED}");
        }
        let key_place = self.key_places.first().copied().unwrap_or_default();
        let (key, key_name) = (cells.get(key_place).copied().unwrap_or_default(), &self.names[key_place]);
        let is_name_in_place = key.eq_ignore_ascii_case(key_name);
        let has_key_name = cells.iter().any(|cell| cell.eq_ignore_ascii_case(key_name));
        let is_all_text = !cells.iter().any(|cell| is_number(cell));
        if (may_be_header && (is_name_in_place || (has_key_name && is_all_text)))
            || ((has_key_name || is_all_text) && self.names_most_of(&cells))
        {
            bail!(
                "line {line} is a second header, whose columns {} differ from those in line {}; import each of the joined files by itself",
                listed(&cells),
                self.line
            );
        }
        self.doubtful_line = self.doubtful_line.or(is_name_in_place.then_some(line));
        self.has_numeric_keys = Some(self.has_numeric_keys != Some(false) && is_number(key));
        Ok(true)
    }

    /// Returns whether most cells, and at least two, are different names of this header, and no other cell is a number.
    fn names_most_of(&self, cells: &[&str]) -> bool {
        let (known, others): (HashSet<_>, HashSet<_>) =
            cells.iter().map(|cell| cell.to_lowercase()).partition(|cell| self.folded.contains(cell));
        known.len() >= 2 && 2 * known.len() > cells.len() && !others.iter().any(|cell| is_number(cell))
    }
}

/// Returns the cells without their outer blanks, up to the last one that is not empty.
fn trimmed<'a>(cells: &[&'a str]) -> Vec<&'a str> {
    let width = cells.iter().rposition(|cell| !cell.trim().is_empty()).map_or(0, |last| last + 1);
    cells[..width].iter().map(|cell| cell.trim()).collect()
}

fn is_number(cell: &str) -> bool {
    !cell.is_empty() && cell.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a row is a line such as `----+------`.
fn is_rule(cells: &[&str]) -> bool {
    cells.iter().any(|cell| cell.contains("--"))
        && cells.iter().all(|cell| cell.bytes().all(|byte| b"-+: ".contains(&byte)))
}

/// Returns whether a row is psql's count of the rows, such as `(3 rows)`.
fn is_footer(cells: &[&str]) -> bool {
    let count = |cell: &str| {
        cell.strip_prefix('(')
            .and_then(|rest| rest.split_once(' '))
            .map(|(count, unit)| is_number(count) && matches!(unit, "row)" | "rows)"))
    };
    matches!(cells, [cell] if count(cell) == Some(true))
}
