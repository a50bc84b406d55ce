//! The file backend, which stores each row as a file under a folder that belongs to one node.
//!
//! ```text
//! <root>/<2 digits>/<30 digits>     a row; the digits are a hash of namespace and key, never the key itself
//! <root>/damaged/<name>             quarantined corrupt files, and temporary files
//!
//! | "RINGHOLD" | format 4 | checksum of the rest 8 | expiry time 8, 0: none | namespace length 4 | key length 4
//! | namespace | key | body |        sizes in bytes, numbers big endian
//! ```
//!
//! A write is atomic: the row goes to a temporary file, which is synced and renamed, and then the folder is synced.
//! Deletes also sync the folder. A file that fails its checksum or cannot be read from the disk is quarantined and
//! never served.

mod contents;
mod format;
mod usage;

use std::{
    collections::BTreeMap,
    fs::{self, File, TryLockError},
    io::{self, Read, Write},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_model::wire::DiskRoom;
use ringhold_rpc::Lock;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use self::{
    contents::Contents,
    format::{MAGIC, StoredRow, decode, encode},
};
use super::{
    OUTDATED_MARK,
    clock::{Clock, TimeSource},
    disk_threads::{DiskThreads, FILE_THREADS_MAX},
    driver::{CallFuture, DeleteIf, DiskSpace, Driver, Put, RowPage, ScanPage},
    error::Error,
    row::{Row, RowKey, Stamp},
};

/// Number of subfolders over which the rows are spread.
const FOLDERS: u32 = 256;
/// Number of lock stripes that serialize writes to the same file.
const LOCKS: usize = 64;
const DAMAGED: &str = "damaged";
/// The OS errors that mean that the disk or file system has lost a file: EIO, EISDIR and EUCLEAN.
const LOST_FILE_ERRORS: [i32; 3] = [5, 21, 117];

/// The driver that stores rows as files under one folder.
#[derive(Clone, Debug)]
pub struct Files(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    root: PathBuf,
    clock: Clock,
    /// An exclusive lock on the folder, which keeps another node from overwriting the rows. `None` if the file system
    /// does not support locks.
    folder_lock: Mutex<Option<Lock>>,
    locks: [Mutex<()>; LOCKS],
    /// A counter that makes the names of temporary and quarantined files unique.
    next: AtomicU64,
    damaged: AtomicU64,
    /// The number of rows that have been written.
    written: AtomicU64,
    /// How often the folder was found emptied.
    losses: AtomicU64,
    /// For each subfolder, whether its entry in the root is known to be durable. Relaxed ordering is enough, because a
    /// stale value only causes another sync.
    folders: [AtomicBool; FOLDERS as usize],
    contents: [Mutex<Contents>; FOLDERS as usize],
    /// Calls that sync or take a row's lock have their own threads, so that reads go on while syncs hang.
    writers: DiskThreads,
    readers: DiskThreads,
}

impl Files {
    /// Opens the backend, creating its folder if necessary.
    ///
    /// # Errors
    /// The folder cannot be created, or another node uses it.
    pub fn new(root: &Path) -> io::Result<Self> {
        make_folder(&root.join(DAMAGED))?;
        let root = root.canonicalize()?;
        let lock = Lock::take(File::open(&root)?);
        if matches!(lock, Err(TryLockError::WouldBlock)) {
            let text =
                format!("another node uses {}; set FILE_CACHE_PATH to a folder of this node's own", root.display());
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, text));
        }
        // A crash leaves the temporary files of unfinished writes, which hold values that no removal would find.
        for entry in fs::read_dir(root.join(DAMAGED)).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with("new-") {
                drop(fs::remove_file(entry.path()));
            }
        }
        let (locks, folders) =
            (std::array::from_fn(|_| Mutex::default()), std::array::from_fn(|_| AtomicBool::default()));
        let contents = std::array::from_fn(|_| Mutex::default());
        let (next, damaged, written, losses) = Default::default();
        let (folder_lock, [writers, readers]) = (Mutex::new(lock.ok()), [FILE_THREADS_MAX; 2].map(DiskThreads::new));
        Ok(Self(Arc::new(Inner {
            root,
            clock: Clock::default(),
            folder_lock,
            locks,
            next,
            damaged,
            written,
            losses,
            folders,
            contents,
            writers,
            readers,
        })))
    }

    fn delete_if<'a>(
        &'a self,
        rows: &'a [(RowKey, Stamp)],
        condition: DeleteIf,
    ) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        let rows = rows.to_vec();
        self.run(&self.0.writers, move |files| Ok(files.delete_all(&rows, condition)))
    }

    fn run<'a, T: Send + 'static>(
        &self,
        threads: &DiskThreads,
        work: impl FnOnce(&Inner) -> Result<T, Error> + Send + 'static,
    ) -> CallFuture<'a, T> {
        let (inner, threads) = (self.0.clone(), threads.clone());
        Box::pin(async move { threads.run(move || work(&inner)).await? })
    }
}

impl Driver for Files {
    fn is_shared(&self) -> bool {
        false
    }

    fn get<'a>(&'a self, keys: &'a [RowKey]) -> CallFuture<'a, Vec<Option<Bytes>>> {
        let keys = keys.to_vec();
        self.run(&self.0.readers, move |files| keys.iter().map(|key| files.get(key)).collect())
    }

    fn put<'a>(&'a self, rows: &'a [Row]) -> CallFuture<'a, Vec<Put>> {
        let rows = rows.to_vec();
        self.run(&self.0.writers, move |files| {
            let puts = rows.iter().map(|row| files.put(row).unwrap_or_else(Put::Refused));
            Ok(puts.inspect(|put| _ = files.written.fetch_add((*put == Put::Stored).into(), Relaxed)).collect())
        })
    }

    fn delete<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.delete_if(rows, DeleteIf::NotNewer)
    }

    fn delete_unchanged<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.delete_if(rows, DeleteIf::Unchanged)
    }

    fn scan<'a>(&'a self, namespace: &'a str, after: Option<&'a str>, _: usize) -> CallFuture<'a, ScanPage> {
        let (namespace, folder) = (namespace.to_owned(), after.and_then(|after| after.parse().ok()).unwrap_or(0));
        self.run(&self.0.writers, move |files| Ok(files.page(Some(&namespace), folder)?.of(&namespace)))
    }

    fn scan_all<'a>(&'a self, after: Option<&'a str>, _: usize) -> CallFuture<'a, RowPage> {
        let folder = after.and_then(|after| after.parse().ok()).unwrap_or(0);
        self.run(&self.0.writers, move |files| files.page(None, folder))
    }

    fn begin_sweep(&self) {
        self.0.contents.iter().for_each(|contents| contents.lock().forget());
    }

    fn set_clock(&self, source: TimeSource) {
        self.0.clock.set(source);
    }

    fn check(&self) -> CallFuture<'_, ()> {
        self.run(&self.0.readers, |files| {
            files.restore_folder().map_err(refused)?;
            let path = files.scratch_path("check");
            let written = File::create(&path).and_then(|mut file| file.write_all(MAGIC));
            // Remove the health check's test file even if writing to it failed, because it may have been created.
            let removed = fs::remove_file(&path);
            // A disk that cannot be written is reported as `Refused`, not as an outage, because existing rows can still
            // be read.
            written.and(removed).map_err(refused)
        })
    }

    fn space(&self) -> CallFuture<'_, Option<DiskSpace>> {
        self.run(&self.0.readers, |files| Ok(DiskSpace::of(&files.root)))
    }

    fn used(&self) -> CallFuture<'_, DiskRoom> {
        self.run(&self.0.readers, |files| Ok(usage::of((0..FOLDERS).map(|number| files.folder(number)))))
    }

    fn keep_copy(&self) -> CallFuture<'_, PathBuf> {
        self.run(&self.0.writers, |files| {
            let copy = files.root.join(DAMAGED).join(format!("{OUTDATED_MARK}{}", files.clock.passed_ms()));
            make_folder(&copy).map_err(refused)?;
            for folder in 0..FOLDERS {
                // A row's file is replaced and never changed, so a link is as good as a copy.
                for path in files.files(folder)? {
                    let name = format!("{folder:02x}{}", path.file_name().unwrap_or_default().to_string_lossy());
                    fs::hard_link(&path, copy.join(name)).map_err(refused)?;
                }
            }
            sync(&copy).map(|()| copy).map_err(refused)
        })
    }

    fn setbacks(&self) -> u64 {
        self.0.losses.load(Relaxed)
    }

    fn progress(&self) -> u64 {
        self.0.written.load(Relaxed)
    }

    fn damaged(&self) -> u64 {
        self.0.damaged.load(Relaxed)
    }
}

impl Inner {
    /// Sets the folder up again if it was emptied or deleted.
    fn restore_folder(&self) -> io::Result<()> {
        if self.root.join(DAMAGED).try_exists()? {
            return Ok(());
        }
        self.folders.iter().for_each(|is_durable| is_durable.store(false, Relaxed));
        make_folder(&self.root.join(DAMAGED))?;
        self.losses.fetch_add(1, Relaxed);
        // This fails if the folder itself has survived, because it is then still locked.
        if let Ok(lock) = Lock::take(File::open(&self.root)?) {
            *self.folder_lock.lock() = Some(lock);
        }
        Ok(())
    }

    fn get(&self, key: &RowKey) -> Result<Option<Bytes>, Error> {
        let found = self.read(&self.path(key))?;
        let is_there = |found: &StoredRow| {
            *found.namespace == *key.namespace
                && *found.key == *key.key
                && (found.expires_at_ms == 0 || found.expires_at_ms > self.clock.passed_ms())
        };
        Ok(found.filter(is_there).map(|found| found.body))
    }

    fn put(&self, row: &Row) -> Result<Put, Error> {
        let path = self.path(&row.key);
        let _order = self.lock(&path).lock();
        if let Some(there) = self.read(&path)?.and_then(|found| Stamp::of(&found.body))
            && row.stamp.is_older_than(there)
        {
            return Ok(Put::Outdated);
        }
        // A write that fails may still have left the row.
        let written = self.write(&path, &encode(row, &self.clock));
        if let Some(contents) = folder_number(&path).and_then(|number| self.contents.get(number)) {
            contents.lock().note(&row.key.namespace);
        }
        written.map(|()| Put::Stored).map_err(refused)
    }

    /// Deletes rows durably, syncing each affected folder once.
    fn delete_all(&self, rows: &[(RowKey, Stamp)], condition: DeleteIf) -> Vec<Result<bool, Error>> {
        let mut removed: Vec<_> = rows.iter().map(|(key, stamp)| self.delete(key, *stamp, condition)).collect();
        let mut synced = BTreeMap::new();
        for ((key, _), removed) in rows.iter().zip(&mut removed).filter(|(_, removed)| **removed == Ok(true)) {
            let path = self.path(key);
            let folder = path.parent().unwrap_or(&self.root);
            let synced = synced.entry(folder.to_owned()).or_insert_with(|| sync(folder).map_err(refused));
            *removed = synced.clone().map(|()| true);
        }
        removed
    }

    fn delete(&self, key: &RowKey, stamp: Stamp, condition: DeleteIf) -> Result<bool, Error> {
        let path = self.path(key);
        let _order = self.lock(&path).lock();
        match self.read(&path)?.and_then(|found| Stamp::of(&found.body)) {
            Some(there) if condition.holds(stamp, there) => remove(&path),
            _ => Ok(false),
        }
    }

    /// Returns all rows in the first subfolder from `from` on, skipping subfolders that have none of `namespace`. It
    /// deletes the expired rows there.
    fn page(&self, namespace: Option<&str>, from: u32) -> Result<RowPage, Error> {
        let contents = |folder: u32| self.contents[folder as usize].lock();
        let is_wanted = |folder: &u32| namespace.is_none_or(|namespace| contents(*folder).may_have(namespace));
        let Some(folder) = (from..FOLDERS).find(is_wanted) else { return Ok(RowPage::default()) };
        let mut seen = contents(folder).begin_reading();
        let mut page = RowPage { rows: Vec::new(), next: (folder + 1 < FOLDERS).then(|| (folder + 1).to_string()) };
        for path in self.files(folder)? {
            let _order = self.lock(&path).lock();
            let Some(found) = self.read(&path)? else { continue };
            seen.note(&found.namespace);
            if found.expires_at_ms != 0 && found.expires_at_ms <= self.clock.passed_ms() {
                remove(&path)?;
            } else if let Some(stamp) = Stamp::of(&found.body) {
                page.rows.push((RowKey { namespace: found.namespace.into(), key: found.key.into() }, stamp));
            }
        }
        contents(folder).end_reading(seen);
        Ok(page)
    }

    fn files(&self, folder: u32) -> Result<Vec<PathBuf>, Error> {
        match fs::read_dir(self.folder(folder)) {
            Ok(entries) => entries.map(|entry| entry.map(|entry| entry.path()).map_err(refused)).collect(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(refused(error)),
        }
    }

    fn folder(&self, number: u32) -> PathBuf {
        self.root.join(format!("{number:02x}"))
    }

    fn path(&self, key: &RowKey) -> PathBuf {
        let digits = format!("{:032x}", xxh3_128(format!("{}\0{}", key.namespace, key.key).as_bytes()));
        self.root.join(&digits[..2]).join(&digits[2..])
    }

    fn lock(&self, path: &Path) -> &Mutex<()> {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        &self.locks[xxh3_64(name) as usize % LOCKS]
    }

    /// Returns a unique path for a temporary or quarantined file.
    fn scratch_path(&self, what: &str) -> PathBuf {
        let number = self.next.fetch_add(1, Relaxed);
        self.root.join(DAMAGED).join(format!("{what}-{}-{number}", std::process::id()))
    }

    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let folder = path.parent().unwrap_or(&self.root);
        fs::create_dir_all(folder)?;
        let is_there = folder_number(path).and_then(|number| self.folders.get(number));
        if is_there.is_none_or(|is_there| !is_there.load(Relaxed)) {
            sync(&self.root)?;
            is_there.inspect(|is_there| is_there.store(true, Relaxed));
        }
        let temporary = self.scratch_path("new");
        let mut file = File::create(&temporary)?;
        let written = file.write_all(bytes).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&temporary, path));
        if written.is_err() {
            // The write has already failed, so the temporary file is removed on a best-effort basis.
            let _ = fs::remove_file(&temporary);
        }
        written?;
        sync(folder)
    }

    /// Reads the row in a file. A damaged file is quarantined and treated as missing.
    fn read(&self, path: &Path) -> Result<Option<StoredRow>, Error> {
        let mut bytes = Vec::new();
        let why = match File::open(path).and_then(|mut file| file.read_to_end(&mut bytes)) {
            Ok(_) => match decode(bytes) {
                Some(found) => return Ok(Some(found)),
                None => "it is not what was written".to_owned(),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) if error.raw_os_error().is_some_and(|code| LOST_FILE_ERRORS.contains(&code)) => {
                error.to_string()
            }
            Err(error) => return Err(refused(error)),
        };
        self.damaged.fetch_add(1, Relaxed);
        let aside = self.scratch_path(&path.file_name().unwrap_or_default().to_string_lossy());
        tracing::error!(file = %path.display(), aside = %aside.display(), why, "a row file of the file backend is corrupt or unreadable, so it is moved aside and counts as missing");
        match fs::rename(path, aside) {
            Ok(()) => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(refused(error)),
        }
    }
}

/// Returns the number of the subfolder that a row's file is in.
fn folder_number(path: &Path) -> Option<usize> {
    usize::from_str_radix(path.parent()?.file_name()?.to_str()?, 16).ok()
}

fn remove(path: &Path) -> Result<bool, Error> {
    match fs::remove_file(path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(refused(error)),
    }
}

/// Creates a folder and its missing parents, and syncs them so that they survive a power failure.
pub(super) fn make_folder(folder: &Path) -> io::Result<()> {
    let above = folder.parent().filter(|above| !folder.is_dir() && !above.as_os_str().is_empty());
    above.map_or(Ok(()), make_folder)?;
    fs::create_dir_all(folder)?;
    above.map_or(Ok(()), sync)
}

/// Syncs a folder, which makes the creation, renaming and removal of its files durable.
fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

fn refused(error: io::Error) -> Error {
    Error::Refused(error.to_string())
}
