//! The handling of unreadable items that `backup` and `export` share.

use std::{fs, path::Path};

use anyhow::Context;
use ringhold_model::omitted::Omitted;

use super::export_folder::Summary;
use crate::{fields::Fields, terminal::print_note};

/// Returns the omissions that the end of an export records.
pub(super) fn of_export(closing: &Fields<'_>) -> anyhow::Result<Option<Omitted>> {
    let omitted = closing.get("omitted").map(|raw| serde_json::from_str(raw.get()));
    omitted.transpose().context("the export's list of omitted items is invalid")
}

/// Renames a complete file to `NAME.complete` before a file with omissions takes its name, because it may hold the last
/// readable copy of the omitted items.
pub(super) fn keep_complete(path: &Path, summary: impl Fn(&Path) -> Option<Summary>) -> anyhow::Result<()> {
    if path.is_file() && summary(path).is_some_and(|older| older.is_complete && older.has_items) {
        let kept = path.with_added_extension("complete");
        fs::rename(path, &kept).with_context(|| format!("{} cannot be written", kept.display()))?;
        print_note(&format!("warning: the new file omits items, so the previous one is kept as {}", kept.display()));
    }
    Ok(())
}
