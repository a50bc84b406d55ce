"""The cluster of benches/full, whose nodes can be added, stopped and started again."""

import json
import os
import re
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from servers import Machine, has_reached_plan, http

SEEDS = 3
REPLICAS = 2
POLL_SECONDS = 0.25
# A status can predate the latest change, so a condition counts only once it has held for this long.
STABLE_SECONDS = 1
# With one worker, a node's CPU time during a request's wait is mostly work that the request had to wait for.
SETTINGS = {"CACHE_MAX_ITEMS": "0", "CACHE_MAX_MEMORY": "0", "CACHE_ACCESS_LOG_ENABLED": "false", "RINGHOLD_WORKERS": "1"}


@dataclass
class Node:
    """A node, which keeps its ports and its data folder through restarts."""

    port: int
    health_port: int
    pid: int = 0

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def metric(self, name: str) -> int:
        """The sum of all series of `ringhold_node_NAME`."""
        series = re.findall(rf"^ringhold_node_{name}(?:{{.*}})? (\S+)$", http(self.health_port, "/metrics"), re.MULTILINE)
        if not series:
            raise RuntimeError(f"the node at {self.address} has no metric ringhold_node_{name}")
        return round(sum(map(float, series)))


class Cluster:
    """Nodes with two replicas, and one router. No process is reaped before the end, so their CPU clocks stay readable."""

    def __init__(self, machine: Machine, binary: Path, timeout: float) -> None:
        self.machine, self.binary, self.timeout = machine, binary, timeout
        self.max_memory = 0
        # The ids of all node processes so far, and of those that were told to end.
        self.node_pids: list[int] = []
        self.stopped_pids: set[int] = set()
        self.nodes = [Node(machine.free_port(), machine.free_port()) for _ in range(SEEDS)]
        self.seeds = ",".join(node.address for node in self.nodes)
        for node in self.nodes:
            self.start(node)
        self.rest_port, self.redis_port = machine.free_port(), machine.free_port()
        ports = ["--port", str(self.rest_port), "--redis-port", str(self.redis_port)]
        self.router_pid = machine.spawn(binary, "router", "--nodes", self.seeds, *ports, settings=SETTINGS)
        self.settle()

    def start(self, node: Node) -> None:
        flags = ["--listen", node.address, "--health-listen", f"127.0.0.1:{node.health_port}", "--seeds", self.seeds, "--join", self.seeds]
        settings = {**SETTINGS, "RINGHOLD_PERSIST": "true", "RUST_LOG": "info"}
        node.pid = self.machine.spawn(self.binary, "node", *flags, "--data", self.machine.folder / f"node-{node.port}", settings=settings)
        self.node_pids.append(node.pid)

    def add(self) -> Node:
        node = Node(self.machine.free_port(), self.machine.free_port())
        self.start(node)
        self.nodes.append(node)
        return node

    def stop(self, node: Node, signal: int) -> None:
        """Signals a node, and waits until it has ended."""
        self.stopped_pids.add(node.pid)
        os.kill(node.pid, signal)
        self.wait("a node to end", lambda: exit_of(node.pid) is not None, stable_seconds=0)
        if (result := exit_of(node.pid)) and result.si_status not in (0, signal):
            raise self.failure_of(node.pid)

    def set_limit(self, max_memory: int) -> None:
        http(self.rest_port, "/api/cache/config", "PATCH", {"max_memory": max_memory})
        self.max_memory = max_memory

    def status(self) -> dict[str, Any]:
        return dict(json.loads(http(self.rest_port, "/api/cluster")))

    def status_of(self, node: Node) -> dict[str, Any]:
        return next(dict(entry) for entry in self.status()["nodes"] if entry["addresses"]["rpc"] == node.address)

    def path_of(self, node: Node) -> str:
        return f"/api/cluster/nodes/{self.status_of(node)['id']}"

    def follower(self) -> Node:
        return next(node for node in self.nodes if not self.status_of(node)["is_leader"])

    def total(self, metric: str) -> int:
        return sum(node.metric(metric) for node in self.nodes)

    def settle(self) -> float:
        """Waits until all nodes serve within their limit, and all replicas are in sync where they belong. Returns the seconds it took."""
        return self.wait("full redundancy", self.is_settled)

    def is_settled(self) -> bool:
        status = self.status()
        is_changing = any(status["ranges"][state] for state in ("pending", "taking_over", "unavailable"))
        if is_changing or not has_reached_plan(status, len(self.nodes)):
            return False
        for node in self.nodes:
            http(node.health_port, "/readyz")
        limit = self.max_memory or float("inf")
        return all(node["has_lease"] and node["usage"] and node["usage"]["memory_usage"] <= limit for node in status["nodes"])

    def wait(self, what: str, condition: Callable[[], bool], stable_seconds: float = STABLE_SECONDS) -> float:
        """Returns the seconds until a condition began to hold. Fails at once if a process ends by itself."""
        began, holds_since = time.monotonic(), None
        while time.monotonic() < began + self.timeout:
            for pid in {self.router_pid, *self.node_pids} - self.stopped_pids:
                if exit_of(pid):
                    raise self.failure_of(pid)
            holds = False
            with suppress(OSError):
                holds = condition()
            holds_since = (holds_since or time.monotonic()) if holds else None
            if holds_since and time.monotonic() >= holds_since + stable_seconds:
                return holds_since - began
            time.sleep(POLL_SECONDS)
        raise TimeoutError(f"waited {self.timeout} s for {what}")

    def failure_of(self, pid: int) -> RuntimeError:
        return RuntimeError(f"a server failed with {exit_of(pid)}. Its log ends with:\n{self.machine.logs[pid].read_text()[-2000:]}")


def exit_of(pid: int) -> os.waitid_result | None:
    """How a process has ended, or `None` while it runs. It does not reap the process."""
    return os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT | os.WNOHANG)
