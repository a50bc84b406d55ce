//! `import --key`: turns the rows of a table into items, in constant memory.

use std::{
    io::{self, BufWriter, Read, Write},
    path::Path,
    thread::{self, JoinHandle},
};

use anyhow::{Context, Result, bail};

use super::{
    csv_rows,
    items::Items,
    json_rows,
    text::{Position, Text},
};
use crate::{
    cli::{ImportArgs, KeyTemplate},
    commands::input::Source,
    failure::Failure,
};

/// The capacity of a pipe on Linux.
const PIPE_BYTES: usize = 64 << 10;

/// A conversion thread that runs concurrently with the upload. Its result is an optional note for the user.
pub(super) struct Conversion(JoinHandle<Result<Option<String>>>);

impl Conversion {
    /// Starts converting `source`, whose `first` bytes have already been read. Also returns a source that yields the
    /// resulting items.
    ///
    /// A regular file is validated completely first, so that nothing is stored from a malformed one.
    pub(super) fn start(
        file: &Path,
        (source, first): (Source, Vec<u8>),
        template: &KeyTemplate,
        arguments: &ImportArgs,
    ) -> Result<(Self, Source), Failure> {
        if source.size.is_some() {
            let checked = convert(Source::open(file)?.into_reader(Vec::new()), template, arguments, None);
            checked.with_context(|| format!("nothing was imported from {}", file.display()))?;
        }
        let (items, pipe) = io::pipe().context("a pipe cannot be created")?;
        let (template, arguments) = (template.clone(), arguments.clone());
        let work = move || {
            let mut out = BufWriter::with_capacity(PIPE_BYTES, pipe);
            let note = convert(source.into_reader(first), &template, &arguments, Some(&mut out))?;
            out.flush()?;
            Ok(note)
        };
        let thread = thread::Builder::new().name("rows".into()).spawn(work).context("a thread cannot be started")?;
        Ok((Self(thread), Source::of_stream(items)))
    }

    /// Joins the thread and returns its result. The items must have been read to their end.
    pub(super) fn finish(self) -> Result<Option<String>, Failure> {
        Ok(self.0.join().map_err(|_| Failure::failed("the rows could not be read"))??)
    }
}

fn convert(
    file: impl Read,
    template: &KeyTemplate,
    arguments: &ImportArgs,
    out: Option<&mut dyn Write>,
) -> Result<Option<String>> {
    let position = Position::default();
    let (mut text, mut items) =
        (Text::new(file, &position), Items::new(template, arguments.ttl, out.map(|out| out as _)));
    let start = text.peek()?;
    let signs: Vec<u8> = start.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).take(2).collect();
    let note = match signs[..] {
        [b'{', ..] | [b'[', b'{' | b']'] => {
            json_rows::convert(text, signs[0] == b'[', &position, &mut items)?;
            None
        }
        _ => {
            let (layout, start) = (csv_rows::layout(start, template.columns(), arguments)?, start.to_vec());
            let unsure_start = arguments.dialect.is_none().then_some(&start[..]);
            Some(csv_rows::convert(text, layout, unsure_start, &position, &mut items)?)
        }
    };
    if items.count == 0 {
        bail!("it has no rows");
    }
    Ok(note)
}

#[cfg(test)]
mod doubt_tests;
#[cfg(test)]
mod tests;
