//! Creates memory cgroups, with cgroup v1 or v2.

use std::{
    fs,
    io::{Error, ErrorKind, Result},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use ringhold_harness::process::binary;

/// A memory cgroup. Dropping it removes it, so its processes must have exited by then.
pub(crate) struct Cgroup {
    folder: PathBuf,
    is_v2: bool,
}

impl Cgroup {
    /// Creates a cgroup with a memory limit. Fails without a memory controller or the necessary permissions.
    pub(crate) fn make(name: &str, limit: u64) -> Result<Self> {
        let (v1, v2) = (Path::new("/sys/fs/cgroup/memory"), Path::new("/sys/fs/cgroup"));
        let controllers = fs::read_to_string(v2.join("cgroup.controllers")).unwrap_or_default();
        let is_v2 = controllers.split_whitespace().any(|controller| controller == "memory");
        if !is_v2 && !v1.join("memory.limit_in_bytes").exists() {
            return Err(Error::new(ErrorKind::Unsupported, "no memory controller"));
        }
        let name = format!("{name}-{}", std::process::id());
        let cgroup = Self { folder: if is_v2 { v2.join(name) } else { v1.join(name) }, is_v2 };
        if is_v2 {
            fs::write(v2.join("cgroup.subtree_control"), "+memory")?;
        }
        fs::create_dir(&cgroup.folder)?;
        fs::write(cgroup.file("memory.max", "memory.limit_in_bytes"), limit.to_string())?;
        // Disable swap, or memory above the limit would be swapped out. The file is missing without swap accounting.
        let _ = if is_v2 {
            fs::write(cgroup.folder.join("memory.swap.max"), "0")
        } else {
            fs::write(cgroup.folder.join("memory.swappiness"), "0")
        };
        Ok(cgroup)
    }

    /// Writes a wrapper script to `folder` that joins the cgroup and then executes `ringhold`. Returns its path.
    pub(crate) fn program(&self, folder: &Path) -> PathBuf {
        let (program, group) = (folder.join("confined"), self.folder.join("cgroup.procs"));
        let script = format!("#!/bin/sh\necho $$ >{} && exec {} \"$@\"\n", group.display(), binary());
        fs::write(&program, script).expect("the file can be written");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("the file is ours");
        program
    }

    /// Returns the number of processes in the cgroup that the OOM killer has killed.
    pub(crate) fn kills(&self) -> u64 {
        let file = self.file("memory.events", "memory.oom_control");
        let text = fs::read_to_string(file).expect("the cgroup is there");
        let line = text.lines().find_map(|line| line.strip_prefix("oom_kill ")).expect("the system counts them");
        line.trim().parse().expect("a number")
    }

    /// Returns the cgroup's peak memory usage in bytes.
    pub(crate) fn peak(&self) -> u64 {
        let text = fs::read_to_string(self.file("memory.peak", "memory.max_usage_in_bytes")).unwrap_or_default();
        text.trim().parse().unwrap_or(0)
    }

    fn file(&self, v2: &str, v1: &str) -> PathBuf {
        self.folder.join(if self.is_v2 { v2 } else { v1 })
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.folder);
    }
}
