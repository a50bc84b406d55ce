"""Limits the CPU time of processes with cgroups, v1 or v2. It needs root."""

import os
from contextlib import ExitStack
from pathlib import Path

# A fifth of the usual period, so that a throttled process resembles a slow core rather than one that stops.
PERIOD_US = 20_000
# The kernel accepts no quota below 1 ms, so a smaller share needs a longer period.
QUOTA_US_MIN = 1000


class Quotas(ExitStack):
    """Owns one cgroup, with a child for each process. The processes must have ended before it exits.

    The cgroup has a hundred times the usual weight, so that its processes get their quotas beside other work.
    """

    def __init__(self) -> None:
        super().__init__()
        root, self.is_v2 = find_controller()
        self.parent = self.create(root / f"ringhold-bench-{os.getpid()}")
        if self.is_v2:
            (self.parent / "cgroup.subtree_control").write_text("+cpu")
            (self.parent / "cpu.weight").write_text("10000")
        else:
            (self.parent / "cpu.shares").write_text("102400")

    def create(self, group: Path) -> Path:
        """Creates a cgroup, unless it exists."""
        if not group.exists():
            group.mkdir()
            self.callback(group.rmdir)
        return group

    def admit(self, pid: int) -> Path:
        """Moves all threads of a process into its own cgroup, which has no quota at first."""
        group = self.create(self.parent / str(pid))
        (group / "cgroup.procs").write_text(str(pid))
        return group

    def limit(self, pid: int, cores: float, beside: int | None = None) -> None:
        """Limits a process to a share of one core, which it may have to divide with the process `beside` it."""
        group = self.admit(pid)
        if beside:
            (group / "cgroup.procs").write_text(str(beside))
        self.set_quota(group, cores)

    def limit_threads(self, pid: int, cores: float, prefix: str) -> list[Path]:
        """Limits only the threads whose names begin with `prefix`, which share the quota. Returns their folders in /proc."""
        parent = self.admit(pid)
        group = self.create(parent / "threads")
        if self.is_v2:
            (group / "cgroup.type").write_text("threaded")
            (parent / "cgroup.subtree_control").write_text("+cpu")
        threads = [name.parent for name in Path(f"/proc/{pid}/task").glob("*/comm") if name.read_text().startswith(prefix)]
        for thread in threads:
            (group / ("cgroup.threads" if self.is_v2 else "tasks")).write_text(thread.name)
        self.set_quota(group, cores)
        return threads

    def set_quota(self, group: Path, cores: float) -> None:
        """Limits a cgroup to a share of one core."""
        quota_us = max(QUOTA_US_MIN, round(cores * PERIOD_US))
        period_us = round(quota_us / cores)
        if self.is_v2:
            (group / "cpu.max").write_text(f"{quota_us} {period_us}")
        else:
            (group / "cpu.cfs_period_us").write_text(str(period_us))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us))


def find_controller() -> tuple[Path, bool]:
    """Returns the hierarchy that has the controller `cpu`, and whether it is of cgroup v2."""
    for line in Path("/proc/self/mounts").read_text().splitlines():
        _, folder, kind, options, *_ = line.split()
        if kind == "cgroup" and "cpu" in options.split(","):
            return Path(folder), False
        if kind == "cgroup2" and "cpu" in Path(folder, "cgroup.subtree_control").read_text().split():
            return Path(folder), True
    raise SystemExit("no cgroup hierarchy has the controller `cpu`. With v2, write +cpu to /sys/fs/cgroup/cgroup.subtree_control.")
