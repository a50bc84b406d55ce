//! A folder of exports or backups. Files are named by a prefix and a timestamp, so that they sort by age and the oldest
//! can be deleted. While a wrong clock makes the timestamps misleading, a hidden *order file* lists them as they were
//! written.

use std::{
    fs,
    io::{self, Write},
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
/// A file that is dated further ahead than this comes from a wrong clock, unless this machine's is wrong.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(600);
/// The ends of the file names. They share one order, because an import takes the newest export in either format.
const SUFFIXES: [&str; 3] = [".backup", ".json", ".ndjson"];

#[derive(Debug)]
pub(super) struct ExportFolder {
    folder: PathBuf,
    /// The start of each file name: the namespace for exports, or `ringhold` for backups.
    prefix: String,
    suffix: String,
}

/// The properties of an intact file that decide whether it is kept.
#[derive(Clone, Copy, Debug)]
pub(super) struct Summary {
    pub(super) has_items: bool,
    /// Whether the file omits no unreadable items.
    pub(super) is_complete: bool,
}

/// A property whose newest file is kept beyond `--keep`.
struct Protection {
    applies: fn(Summary) -> bool,
    /// Completes the sentence "no newer file …".
    reason: &'static str,
}

/// Without these, the files of a cache that has lost its items, or cannot read them, would replace all good ones.
const PROTECTIONS: [Protection; 3] = [
    Protection { applies: |file| file.has_items, reason: "holds any items" },
    Protection { applies: |file| file.is_complete, reason: "is complete" },
    Protection { applies: |file| file.has_items && file.is_complete, reason: "is complete and holds items" },
];

impl ExportFolder {
    pub(super) fn new(folder: &Path, namespace: Option<&str>, format: ExportFormat) -> Self {
        let (prefix, suffix) = (namespace.unwrap_or("default").to_owned(), format!(".{}", word(&format)));
        Self { folder: folder.to_owned(), prefix, suffix }
    }

    pub(super) fn of_backups(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), prefix: "ringhold".to_owned(), suffix: ".backup".to_owned() }
    }

    /// Returns the name for a new file, and makes it count as newer than all existing ones, whatever their dates.
    pub(super) fn next_file(&self, now: OffsetDateTime) -> PathBuf {
        let file = self.unused_file(now);
        if let Err(error) = self.record_order(&file) {
            print_note(&format!("warning: {} cannot be updated: {error}", self.order_file().display()));
        }
        file
    }

    /// Writes the order file, or removes it if the timestamps give the same order.
    fn record_order(&self, new: &Path) -> io::Result<()> {
        let files = self.files(&SUFFIXES)?;
        let files = files.iter().map(PathBuf::as_path).chain([new]);
        let order: Vec<&str> = files.filter_map(|file| self.timestamp_of(file, &SUFFIXES)).collect();
        let path = self.order_file();
        if order.is_sorted() {
            return if path.exists() { fs::remove_file(path) } else { Ok(()) };
        }
        let partial = path.with_extension("order.partial");
        let mut file = fs::File::create(&partial)?;
        writeln!(file, "{}", order.join("\n"))?;
        file.sync_all()?;
        fs::rename(partial, path)
    }

    fn order_file(&self) -> PathBuf {
        self.folder.join(format!(".{}.order", self.prefix))
    }

    /// Returns the name for a new file. If others were written in the same second, it uses a later second, so that it
    /// sorts as the newest.
    fn unused_file(&self, now: OffsetDateTime) -> PathBuf {
        let file = |seconds| self.new_file(now + Duration::from_secs(seconds));
        let mut seconds = (0..SECONDS_AHEAD_MAX).rfind(|seconds| file(*seconds).exists()).unwrap_or(0);
        while file(seconds).exists() {
            seconds += 1;
        }
        file(seconds)
    }

    /// Returns the backup that the folder stands for; see [`Self::newest`].
    pub(super) fn newest_backup(&self, has_items: impl Fn(&Path) -> Option<bool>) -> Result<PathBuf, Failure> {
        let folder = self.folder.display();
        let newest = self.newest(&[&self.suffix], has_items)?;
        newest.ok_or_else(|| Failure::NotFound(format!("{folder} holds no backup named ringhold-TIME.backup")))
    }

    /// Returns the newest file, or fails if the user may want another one. `has_items` returns `None` for a file that is
    /// damaged or cannot be read.
    fn newest(&self, suffixes: &[&str], has_items: impl Fn(&Path) -> Option<bool>) -> Result<Option<PathBuf>, Failure> {
        let mut older = self.files(suffixes).with_context(|| format!("{} cannot be read", self.folder.display()))?;
        let Some(newest) = older.pop() else { return Ok(None) };
        let limit = self.new_file(OffsetDateTime::now_utc() + CLOCK_SKEW_MAX);
        if newest > limit && older.iter().any(|file| *file <= limit) {
            return Err(Failure::failed(format!(
                "{} is dated in the future, so it may not be the newest; check the clock, or name a file",
                newest.display()
            )));
        }
        check_not_emptied(&newest, &older, has_items)?;
        Ok(Some(newest))
    }

    pub(super) fn age_of_newest(&self) -> Option<Duration> {
        fs::metadata(self.files(&[&self.suffix]).ok()?.pop()?).ok()?.modified().ok()?.elapsed().ok()
    }

    fn new_file(&self, now: OffsetDateTime) -> PathBuf {
        let ((year, month, day), (hour, minute, second)) = (now.to_calendar_date(), now.to_hms());
        let timestamp = format!("{year:04}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z", u8::from(month));
        self.folder.join(format!("{}-{timestamp}{}", self.prefix, self.suffix))
    }

    /// Runs `write`, unless an earlier attempt with the same `run_id` has written its file. Then it only repeats that
    /// attempt's result. A scheduler that retries on exit code 1 would otherwise fill the folder with equal files.
    pub(super) async fn once(
        &self,
        run_id: Option<&str>,
        write: impl Future<Output = Result<(), Failure>>,
    ) -> Result<(), Failure> {
        let Some(run_id) = run_id.filter(|id| !id.is_empty()) else { return write.await };
        let marker = self.folder.join(format!(".{}{}.last-run", self.prefix, self.suffix));
        let (complete, incomplete) = (format!("complete {run_id}\n"), format!("incomplete {run_id}\n"));
        let last_run = fs::read_to_string(&marker).unwrap_or_default();
        if last_run == incomplete {
            return Err(Failure::Omissions(format!(
                "run {run_id} has already written its file, which omits unreadable items"
            )));
        }
        if last_run == complete {
            print_note(&format!("run {run_id} has already written its file"));
            return Ok(());
        }
        let outcome = write.await;
        if matches!(outcome, Ok(()) | Err(Failure::Omissions(_)))
            && let Err(error) = fs::write(&marker, if outcome.is_ok() { complete } else { incomplete })
        {
            print_note(&format!("warning: {} cannot be written: {error}", marker.display()));
        }
        outcome
    }

    /// Deletes all but the newest `count` files, and the partial files of failed exports.
    ///
    /// The file that was just `written` is always kept, and so is the newest file for each of the [`PROTECTIONS`].
    /// `summary` returns `None` for an unreadable file, which is kept as long as it might be one of those.
    pub(super) fn keep(
        &self,
        count: Option<u32>,
        written: &Path,
        summary: impl Fn(&Path) -> Option<Summary>,
    ) -> Result<(), Failure> {
        let Some(count) = count else { return Ok(()) };
        let remove = || -> io::Result<()> {
            self.files(&[&format!("{}.partial", self.suffix)])?.into_iter().try_for_each(fs::remove_file)?;
            let mut unmet = Vec::from(PROTECTIONS);
            let newest = summary(written);
            unmet.retain(|protection| !newest.is_some_and(protection.applies));
            for (newer_files, file) in self.files(&[&self.suffix])?.iter().rev().enumerate() {
                let found = if unmet.is_empty() { None } else { summary(file) };
                match unmet.iter().find(|protection| found.is_none_or(protection.applies)) {
                    _ if newer_files < count as usize || file == written => {}
                    None => fs::remove_file(file)?,
                    Some(Protection { reason, .. }) => print_note(&format!(
                        "warning: {} is kept beyond --keep {count}, because no newer file {reason}",
                        file.display()
                    )),
                }
                unmet.retain(|protection| !found.is_some_and(protection.applies));
            }
            Ok(())
        };
        Ok(remove().with_context(|| format!("old files in {} cannot be removed", self.folder.display()))?)
    }

    /// Returns the files with this folder's prefix, a timestamp and one of `suffixes`, oldest first. All other files are
    /// ignored.
    fn files(&self, suffixes: &[&str]) -> io::Result<Vec<PathBuf>> {
        let order = fs::read_to_string(self.order_file()).unwrap_or_default();
        let order: Vec<&str> = order.lines().collect();
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            let Some(timestamp) = self.timestamp_of(&path, suffixes) else { continue };
            // A file that is not listed, such as a copy, comes before or after all listed ones, depending on its date.
            let unlisted = || order.last().is_some_and(|last| timestamp > *last).then_some(order.len());
            let rank = order.iter().rposition(|listed| *listed == timestamp).or_else(unlisted);
            files.push((rank, path));
        }
        files.sort();
        Ok(files.into_iter().map(|(_, path)| path).collect())
    }

    fn timestamp_of<'a>(&self, file: &'a Path, suffixes: &[&str]) -> Option<&'a str> {
        let rest = file.file_name()?.to_str()?.strip_prefix(&self.prefix)?.strip_prefix('-')?;
        suffixes.iter().find_map(|suffix| rest.strip_suffix(suffix)).filter(|timestamp| is_timestamp(timestamp))
    }
}

/// Returns the newest export of a namespace in a folder, in either format; see [`ExportFolder::newest`].
pub(super) fn newest(
    folder: &Path,
    namespace: Option<&str>,
    has_items: impl Fn(&Path) -> Option<bool>,
) -> Result<PathBuf, Failure> {
    let [json, ndjson] =
        [ExportFormat::Json, ExportFormat::Ndjson].map(|format| ExportFolder::new(folder, namespace, format));
    json.newest(&[&json.suffix, &ndjson.suffix], has_items)?.ok_or_else(|| {
        Failure::NotFound(format!("{} holds no export of the namespace {}", folder.display(), json.prefix))
    })
}

/// Fails if the newest file is empty and an older one is not. A schedule that keeps running after a loss leaves such a
/// folder. The older file is not loaded unasked, because its items may have been removed on purpose.
fn check_not_emptied(
    newest: &Path,
    older: &[PathBuf],
    has_items: impl Fn(&Path) -> Option<bool>,
) -> Result<(), Failure> {
    let has_items = |file: &Path| match fs::metadata(file) {
        Ok(metadata) if metadata.len() == 0 => Some(false),
        _ => has_items(file),
    };
    if has_items(newest) != Some(false) {
        return Ok(());
    }
    let newest_with = |wanted| older.iter().rfind(|file| has_items(file) == wanted);
    let (file, finding) = match newest_with(Some(true)) {
        Some(file) => (Some(file), "holds items"),
        None => (newest_with(None), "may hold items and cannot be read"),
    };
    file.map_or(Ok(()), |file| {
        Err(Failure::failed(format!(
            "the newest file in the folder is empty, but the older {} {finding}; name the file that you want",
            file.display()
        )))
    })
}

fn is_timestamp(text: &str) -> bool {
    text.len() == TIMESTAMP_BYTES && text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'T' | b'Z'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_complete_file_and_the_newest_with_items_are_kept_too() {
        // Oldest first: `C` is complete, `O` has omissions, lower case has no items, and `?` is damaged.
        for (files, kept) in [("CCOO", "-C-O"), ("COC", "--C"), ("COoo", "CO-o"), ("CcOO", "Cc-O"), ("?C?O", "-C?O")] {
            let folder = tempfile::tempdir().unwrap();
            let backups = ExportFolder::of_backups(folder.path());
            let mut paths = Vec::new();
            for kind in files.bytes() {
                paths.push(backups.unused_file(OffsetDateTime::UNIX_EPOCH));
                fs::write(paths.last().unwrap(), [kind]).unwrap();
            }
            let summary = |path: &Path| {
                let kind = Some(fs::read(path).unwrap()[0]).filter(|kind| *kind != b'?')?;
                Some(Summary { has_items: kind.is_ascii_uppercase(), is_complete: b"Cc".contains(&kind) })
            };
            backups.keep(Some(1), paths.last().unwrap(), summary).unwrap();
            let left: String = paths.iter().map(|path| fs::read_to_string(path).unwrap_or("-".into())).collect();
            assert_eq!(left, kept);
        }
    }

    #[test]
    fn a_folder_is_refused_only_if_its_newest_file_is_empty_and_an_older_one_is_not() {
        // Oldest first: `I` has items, `e` has none, `0` has no bytes, and `?` is damaged.
        let refused = [("IIee", Some(1)), ("I?e", Some(0)), ("?e", Some(0)), ("I0", Some(0))];
        for (files, named) in refused.into_iter().chain(["e", "0ee", "IeI", "I?"].map(|files| (files, None))) {
            let folder = tempfile::tempdir().unwrap();
            let (backups, mut paths) = (ExportFolder::of_backups(folder.path()), Vec::new());
            for kind in files.chars() {
                paths.push(backups.unused_file(OffsetDateTime::UNIX_EPOCH));
                fs::write(paths.last().unwrap(), kind.to_string().replace('0', "")).unwrap();
            }
            let has_items = |path: &Path| ["e", "I"].iter().position(|kind| fs::read_to_string(path).unwrap() == *kind);
            let chosen = backups.newest_backup(|path| has_items(path).map(|at| at == 1));
            match named {
                Some(at) => assert!(chosen.unwrap_err().text().contains(paths[at].to_str().unwrap()), "{files}"),
                None => assert_eq!(chosen.ok(), paths.pop(), "{files}"),
            }
        }
    }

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

        exports.keep(Some(2), &made[3], |_| Some(Summary { has_items: true, is_complete: true })).unwrap();
        let mut left: Vec<String> = fs::read_dir(folder.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        left.sort();
        let kept = ["shop-19700101T030000Z.ndjson", "shop-19700101T040000Z.ndjson"];
        let mut expected: Vec<&str> = others.iter().copied().chain(kept).collect();
        expected.sort_unstable();
        assert_eq!(left, expected);
        assert_eq!(newest(folder.path(), Some("shop"), |_| None).unwrap(), made[3]);
        assert!(matches!(newest(folder.path(), None, |_| None), Err(Failure::NotFound(_))));
    }
}
