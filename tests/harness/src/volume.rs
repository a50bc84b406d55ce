//! A small file system that a test can fill. Mounting it needs root.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    process::Command,
};

use rustix::fs::{FallocateFlags, fallocate};

/// A file system that is unmounted when this is dropped.
pub struct Volume(PathBuf);

impl Volume {
    /// Mounts a volume of `mebibytes` in memory on a new folder.
    pub fn mount(folder: &Path, mebibytes: u32) -> Self {
        Self::mount_with(folder, &["-t", "tmpfs", "-o", &format!("size={mebibytes}m"), "tmpfs"])
    }

    /// Mounts a volume of 300 MiB with a real file system, whose image is beside the new folder.
    pub fn formatted(folder: &Path, kind: &str, options: &[&str]) -> Self {
        let image = folder.with_extension("image");
        File::create(&image).and_then(|file| file.set_len(300 << 20)).expect("the image can be created");
        let made = Command::new(format!("mkfs.{kind}")).arg("-q").args(options).arg(&image).output();
        assert!(made.as_ref().is_ok_and(|made| made.status.success()), "{kind} cannot be made: {made:?}");
        Self::mount_with(folder, &["-o", "loop", &image.to_string_lossy()])
    }

    fn mount_with(folder: &Path, arguments: &[&str]) -> Self {
        fs::create_dir_all(folder).expect("the folder can be created");
        let status = Command::new("mount").args(arguments).arg(folder).status();
        assert!(status.expect("mount starts").success(), "a volume cannot be mounted; this test needs root");
        Self(folder.to_owned())
    }

    /// Changes an option of a volume in memory, such as `size=64m` or `nr_inodes=500`.
    pub fn remount(&self, option: &str) {
        let status = Command::new("mount").args(["-o", &format!("remount,{option}")]).arg(&self.0).status();
        assert!(status.expect("mount starts").success(), "the volume does not take {option}");
    }

    /// Takes all free space, as another program's log would.
    pub fn fill(&self) {
        let mut file = File::options().create(true).append(true).open(self.filler()).expect("the file can be created");
        for bytes in [16 << 20, 1 << 20, 4_096] {
            while fallocate(&file, FallocateFlags::empty(), file.metadata().expect("the file is open").len(), bytes)
                .is_ok()
            {}
        }
        while file.write_all(&[1; 4_096]).is_ok() {}
    }

    /// Writes all changes to the disk, as the kernel does every few seconds.
    pub fn sync(&self) {
        let status = Command::new("sync").arg("-f").arg(&self.0).status();
        assert!(status.expect("sync starts").success(), "the volume cannot be synced");
    }

    /// Takes all free inodes, as another program's small files would.
    pub fn fill_inodes(&self) {
        let create = |number: &u32| File::create(self.0.join(format!("other-program-{number}"))).is_ok();
        (0..u32::MAX).take_while(create).for_each(drop);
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
