"""Measures what the nodes do during one step of benches/full. Bytes, CPU time and memory come from the kernel."""

import os
import re
import subprocess
import threading
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from full_cluster import Cluster, Node
from servers import cpu_seconds

# The counters of a connection or a process end with it, so at most this much of its last activity is missed.
SAMPLE_SECONDS = 0.2


@dataclass(frozen=True)
class Flow:
    """One direction of a connection between two nodes, which are named by their ports."""

    inode: int
    source: int
    target: int


@dataclass
class Usage:
    """The totals of one step."""

    seconds: float = 0
    cpu_seconds: float = 0
    sent_bytes: int = 0
    to_subject_bytes: int = 0
    from_subject_bytes: int = 0
    filled_records: int = 0
    lost_leases: int = 0
    reset_ranges: int = 0
    peak_resident_bytes: int = 0


class Meter:
    """Counts from its creation until `finish`."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.usage = cluster, Usage()
        # The node that the step is adding, draining or interrupting.
        self.subject: Node | None = None
        # The processes that the step has interrupted, and that may therefore lose their lease.
        self.excused: set[int] = set()
        # The latest readings, by process id or flow.
        self.filled = Counter({node.pid: node.metric("filled_records_total") for node in cluster.nodes})
        self.leases = Counter({node.pid: self.lost_leases(node) for node in cluster.nodes})
        self.flows = flows(cluster.nodes)
        for node in cluster.nodes:
            # This resets the process's peak resident memory; see proc(5).
            Path(f"/proc/{node.pid}/clear_refs").write_text("5")
        self.resets_before = cluster.status()["ranges"]["resets"]
        self.cpu_before, self.began = sum(map(cpu_seconds, cluster.node_pids)), time.monotonic()

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(SAMPLE_SECONDS):
            self.sample()

    def excuse(self, node: Node) -> None:
        """Must be called before a node is stopped or paused. Any lease that it has lost until now still counts."""
        self.collect(node)
        self.excused.add(node.pid)
        self.subject = node

    def finish(self) -> Usage:
        self.sample()
        self.usage.seconds = time.monotonic() - self.began
        self.usage.cpu_seconds = sum(map(cpu_seconds, self.cluster.node_pids)) - self.cpu_before
        self.usage.reset_ranges = self.cluster.status()["ranges"]["resets"] - self.resets_before
        for node in self.cluster.nodes:
            self.collect(node)
        return self.usage

    def sample(self) -> None:
        nodes, usage = list(self.cluster.nodes), self.usage
        for flow, total in flows(nodes).items():
            added, self.flows[flow] = total - self.flows.get(flow, 0), total
            usage.sent_bytes += added
            if self.subject and flow.target == self.subject.port:
                usage.to_subject_bytes += added
            elif self.subject and flow.source == self.subject.port:
                usage.from_subject_bytes += added
        for node in nodes:
            peak = 1024 * number_after("VmHWM", Path(f"/proc/{node.pid}/status").read_text())
            usage.peak_resident_bytes = max(usage.peak_resident_bytes, peak)

    def collect(self, node: Node) -> None:
        """Adds what a node itself has counted since the last call."""
        filled, leases = node.metric("filled_records_total"), self.lost_leases(node)
        self.usage.filled_records += filled - self.filled[node.pid]
        if node.pid not in self.excused:
            self.usage.lost_leases += leases - self.leases[node.pid]
        self.filled[node.pid], self.leases[node.pid] = filled, leases

    def lost_leases(self, node: Node) -> int:
        return self.cluster.machine.logs[node.pid].read_bytes().count(b"lease ended")


def flows(nodes: list[Node]) -> dict[Flow, int]:
    """The bytes that each open connection between nodes has carried, as counted at the end that opened it."""
    ports = " or ".join(f"dst {node.address}" for node in nodes)
    table = subprocess.check_output(["ss", "--tcp", "--info", "--extended", "--numeric", "--oneline", "--no-header", ports], text=True)
    owners = {name: node.port for node in nodes for name in open_files(node.pid)}
    found = {}
    for line in table.splitlines():
        inode, peer = number_after("ino", line), int(line.split()[4].rpartition(":")[2])
        if owner := owners.get(f"socket:[{inode}]"):
            found[Flow(inode, owner, peer)] = number_after("bytes_acked", line)
            found[Flow(inode, peer, owner)] = number_after("bytes_received", line)
    return found


def open_files(pid: int) -> list[str]:
    """What a process's descriptors refer to. The process may close them, or end, at any moment."""
    names = []
    with suppress(OSError):
        for descriptor in os.listdir(f"/proc/{pid}/fd"):
            with suppress(OSError):
                names.append(os.readlink(f"/proc/{pid}/fd/{descriptor}"))
    return names


def number_after(label: str, text: str) -> int:
    """The number in `label: 123`. Both `ss` and the status of a process that has ended leave out fields that are 0."""
    found = re.search(rf"\b{label}:\s*(\d+)", text)
    return int(found[1]) if found else 0
