//! The configuration document, which describes the cluster settings and the namespaces in YAML or JSON.
//!
//! Reading order: this file → `tree` (syntax) → `read` (meaning) → `typed` → `write` → `schema`.

mod read;
mod schema;
mod tree;
mod typed;
mod write;

use std::{collections::BTreeMap, fmt};

pub use self::{
    schema::schema,
    write::{Format, export},
};
use crate::cluster::{Desired, Setting};

/// The version of the document's format.
const VERSION: u64 = 1;
/// The maximum size of a document, in bytes.
pub const DOCUMENT_BYTES_MAX: usize = 2 << 20;

/// A valid document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Document {
    /// The settings that the document names, with their values.
    pub desired: Desired,
    /// The line on which each of these settings is named.
    pub lines: BTreeMap<Setting, usize>,
    /// The namespaces that the document names, with their lines.
    pub namespaces: BTreeMap<String, usize>,
}

/// A mistake in a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// The line, counted from 1.
    pub line: usize,
    /// The error message, with a suggested correction if there is one.
    pub message: String,
}

impl Document {
    /// Parses and validates a document. If its syntax is valid, the error lists all its mistakes, up to a limit.
    pub fn parse(text: &str) -> Result<Self, Vec<Mistake>> {
        Self::parse_with_warnings(text, false).map(|(document, _)| document)
    }

    /// Like [`Self::parse`], and also lists the valid lines that probably do not mean what their author intended. `prune`
    /// says whether the document is applied with pruning.
    pub fn parse_with_warnings(text: &str, prune: bool) -> Result<(Self, Vec<Mistake>), Vec<Mistake>> {
        let root = tree::parse(text).map_err(|mistake| vec![mistake])?;
        read::document(&root, prune)
    }
}

impl Mistake {
    fn new(line: usize, message: impl Into<String>) -> Self {
        Self { line, message: message.into() }
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.message)
    }
}

#[cfg(test)]
mod tests;
