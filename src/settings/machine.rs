//! What the machine, or the container on it, lets a process use; and how many workers that is enough for.

use std::{env, fs, path::Path, thread::available_parallelism};

use rustix::fs::statvfs;

const MIB: u64 = 1 << 20;
/// Free bytes that a disk should have, unless it is small itself.
const DISK_FREE_MIN: u64 = 1_000_000_000;
/// Most workers of a router by default. Each takes 1.6 MiB when nobody asks for anything, so that an idle router stays below 40 MiB on
/// any machine; who needs more of one router sets their number.
const ROUTER_WORKERS_MAX: usize = 8;
/// Where the system shows its control groups.
const GROUPS: &str = "/sys/fs/cgroup";
/// Set by tests only: how many processors there are.
const TEST_CORES: &str = "RINGHOLD_TEST_CORES";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Machine {
    /// Processors, by affinity and by the quota of the container.
    pub(crate) cores: usize,
    /// Bytes of memory.
    pub(crate) memory: u64,
    /// Whether these are fewer than the machine has, so that whoever takes more is killed alone.
    pub(crate) is_confined: bool,
}

impl Machine {
    pub(crate) fn here() -> Self {
        let cores = env::var(TEST_CORES).ok().and_then(|text| text.parse().ok());
        let limit = memory_limit(&fs::read_to_string("/proc/self/cgroup").unwrap_or_default(), Path::new(GROUPS));
        let installed = installed_memory();
        Self {
            // The standard library knows both versions of control groups.
            cores: cores.unwrap_or_else(|| available_parallelism().map_or(1, usize::from)),
            memory: limit.map_or(installed, |limit| limit.min(installed)),
            is_confined: limit.is_some_and(|limit| limit < installed),
        }
    }

    /// Workers of a node: one a processor, as far as there is memory for what each holds beside the items.
    pub(super) fn node_workers(self) -> usize {
        self.workers(64 * MIB)
    }

    /// Workers of a router: the same with what each holds of requests and answers.
    pub(super) fn router_workers(self) -> usize {
        self.workers(8 * MIB).min(ROUTER_WORKERS_MAX)
    }

    /// What a person should see to while `nodes` nodes may hold `max_memory` bytes of items each (0: no limit), and one has its data in
    /// `folder`.
    pub(crate) fn warnings(self, nodes: usize, max_memory: u64, folder: &Path) -> Vec<String> {
        let disk = statvfs(folder).ok().and_then(|disk| {
            nearly_full(disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize))
        });
        let disk = disk.map(|told| format!("the disk of {} {told}", folder.display()));
        self.too_small_for(nodes, max_memory).into_iter().chain(disk).collect()
    }

    /// What a person should know who gives `nodes` nodes here `max_memory` bytes each for items (0: no limit); `None`: they fit.
    pub(super) fn too_small_for(self, nodes: usize, max_memory: u64) -> Option<String> {
        let place = if self.is_confined { "container" } else { "machine" };
        let allowed = self.memory / 10 * 7 / (nodes as u64).max(1);
        let is_too_much = if max_memory == 0 { self.is_confined } else { max_memory > allowed };
        (nodes > 0 && is_too_much).then(|| {
            format!(
                "max_memory (CACHE_MAX_MEMORY) = {max_memory} is {} the {place} allows: it has {} bytes of memory, and nodes \
                 need 30 % of that for other things than items. Set it to at most {allowed}, or a node may be killed when it is \
                 full",
                if max_memory == 0 { "no limit, which is more than" } else { "more than" },
                self.memory
            )
        })
    }

    fn workers(self, each: u64) -> usize {
        self.cores.min(usize::try_from(self.memory / each).unwrap_or(usize::MAX)).max(1)
    }
}

/// What is wrong with a disk that has `free` of `size` bytes; `None`: there is room.
fn nearly_full(free: u64, size: u64) -> Option<String> {
    (free < DISK_FREE_MIN && free < size / 10).then(|| {
        format!("has {} MB left; make room: a node needs up to 1 GB there, beside what backends keep", free / 1_000_000)
    })
}

/// The lowest limit of the groups that a process is in, of either version; `None`: there is none. `groups_of_process` is its
/// `/proc/self/cgroup`.
fn memory_limit(groups_of_process: &str, root: &Path) -> Option<u64> {
    let limits = groups_of_process.lines().filter_map(|line| {
        let (_, group) = line.split_once(':')?;
        let (controllers, path) = group.split_once(':')?;
        let (folder, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            some if some.split(',').any(|one| one == "memory") => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        // In a container the root is often its own group, and the path that of the host: then only the root is there.
        let read = |group: &Path| fs::read_to_string(folder.join(group).join(file)).ok()?.trim().parse::<u64>().ok();
        Path::new(path.trim_start_matches('/')).ancestors().filter_map(read).min()
    });
    limits.min()
}

#[cfg(target_os = "linux")]
fn installed_memory() -> u64 {
    let system = rustix::system::sysinfo();
    let bytes = u128::from(system.totalram) * u128::from(system.mem_unit);
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

#[cfg(not(target_os = "linux"))]
const fn installed_memory() -> u64 {
    u64::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(file: impl AsRef<Path>, text: &str) {
        fs::create_dir_all(file.as_ref().parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    #[test]
    fn the_lowest_limit_on_the_way_up_counts_in_both_versions() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let limit = |groups| memory_limit(groups, root);
        assert_eq!(limit("0::/a/b\n"), None);
        write(root.join("a/b/memory.max"), "max\n");
        write(root.join("a/memory.max"), "1000\n");
        assert_eq!(limit("0::/a/b\n"), Some(1_000));
        write(root.join("a/b/memory.max"), "900\n");
        assert_eq!((limit("0::/a/b\n"), limit("0::/c\n")), (Some(900), None));

        write(root.join("memory/memory.limit_in_bytes"), "800\n");
        let first = "12:cpu,cpuacct:/docker/x\n5:memory:/docker/x\n0::/docker/x\n";
        assert_eq!(limit(first), Some(800), "the container sees its own group as the root");
        write(root.join("memory/docker/x/memory.limit_in_bytes"), "700\n");
        assert_eq!(limit(first), Some(700));
        assert_eq!(limit("5:cpu:/docker/x\n"), None);
    }

    #[test]
    fn workers_are_as_many_as_cores_where_there_is_memory_for_them() {
        let machine = |cores, mib| Machine { cores, memory: mib * MIB, is_confined: true };
        let workers = |cores, mib| (machine(cores, mib).node_workers(), machine(cores, mib).router_workers());
        assert_eq!(workers(2, 1_024), (2, 2));
        assert_eq!(workers(128, 1_024), (16, 8));
        assert_eq!(workers(128, 65_536), (128, 8));
        assert_eq!(workers(64, 128), (2, 8));
        assert_eq!(workers(64, 32), (1, 4));
        assert_eq!(workers(64, 1), (1, 1));
    }

    #[test]
    fn a_limit_of_items_that_the_container_does_not_allow_is_told_with_both_figures() {
        let container = Machine { cores: 2, memory: 1_000_000_000, is_confined: true };
        assert_eq!(container.too_small_for(1, 700_000_000), None);
        assert_eq!(container.too_small_for(0, 700_000_001), None, "a router has no items");
        for (nodes, max_memory, allowed) in
            [(1, 700_000_001, "700000000"), (3, 300_000_000, "233333333"), (1, 0, "700000000")]
        {
            let told = container.too_small_for(nodes, max_memory).expect("it is too much");
            assert!(told.starts_with(&format!("max_memory (CACHE_MAX_MEMORY) = {max_memory} ")), "{told}");
            assert!(
                told.contains("the container") && told.contains(" 1000000000 bytes") && told.contains(allowed),
                "{told}"
            );
        }
        let machine = Machine { is_confined: false, ..container };
        assert_eq!(machine.too_small_for(1, 0), None, "whoever has a machine may use it up");
        assert!(machine.too_small_for(1, 900_000_000).is_some_and(|told| told.contains("the machine")));
    }

    #[test]
    fn a_disk_is_nearly_full_by_what_a_node_needs_and_by_its_size() {
        for (free, size, is_told) in [
            (999_999_999, 100_000_000_000, true),
            (1_000_000_000, 100_000_000_000, false),
            (200_000_000, 1_000_000_000, false),
        ] {
            assert_eq!(nearly_full(free, size).is_some(), is_told, "{free} of {size}");
        }
        assert!(nearly_full(5_000_000, 100_000_000).is_some_and(|told| told.starts_with("has 5 MB left")));
    }

    #[test]
    fn this_machine_has_a_processor_and_memory() {
        let here = Machine::here();
        assert!(here.cores > 0 && here.memory > 16 * MIB, "{here:?}");
    }
}
