//! Dates the items of an export that has its time only in its last line.

use std::{
    fs::File,
    io::{Read, Seek, SeekFrom},
    path::Path,
};

use crate::fields::Fields;

/// A closing line is far shorter than this.
const LINE_BYTES_MAX: u64 = 64 * 1024;

/// Returns the last line of the export file if Ringhold's first release wrote it. In such a file only that line has
/// `exported_at`. The caller sends it before the items, so that the router can skip the items that have expired since
/// the export.
pub(crate) fn closing_line(file: &Path, first: &[u8]) -> Option<String> {
    let begin = String::from_utf8_lossy(first.split(|byte| *byte == b'\n').next()?);
    let item = serde_json::from_str::<Fields<'_>>(&begin).ok()?;
    let is_old = item.get("key").is_some() && item.get("exported_at").is_none();
    let line = is_old.then(|| last_line(file)).flatten()?;
    let end: Fields<'_> = serde_json::from_str(&line).ok()?;
    let closes = end.get("key").is_none() && end.get("exported_at").is_some() && end.get("coverage").is_some();
    closes.then(|| format!("{line}\n"))
}

/// Returns the last line of a file, truncated to [`LINE_BYTES_MAX`]. Returns `None` if it is not UTF-8 or cannot be
/// read.
fn last_line(path: &Path) -> Option<String> {
    let mut file = File::open(path).ok().filter(|file| file.metadata().is_ok_and(|known| known.is_file()))?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(LINE_BYTES_MAX))).ok()?;
    let mut end = Vec::new();
    file.read_to_end(&mut end).ok()?;
    let line = end.trim_ascii_end().rsplit(|byte| *byte == b'\n').next()?;
    String::from_utf8(line.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_export_without_times_has_its_closing_line_sent_ahead() {
        let end = r#"{"success":true,"exported_at":"2026-01-02T03:04:05Z","total_items":1,"coverage":{}}"#;
        let ahead = |first: &str, end: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), format!("{first}\n{end}\n")).unwrap();
            closing_line(file.path(), format!("{first}\n").as_bytes())
        };
        assert_eq!(ahead(r#"{"key":"a","value":1}"#, end), Some(format!("{end}\n")));
        assert_eq!(ahead(r#"{"key":"a","value":1,"exported_at":"2026-01-02T03:04:05Z"}"#, end), None);
        assert_eq!(ahead(r#"{"key":"a","value":1}"#, r#"{"key":"b","value":1}"#), None, "it is cut");
        assert_eq!(ahead(end, ""), None, "there are no items");
    }
}
