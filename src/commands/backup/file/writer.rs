//! Writes a backup under a temporary name, and renames it once it is complete and on disk.

use std::{
    fs,
    io::{Seek, SeekFrom, Write},
    os::unix::fs::FileExt,
    path::Path,
};

use anyhow::{Context, anyhow, ensure};
use ring::aead::{Aad, NONCE_LEN, Nonce};

use super::{
    Checksum, DataKey, END, HEADER, Header, ITEMS, OMISSIONS, Omission, PAYLOAD_BYTES_MAX, STATE, Space, SpaceSize,
    VERSION, VERSION_WITH_OMISSIONS, associated_data, checksum, first_line, summary,
};
use crate::commands::{omissions::keep_complete, partial_file::PartialFile};

/// A backup that is being written. Dropping it before [`Writer::finish`] deletes it.
pub(in super::super) struct Writer {
    partial: PartialFile,
    key: Option<DataKey>,
    end: Mark,
}

/// A position between two blocks.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Mark {
    offset: u64,
    checksum: Checksum,
}

impl Writer {
    /// Creates the temporary file, readable by its owner alone, and writes the header and the state.
    pub(in super::super) fn create(
        path: &Path,
        header: &Header,
        key: Option<DataKey>,
        state: &[u8],
    ) -> anyhow::Result<Self> {
        // The rename must replace the file that a symbolic link points to, and never a device.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        ensure!(path.is_file() || path.symlink_metadata().is_err(), "{} is not a regular file", path.display());
        let partial = PartialFile::create(&path).with_context(|| format!("{} cannot be written", path.display()))?;
        let first_line = first_line(VERSION);
        let end = Mark { offset: first_line.len() as u64, checksum: checksum(&[first_line.as_bytes()]) };
        let mut writer = Self { partial, key, end };
        writer.partial.file.write_all(first_line.as_bytes()).with_context(|| writer.unwritable())?;
        writer.block(HEADER, &serde_json::to_vec(header)?)?;
        writer.packed(STATE, state)?;
        Ok(writer)
    }

    /// Appends whole lines of an export.
    pub(in super::super) fn items(&mut self, space: &Space, lines: &[u8]) -> anyhow::Result<()> {
        self.packed(ITEMS, &[&serde_json::to_vec(space)?[..], b"\n", lines].concat())
    }

    pub(in super::super) const fn mark(&self) -> Mark {
        self.end
    }

    /// Discards everything after `mark`.
    pub(in super::super) fn truncate(&mut self, mark: Mark) -> anyhow::Result<()> {
        self.end = mark;
        let file = &mut self.partial.file;
        let truncated = file.set_len(mark.offset).and_then(|()| file.seek(SeekFrom::Start(mark.offset)));
        truncated.map(drop).with_context(|| self.unwritable())
    }

    /// Writes the last blocks and renames the file to its final name. Returns its size in bytes.
    pub(in super::super) fn finish(mut self, spaces: &[SpaceSize], omissions: &[Omission]) -> anyhow::Result<u64> {
        if !omissions.is_empty() {
            self.packed(OMISSIONS, &serde_json::to_vec(omissions)?)?;
            let line = first_line(VERSION_WITH_OMISSIONS);
            self.partial.file.write_all_at(line.as_bytes(), 0).with_context(|| self.unwritable())?;
        }
        self.packed(END, &serde_json::to_vec(spaces)?)?;
        if !omissions.is_empty() {
            keep_complete(&self.partial.path, summary)?;
        }
        self.partial.publish().with_context(|| self.unwritable())?;
        Ok(self.end.offset)
    }

    fn packed(&mut self, kind: u8, plain: &[u8]) -> anyhow::Result<()> {
        ensure!(plain.len() <= PAYLOAD_BYTES_MAX / 2, "an item is too large for a backup");
        let mut payload = lz4_flex::block::compress_prepend_size(plain);
        if let Some(DataKey(key)) = &self.key {
            // The nonce is random, not a counter, because after `truncate` other bytes are encrypted at the same
            // position.
            let nonce: [u8; NONCE_LEN] = rand::random();
            let bound_to = Aad::from(associated_data(&self.end.checksum, kind));
            key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), bound_to, &mut payload)
                .map_err(|_| anyhow!("a block cannot be encrypted"))?;
            payload.extend(nonce);
        }
        self.block(kind, &payload)
    }

    fn block(&mut self, kind: u8, payload: &[u8]) -> anyhow::Result<()> {
        let length = u32::try_from(payload.len())?;
        let head = [&[kind][..], &length.to_le_bytes(), &(!length).to_le_bytes()].concat();
        let checksum = checksum(&[&self.end.checksum, &head, payload]);
        let parts = [&head[..], payload, &checksum];
        parts.iter().try_for_each(|part| self.partial.file.write_all(part)).with_context(|| self.unwritable())?;
        self.end = Mark { offset: self.end.offset + parts.iter().map(|part| part.len() as u64).sum::<u64>(), checksum };
        Ok(())
    }

    fn unwritable(&self) -> String {
        format!("{} cannot be written", self.partial.path.display())
    }
}
