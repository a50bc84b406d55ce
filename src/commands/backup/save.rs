//! Takes a backup: the replicated state, then an export of each namespace and backend that has items.

use std::path::{Path as FilePath, PathBuf};

use indicatif::ProgressBar;
use reqwest::Method;
use ringhold_model::{config::Backend, omitted::Omitted};
use serde::Serialize;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{
    data_key,
    file::{Header, Omission, Space, SpaceSize, Writer},
    source,
};
use crate::{
    build_info::VERSION,
    client::{AttemptError, NDJSON, Path, Retrying},
    commands::{omissions, progress},
    failure::Failure,
    fields::Fields,
};

/// The size in bytes and the number of items at which a block is closed. A restore imports one block per request, which
/// must take only seconds.
const BLOCK_BYTES: usize = 2 << 20;
const BLOCK_ITEMS: u64 = 2_000;
/// The maximum length of an export line, in bytes. The JSON of the largest item is shorter.
const LINE_BYTES_MAX: usize = 500 << 20;
/// The maximum number of times that the retry timeout restarts during the export of one space. It restarts whenever a
/// failed attempt had made progress.
const FRESH_STARTS_MAX: u32 = 20;

/// The result of a backup.
#[derive(Debug, Serialize)]
pub(crate) struct Saved {
    pub(super) file: PathBuf,
    pub(super) bytes: u64,
    pub(super) is_encrypted: bool,
    pub(crate) items: u64,
    pub(super) namespaces: usize,
    pub(super) api_keys: usize,
    pub(super) spaces: Vec<SpaceSize>,
    pub(super) omitted: Vec<Omission>,
}

impl Saved {
    /// Fails if the backup has omitted any items.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self.omitted.is_empty() {
            return Ok(());
        }
        let lines: Vec<_> = self.omitted.iter().map(ToString::to_string).collect();
        Err(Failure::Omissions(format!(
            "{} was written, but is incomplete:\n  {}",
            self.file.display(),
            lines.join("\n  ")
        )))
    }
}

/// The result of one space's export.
struct Exported {
    items: u64,
    omitted: Option<Omitted>,
}

/// Writes a backup with the readable items of `backends`. On failure, no file is left and an older one at `path` is
/// unchanged.
pub(crate) async fn save(api: &Retrying, path: &FilePath, backends: &[Backend]) -> Result<Saved, Failure> {
    let state = source::state(api).await?;
    let is_encrypted = data_key::is_needed(&state);
    let (key, encryption) = if is_encrypted { Some(data_key::create(api).await?) } else { None }.unzip();
    let created_at = OffsetDateTime::now_utc().truncate_to_second().format(&Rfc3339).map_err(anyhow::Error::new)?;
    let header = Header { created_at, release: VERSION.to_owned(), encryption };
    let mut writer = Writer::create(path, &header, key, &state.to_saved().map_err(anyhow::Error::new)?)?;

    let mut spaces = source::inventory(api, &state, backends).await?.spaces;
    let bar = progress::items("backup", spaces.iter().map(|size| size.items).sum());
    let mut omitted = Vec::new();
    for size in &mut spaces {
        let exported =
            save_space(api, &mut writer, &size.space, &bar).await.map_err(|error| error.about(&size.space))?;
        size.items = exported.items;
        omitted.extend(exported.omitted.map(|items| Omission { space: size.space.clone(), items }));
    }
    bar.finish_and_clear();
    spaces.retain(|size| size.items > 0);

    let after = source::state(api).await?;
    source::check_no_loss(&state, &after)?;
    if data_key::is_needed(&after) && !is_encrypted {
        return Err(Failure::failed("encryption was turned on meanwhile; repeat the backup"));
    }
    Ok(Saved {
        file: path.to_owned(),
        bytes: writer.finish(&spaces, &omitted)?,
        is_encrypted,
        items: spaces.iter().map(|size| size.items).sum(),
        namespaces: state.namespaces.len(),
        api_keys: state.keys.len(),
        spaces,
        omitted,
    })
}

/// Appends the items of a space. An export that fails or lacks some ranges is discarded and retried.
async fn save_space(
    api: &Retrying,
    writer: &mut Writer,
    space: &Space,
    bar: &ProgressBar,
) -> Result<Exported, Failure> {
    let (mark, position, mut retries) = (writer.mark(), bar.position(), api.retries());
    let mut fresh_starts = 0;
    loop {
        let attempt_error = match export(api, writer, space, bar).await {
            Ok(exported) => return Ok(exported),
            Err(attempt_error) => attempt_error,
        };
        // A healthy export can take longer than the retry timeout. If this attempt wrote a block, the cluster had
        // recovered from any earlier failure, so restart the retry timeout.
        if bar.position() > position && fresh_starts < FRESH_STARTS_MAX {
            (retries, fresh_starts) = (api.retries(), fresh_starts + 1);
        }
        retries.pause(attempt_error).await?;
        writer.truncate(mark)?;
        bar.set_position(position);
    }
}

async fn export(
    api: &Retrying,
    writer: &mut Writer,
    space: &Space,
    bar: &ProgressBar,
) -> Result<Exported, AttemptError> {
    let path = Path::new("/api/cache/export?format=ndjson").query("backend", Some(space.backend));
    let mut response = api.open(api.request(Method::GET, &space.namespace, &path), NDJSON).await?;
    let mut write = |block: &[u8], items| {
        bar.inc(items);
        writer.items(space, block).map_err(|error| AttemptError::Permanent(error.into()))
    };
    let mut lines = Lines::default();
    while let Some(chunk) = api.client.next_chunk(&mut response).await.map_err(|_| broken())? {
        lines.push(chunk.as_ref(), &mut write)?;
    }
    lines.finish(&mut write)
}

fn broken() -> AttemptError {
    let message =
        "the export broke off; the router's log says why, and `ringhold cluster status` whether nodes are down";
    AttemptError::Transient(Failure::failed(message))
}

/// Splits an export into blocks of whole lines. The newest line is held back, because the last line closes the export
/// and is not an item.
#[derive(Debug, Default)]
struct Lines {
    buffer: Vec<u8>,
    /// The offset of the newest line in `buffer`, and the number of lines before it.
    newest: usize,
    held: u64,
    /// The number of items in all blocks so far, including the unwritten one.
    items: u64,
}

impl Lines {
    fn push(
        &mut self,
        chunk: &[u8],
        write: &mut impl FnMut(&[u8], u64) -> Result<(), AttemptError>,
    ) -> Result<(), AttemptError> {
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            if self.buffer.ends_with(b"\n") {
                (self.newest, self.held, self.items) = (self.buffer.len(), self.held + 1, self.items + 1);
                if self.newest >= BLOCK_BYTES || self.held >= BLOCK_ITEMS {
                    write(&self.buffer, self.held)?;
                    self.buffer.clear();
                    (self.newest, self.held) = (0, 0);
                }
            }
            self.buffer.extend_from_slice(part);
        }
        if self.buffer.len() - self.newest > LINE_BYTES_MAX {
            return Err(AttemptError::Permanent(Failure::failed("an item is too large for a backup")));
        }
        Ok(())
    }

    /// Checks the closing line and writes the last block.
    fn finish(self, write: &mut impl FnMut(&[u8], u64) -> Result<(), AttemptError>) -> Result<Exported, AttemptError> {
        let (block, last) = self.buffer.split_at(self.newest);
        let last: Fields<'_> = serde_json::from_slice(last).map_err(|_| broken())?;
        if last.get("coverage").is_none() || last.number("total_items") != Some(self.items) {
            return Err(broken());
        }
        source::check_coverage(&last)?;
        if self.held > 0 {
            write(block, self.held)?;
        }
        let omitted = omissions::of_export(&last).map_err(|error| AttemptError::Permanent(error.into()))?;
        Ok(Exported { items: self.items, omitted })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ITEM: &str = "{\"key\":\"a\",\"value\":1}\n";

    /// Returns the number of items in each block.
    fn blocks(items: usize, last: &str) -> Result<Vec<u64>, AttemptError> {
        let (mut lines, mut blocks) = (Lines::default(), Vec::new());
        let mut write = |block: &[u8], items| {
            assert_eq!(block, ITEM.repeat(items as usize).as_bytes());
            blocks.push(items);
            Ok(())
        };
        (ITEM.repeat(items) + last).as_bytes().chunks(7).try_for_each(|chunk| lines.push(chunk, &mut write))?;
        assert_eq!(lines.finish(&mut write)?.items, items as u64);
        Ok(blocks)
    }

    #[test]
    fn only_an_export_that_is_closed_and_complete_passes() {
        let end = |items: u64, complete: bool| {
            format!("{{\"total_items\":{items},\"coverage\":{{}},\"complete\":{complete}}}\n")
        };
        assert_eq!(blocks(4_001, &end(4_001, true)).unwrap(), [2_000, 2_000, 1]);
        assert_eq!(blocks(2_000, &end(2_000, true)).unwrap(), [2_000]);
        assert_eq!(blocks(0, &end(0, true)).unwrap(), [0; 0]);
        for last in [&end(3, false), &end(4, true), &end(3, true)[..20], ""] {
            assert!(matches!(blocks(3, last), Err(AttemptError::Transient(_))), "{last}");
        }
    }
}
