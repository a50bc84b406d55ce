//! DNS fault injection. A preloaded library delays or fails a process's lookups of the names below `.test`. Unlike a name
//! server of the test's own, that needs no root.

use std::{
    fs,
    net::IpAddr,
    path::{Path, PathBuf},
};

/// The names that some processes see. Each resolves to 127.0.0.1 unless it is pointed elsewhere.
#[derive(Debug)]
pub struct Names {
    folder: PathBuf,
    library: PathBuf,
}

impl Names {
    /// Creates `folder`, and compiles the library in it.
    pub fn new(folder: &Path) -> Self {
        fs::create_dir_all(folder).expect("the folder can be made");
        Self { folder: folder.into(), library: crate::preload::compile(folder, "names", include_str!("names.c")) }
    }

    /// Returns the environment variables that make a process use these names.
    pub fn environment(&self) -> Vec<(String, String)> {
        [("LD_PRELOAD", &self.library), ("NAMES", &self.folder)]
            .map(|(name, path)| (name.into(), path.display().to_string()))
            .into()
    }

    /// Makes lookups succeed after this many seconds. The C library waits five for each silent name server.
    pub fn delay(&self, seconds: u32) {
        self.write("delay", &seconds.to_string());
    }

    /// Makes lookups fail at once.
    pub fn fail(&self) {
        self.write("delay", "-1");
    }

    /// Makes `name` resolve to `address`.
    pub fn point(&self, name: &str, address: IpAddr) {
        self.write(name, &address.to_string());
    }

    fn write(&self, file: &str, text: &str) {
        // A process must never read a half-written file.
        let next = self.folder.join("next");
        fs::write(&next, text)
            .and_then(|()| fs::rename(next, self.folder.join(file)))
            .expect("the folder can be written");
    }
}
