//! A folder of exports or backups. Files are named by a prefix and a timestamp, so that they sort by age and the oldest
//! can be deleted.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context;
use time::OffsetDateTime;

use crate::{
    cli::{ExportFormat, word},
    failure::Failure,
    terminal::print_note,
};

/// The length of the timestamp in a file name, such as `20270131T235959Z`.
const TIMESTAMP_BYTES: usize = 16;
/// How many seconds into the future the timestamps of existing files are searched for. A new file gets a later
/// timestamp than any that is found, so that it sorts as the newest.
const SECONDS_AHEAD_MAX: u64 = 60;

#[derive(Debug)]
pub(super) struct ExportFolder {
    folder: PathBuf,
    /// The start of each file name: the namespace for exports, or `ringhold` for backups.
    prefix: String,
    suffix: String,
}

impl ExportFolder {
    pub(super) fn new(folder: &Path, namespace: Option<&str>, format: ExportFormat) -> Self {
        let (prefix, suffix) = (namespace.unwrap_or("default").to_owned(), format!(".{}", word(&format)));
        Self { folder: folder.to_owned(), prefix, suffix }
    }

    pub(super) fn of_backups(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), prefix: "ringhold".to_owned(), suffix: ".backup".to_owned() }
    }

    /// Returns the name for a new file. If others were written in the same second, it uses a later second, so that it
    /// sorts as the newest.
    pub(super) fn unused_file(&self, now: OffsetDateTime) -> PathBuf {
        let file = |seconds| self.new_file(now + Duration::from_secs(seconds));
        let mut seconds = (0..SECONDS_AHEAD_MAX).rfind(|seconds| file(*seconds).exists()).unwrap_or(0);
        while file(seconds).exists() {
            seconds += 1;
        }
        file(seconds)
    }

    pub(super) fn newest_backup(&self) -> Result<PathBuf, Failure> {
        let folder = self.folder.display();
        let mut files = self.files(&self.suffix).with_context(|| format!("{folder} cannot be read"))?;
        files.pop().ok_or_else(|| Failure::NotFound(format!("{folder} holds no backup named ringhold-TIME.backup")))
    }

    pub(super) fn age_of_newest(&self) -> Option<Duration> {
        fs::metadata(self.files(&self.suffix).ok()?.pop()?).ok()?.modified().ok()?.elapsed().ok()
    }

    fn new_file(&self, now: OffsetDateTime) -> PathBuf {
        let ((year, month, day), (hour, minute, second)) = (now.to_calendar_date(), now.to_hms());
        let timestamp = format!("{year:04}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z", u8::from(month));
        self.folder.join(format!("{}-{timestamp}{}", self.prefix, self.suffix))
    }

    /// Deletes all but the newest `count` files, and the partial files of failed exports.
    ///
    /// The file that was just `written` is always kept. So is the newest file that holds items, because otherwise the
    /// empty exports of a cache that has lost its items would replace all good ones. `has_items` returns `None` for an
    /// unreadable file, which is kept until a newer file holds items.
    pub(super) fn keep(
        &self,
        count: Option<u32>,
        written: &Path,
        has_items: impl Fn(&Path) -> Option<bool>,
    ) -> Result<(), Failure> {
        let Some(count) = count else { return Ok(()) };
        let remove = || -> io::Result<()> {
            self.files(&format!("{}.partial", self.suffix))?.into_iter().try_for_each(fs::remove_file)?;
            let mut are_items_kept = has_items(written) == Some(true);
            for (newer_files, file) in self.files(&self.suffix)?.iter().rev().enumerate() {
                let holds_items = if are_items_kept { Some(false) } else { has_items(file) };
                are_items_kept |= holds_items == Some(true);
                match holds_items {
                    _ if newer_files < count as usize || file == written => {}
                    Some(false) => fs::remove_file(file)?,
                    _ => print_note(&format!(
                        "warning: {} is kept beyond --keep {count}, because no newer file holds any items",
                        file.display()
                    )),
                }
            }
            Ok(())
        };
        Ok(remove().with_context(|| format!("old files in {} cannot be removed", self.folder.display()))?)
    }

    /// Returns the files with this folder's prefix, a timestamp and `suffix`, oldest first. All other files are
    /// ignored.
    fn files(&self, suffix: &str) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let timestamp = name.strip_prefix(&self.prefix).and_then(|rest| rest.strip_prefix('-'));
            if timestamp.and_then(|rest| rest.strip_suffix(suffix)).is_some_and(is_timestamp) {
                files.push(path);
            }
        }
        files.sort();
        Ok(files)
    }
}

/// Returns the newest export of a namespace in a folder, in either format.
pub(super) fn newest(folder: &Path, namespace: Option<&str>) -> Result<PathBuf, Failure> {
    let both = [ExportFormat::Json, ExportFormat::Ndjson].map(|format| ExportFolder::new(folder, namespace, format));
    let files = both.iter().map(|exports| exports.files(&exports.suffix)).collect::<io::Result<Vec<_>>>();
    let files = files.with_context(|| format!("{} cannot be read", folder.display()))?;
    files.into_iter().flatten().max().ok_or_else(|| {
        Failure::NotFound(format!("{} holds no export of the namespace {}", folder.display(), both[0].prefix))
    })
}

fn is_timestamp(text: &str) -> bool {
    text.len() == TIMESTAMP_BYTES && text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'T' | b'Z'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_exports_of_a_namespace_stay_and_nothing_else_is_touched() {
        let folder = tempfile::tempdir().unwrap();
        let exports = ExportFolder::new(folder.path(), Some("shop"), ExportFormat::Ndjson);
        let times = (1..=4).map(|hour| OffsetDateTime::UNIX_EPOCH + time::Duration::hours(hour));
        let made: Vec<PathBuf> = times.map(|time| exports.new_file(time)).collect();
        assert!(made[0].ends_with("shop-19700101T010000Z.ndjson"));
        let others = ["shop-a-19700101T000000Z.ndjson", "shop-notes.ndjson", "shop-19700101T000000Z.json", "x"];
        let broken = ["shop-19700101T050000Z.ndjson.partial".to_owned()];
        for name in others.iter().map(|name| (*name).to_owned()).chain(broken) {
            fs::write(folder.path().join(name), "").unwrap();
        }
        made.iter().for_each(|path| fs::write(path, "").unwrap());

        exports.keep(Some(2), &made[3], |_| Some(true)).unwrap();
        let mut left: Vec<String> = fs::read_dir(folder.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        left.sort();
        let kept = ["shop-19700101T030000Z.ndjson", "shop-19700101T040000Z.ndjson"];
        let mut expected: Vec<&str> = others.iter().copied().chain(kept).collect();
        expected.sort_unstable();
        assert_eq!(left, expected);
        assert_eq!(newest(folder.path(), Some("shop")).unwrap(), made[3]);
        assert!(matches!(newest(folder.path(), None), Err(Failure::NotFound(_))));
    }
}
