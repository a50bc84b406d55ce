//! A wall clock that a test can set wrong for single processes, with libfaketime. The monotonic clock stays real.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The wall clock of the processes that are started with its [environment](Self::environment).
#[derive(Debug)]
pub struct Clock {
    /// The file from which libfaketime reads the offset.
    file: PathBuf,
}

impl Clock {
    /// Creates a clock that is `seconds` ahead, or behind if that is negative. It keeps its offset in `file`.
    pub fn ahead(file: &Path, seconds: i64) -> Self {
        let clock = Self { file: file.into() };
        clock.set_ahead(seconds);
        clock
    }

    /// Steps the clock at once, also for running processes.
    pub fn set_ahead(&self, seconds: i64) {
        // A process must never read a half-written file.
        let next = self.file.with_extension("next");
        fs::write(&next, format!("{seconds:+}\n")).expect("the file can be written");
        fs::rename(next, &self.file).expect("the file can be renamed");
    }

    /// Returns the environment variables that make a process use this clock. Panics if libfaketime is missing.
    pub fn environment(&self) -> Vec<(String, String)> {
        let folders = [&format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH), "/usr/lib64", "/usr/lib"];
        let paths = folders.map(|folder| format!("{folder}/faketime/libfaketimeMT.so.1"));
        let library = paths.iter().find(|path| Path::new(path).exists()).expect("the package `faketime` is installed");
        let file = self.file.display().to_string();
        let variables = [
            ("LD_PRELOAD", library.as_str()),
            ("FAKETIME_TIMESTAMP_FILE", &file),
            ("FAKETIME_NO_CACHE", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            // A killed process would leave its shared memory behind.
            ("FAKETIME_DISABLE_SHM", "1"),
        ];
        variables.map(|(name, value)| (name.into(), value.into())).into()
    }
}
