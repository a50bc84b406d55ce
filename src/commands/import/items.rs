//! Writes table rows as NDJSON items, with keys generated from the template.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    io::Write,
};

use anyhow::{Result, bail};
use serde_json::json;

use crate::cli::KeyTemplate;

/// The maximum number of keys remembered to detect rows that would overwrite each other.
const KEYS_REMEMBERED: usize = 1_000_000;

/// The writer of the converted items. It puts each item on the same line number as its row has in the input file, so
/// that the line numbers in the router's errors match that file.
pub(super) struct Items<'a> {
    pub(super) template: &'a KeyTemplate,
    ttl: Option<u64>,
    /// It is `None` if the rows are only checked.
    out: Option<&'a mut dyn Write>,
    /// The number of lines written so far.
    lines: u64,
    pub(super) count: u64,
    hasher: RandomState,
    /// The line on which each key first appeared, by the key's hash.
    seen: HashMap<u64, u64>,
}

impl<'a> Items<'a> {
    pub(super) fn new(template: &'a KeyTemplate, ttl: Option<u64>, out: Option<&'a mut dyn Write>) -> Self {
        Self { template, ttl, out, lines: 0, count: 0, hasher: RandomState::new(), seen: HashMap::new() }
    }

    /// Returns whether the values of the rows are needed.
    pub(super) const fn is_writing(&self) -> bool {
        self.out.is_some()
    }

    /// Writes the row of `line`. `cells` has its text for each column of the template, and `value` is JSON without line breaks.
    pub(super) fn add(&mut self, line: u64, cells: &[&str], value: &[u8]) -> Result<()> {
        let cells: Vec<&str> = cells.iter().map(|cell| cell.trim()).collect();
        if let Some((column, _)) = self.template.columns().iter().zip(&cells).find(|(_, cell)| cell.is_empty()) {
            bail!("line {line} has nothing in {column:?}, which its key needs");
        }
        let key = self.template.fill(&cells);
        let hash = self.hasher.hash_one(&key);
        if let Some(earlier) = self.seen.get(&hash) {
            bail!(
                "line {line} has the key {key:?}, as line {earlier} does; choose a --key that is different for each row"
            );
        }
        if self.seen.len() < KEYS_REMEMBERED {
            self.seen.insert(hash, line);
        }
        if let Some(out) = &mut self.out {
            for _ in self.lines + 1..line {
                out.write_all(b"\n")?;
            }
            write!(out, "{{\"key\":{},\"value\":", json!(key))?;
            out.write_all(value)?;
            match self.ttl {
                Some(seconds) => writeln!(out, ",\"ttl\":{seconds}}}")?,
                None => out.write_all(b"}\n")?,
            }
        }
        (self.lines, self.count) = (line.max(self.lines + 1), self.count + 1);
        Ok(())
    }
}

/// Finds the column that a template names: an exact match, or else the only case-insensitive one.
pub(super) fn find_column(names: &[&str], wanted: &str) -> Option<usize> {
    let mut similar = (0..names.len()).filter(|at| names[*at].trim().to_lowercase() == wanted.to_lowercase());
    let only_similar = similar.next().filter(|_| similar.next().is_none());
    names.iter().position(|name| name.trim() == wanted).or(only_similar)
}

/// Formats column names for a message, truncating long names and long lists.
pub(super) fn listed(names: &[&str]) -> String {
    const NAMES_MAX: usize = 12;
    const CHARACTERS_MAX: usize = 40;
    let shown = |name: &&str| format!("{:?}", name.chars().take(CHARACTERS_MAX).collect::<String>());
    let more = if names.len() > NAMES_MAX { ", …" } else { "" };
    names.iter().take(NAMES_MAX).map(shown).collect::<Vec<_>>().join(", ") + more
}
