//! A small file system that a test can fill. Mounting it needs root.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    process::Command,
};

/// A file system in memory, which is unmounted when this is dropped.
pub struct Volume(PathBuf);

impl Volume {
    /// Mounts a volume of `mebibytes` on a new folder.
    pub fn mount(folder: &Path, mebibytes: u32) -> Self {
        fs::create_dir_all(folder).expect("the folder can be created");
        let mut mount = Command::new("mount");
        let status = mount.args(["-t", "tmpfs", "-o", &format!("size={mebibytes}m"), "tmpfs"]).arg(folder).status();
        assert!(status.expect("mount starts").success(), "a volume cannot be mounted; this test needs root");
        Self(folder.to_owned())
    }

    /// Takes all free space, as another program's log would.
    pub fn fill(&self) {
        let mut file = File::options().create(true).append(true).open(self.filler()).expect("the file can be created");
        while file.write_all(&[1; 4_096]).is_ok() {}
    }

    /// Frees a part of the space that [`Self::fill`] has taken.
    pub fn free_some(&self, bytes: u64) {
        let file = File::options().write(true).open(self.filler()).expect("the volume was filled");
        file.set_len(file.metadata().expect("the file is open").len() - bytes).expect("a file can shrink");
    }

    /// Frees the space that [`Self::fill`] has taken.
    pub fn free(&self) {
        fs::remove_file(self.filler()).expect("the volume was filled");
    }

    fn filler(&self) -> PathBuf {
        self.0.join("other-program.log")
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        drop(Command::new("umount").arg("--lazy").arg(&self.0).status());
    }
}
