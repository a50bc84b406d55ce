//! Reads rows that are JSON objects, either concatenated or in an array. Each row is stored as it is written.

use std::{
    fmt,
    io::{BufReader, Read},
};

use anyhow::{Result, anyhow, bail};
use serde::de::{Deserializer as _, Error as _, SeqAccess, Visitor};
use serde_json::{Deserializer, value::RawValue};

use super::{
    items::{Items, find_column, listed},
    text::Position,
};
use crate::fields::Fields;

pub(super) fn convert(text: impl Read, is_list: bool, position: &Position, items: &mut Items<'_>) -> Result<()> {
    let mut rows = Rows { position, items, failure: None };
    // The parser reads single bytes. The buffer gets one line at a time, so `position` stays in the line of the parser.
    let mut parser = Deserializer::from_reader(BufReader::new(text));
    let parsed = match is_list {
        true => parser.deserialize_seq(&mut rows).and_then(|()| parser.end()),
        false => {
            parser.into_iter::<Box<RawValue>>().try_for_each(|row| rows.take(&row?).map_err(serde_json::Error::custom))
        }
    };
    match (rows.failure, parsed) {
        (Some(failure), _) => Err(failure),
        (None, Ok(())) => Ok(()),
        (None, Err(error)) if error.is_eof() => bail!("it is cut off in line {}", position.line()),
        (None, Err(error)) if error.is_io() => Err(error.into()),
        (None, Err(error)) => bail!("it is not valid JSON in UTF-8 or UTF-16: {error}"),
    }
}

struct Rows<'a, 'b> {
    position: &'a Position,
    items: &'a mut Items<'b>,
    /// The error of a rejected row. It bypasses the parser, which would append its own position to the message.
    failure: Option<anyhow::Error>,
}

impl Rows<'_, '_> {
    fn take(&mut self, row: &RawValue) -> Result<(), &'static str> {
        self.failure = self.add(row).err();
        if self.failure.is_some() { Err("a row was refused") } else { Ok(()) }
    }

    fn add(&mut self, row: &RawValue) -> Result<()> {
        let line = self.position.end_row(row.get().as_bytes());
        let fields = Fields::of(row).ok_or_else(|| anyhow!("line {line} is not a JSON object"))?;
        let names: Vec<&str> = fields.0.iter().map(|(name, _)| name.as_ref()).collect();
        let mut cells = Vec::new();
        for column in self.items.template.columns() {
            let Some(at) = find_column(&names, column) else {
                bail!("line {line} has no field {column:?}, which its key needs; it has {}", listed(&names));
            };
            if names.iter().filter(|name| **name == names[at]).count() > 1 {
                bail!("line {line} has the field {column:?} twice");
            }
            cells.push(match fields.0[at].1.get() {
                "null" => String::new(),
                text if text.starts_with('"') => serde_json::from_str(text)?,
                text if text.starts_with(['{', '[']) => bail!("line {line}: {column:?} must be a string or a number"),
                // Use a number's raw text, so that it keeps all its digits.
                text => text.to_owned(),
            });
        }
        // A line break in JSON can only be whitespace, so it is safe to replace.
        let value = row.get().replace(['\r', '\n'], " ");
        self.items.add(line, &cells.iter().map(String::as_str).collect::<Vec<_>>(), value.as_bytes())
    }
}

impl<'de> Visitor<'de> for &mut Rows<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of objects")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(row) = list.next_element::<Box<RawValue>>()? {
            self.take(&row).map_err(A::Error::custom)?;
        }
        Ok(())
    }
}
