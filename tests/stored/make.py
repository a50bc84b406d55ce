"""Makes the archives of stopped clusters, exports and backups that earlier releases have written.

    python3 tests/stored/make.py [NAME…]

It builds each release with tests/upgrade/build, and needs redis-server. An archive is made once, when its release is new, and never again.
Each has the nodes' data folders, the files that the release's command line has written, and `expected.json` with what its API has shown.
"""

import json
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from signal import SIGKILL, SIGSTOP, SIGTERM, Signals
from typing import Any

HERE = Path(__file__).resolve().parent
RELEASES = {1: "1168c6a", 2: "1f45d4b", 3: "6e93ae4", 4: "431bbbc", 5: "f587c04", 6: "8160781", 7: "09923943"}
"""The commit of the release that has introduced each feature level."""
ADMIN_KEY = "the-admin-key-of-the-stored-clusters"
ENCRYPTION_KEY = "1" * 64
# The folders keep these addresses, so they are ones at which no test listens.
NETWORK = "127.77.0"
ROUTER, REDIS = f"{NETWORK}.100", f"{NETWORK}.101"
BACKENDS = ("memory", "file", "database")
TTL_MAX_S = 3_650 * 86_400
STRUCTURES = {
    "hash": (2, "HSET hash a 1 b 2"),
    "set": (2, "SADD set m"),
    "ranking": (2, "ZADD ranking 1.5 low"),
    "list": (3, "RPUSH list x y"),
}


def until(what: str, is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        try:
            if is_so():
                return
        except OSError:
            pass  # The process does not serve yet.
        time.sleep(0.1)
    raise TimeoutError(f"waited in vain for {what}")


def call(method: str, path: str, body: object = None, namespace: str = "default") -> Any:
    headers = {"X-API-Key": ADMIN_KEY, "X-Cache-Namespace": namespace, "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{ROUTER}:8000{path}", data, headers, method=method)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise OSError(f"{method} {path}: {error.read().decode()}") from error


@dataclass
class Cluster:
    """Processes of earlier releases, and what has been stored in them."""

    folder: Path
    level: int
    nodes: int
    settings: dict[str, str] = field(default_factory=dict)
    processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)
    items: list[dict[str, Any]] = field(default_factory=list)
    api_key: str = ""

    def spawn(self, name: str, command: list[str], environment: dict[str, str]) -> None:
        with (self.folder / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)

    def start(self) -> None:
        self.spawn("redis", ["redis-server", "--bind", REDIS, "--protected-mode", "no", "--save", ""], {"PATH": "/usr/bin:/usr/local/bin"})
        for number in range(self.nodes):
            self.start_node(number, self.level)
        settings = {"CACHE_AUTH_ENABLED": "true", "CACHE_API_KEY": ADMIN_KEY, "CACHE_MAX_TTL": str(TTL_MAX_S)}
        settings |= {"HOST": ROUTER, "RINGHOLD_NODES": self.seeds(), "RINGHOLD_REDIS_PORT": "6379", "RATE_LIMIT_PER_MINUTE": "0"}
        self.spawn("router", [binary(self.level), "router"], settings)
        self.wait_settled()

    def seeds(self) -> str:
        return ",".join(f"{NETWORK}.{number + 1}:7400" for number in range(self.nodes))

    def start_node(self, number: int, level: int, **more: str) -> None:
        host = f"{NETWORK}.{number + 1}"
        settings = {"RINGHOLD_DATA": f"data-{number}", "RINGHOLD_LISTEN": f"{host}:7400", "RINGHOLD_HEALTH_LISTEN": f"{host}:7480"}
        settings |= {"RINGHOLD_SEEDS": self.seeds(), "RINGHOLD_RANGES": "16", "RINGHOLD_PERSIST": "true", "CACHE_DEFAULT_TTL": "0"}
        settings |= {"CACHE_ENCRYPTION_KEY": ENCRYPTION_KEY, "REDIS_URL": f"redis://{REDIS}:6379", "CACHE_MAX_TTL": str(TTL_MAX_S)}
        self.spawn(f"node-{number}", [binary(level), "node"], settings | self.settings | more)

    def wait_settled(self) -> None:
        def is_settled() -> bool:
            status = call("GET", "/api/cluster")
            has_all = sum(node["is_alive"] and node["is_voter"] for node in status["nodes"]) == self.nodes
            return bool(has_all and status["ranges"]["full"] == 16 and status["plan"]["is_reached"] and status["plan"]["is_current"])

        until("the cluster to settle", is_settled)

    def stop(self, names: Iterable[str], signal: Signals = SIGTERM) -> None:
        stopping = [self.processes.pop(name) for name in list(names)]
        for process in stopping:
            process.send_signal(signal)
        for process in stopping:
            process.wait(120)

    def node_names(self) -> list[str]:
        return [name for name in self.processes if name.startswith("node")]

    def upgrade_node(self, number: int, level: int, **more: str) -> None:
        self.stop([f"node-{number}"])
        self.start_node(number, level, **more)
        until("the upgraded node", lambda: run(level, self.folder, "health", f"http://{NETWORK}.{number + 1}:7480", check=False))
        self.wait_settled()

    def configure(self) -> None:
        call("PATCH", "/api/cluster/settings", {"rehome_after_s": 77})
        call("PATCH", "/api/cache/config", {"max_items": 54_321})
        call("PATCH", "/api/cache/config", {"strategy": "lfu", "cleanup_interval": 99}, "shop")
        call("PATCH", "/api/cache/config?backend=file", {"max_items": 4_321}, "shop")
        for backend in BACKENDS:
            call("PATCH", f"/api/cache/config?backend={backend}", {"encryption_enabled": True, "compression_enabled": True}, "sealed")
        call("PUT", "/api/namespaces/shop/quota", {"max_items": 1_000})
        self.api_key = call("POST", "/api/keys", {"name": "reader", "scopes": ["read"], "namespaces": ["shop"]})["api_key"]
        revoked = call("POST", "/api/keys", {"name": "revoked", "scopes": ["write"]})["key"]["id"]
        call("DELETE", f"/api/keys/{revoked}")

    def store(self, namespace: str, backend: str, key: str, **fields: object) -> None:
        call("POST", "/api/cache/set", {"key": key, "backend": backend, **fields}, namespace)
        self.note(namespace, backend, key)

    def note(self, namespace: str, backend: str, key: str) -> None:
        """Records an item as the release shows it, or that it is missing."""
        item = call("GET", f"/api/cache/get/{key}?backend={backend}", None, namespace).get("cache_item")
        shown = item and {name: item[name] for name in ("value", "data_type", "metadata", "strategy")} | {"has_ttl": bool(item["ttl"])}
        self.items = [one for one in self.items if (one["namespace"], one["backend"], one["key"]) != (namespace, backend, key)]
        self.items.append({"namespace": namespace, "backend": backend, "key": key, "item": shown})

    def fill(self) -> None:
        places = [("memory", None), ("memory", "write_through"), ("memory", "write_behind"), ("file", None), ("database", None)]
        for namespace in ("default", "shop", "sealed"):
            for backend, strategy in places:
                options = {"strategy": strategy} if strategy else {}
                name = strategy or backend
                self.store(
                    namespace, backend, f"{name}:json", value={"price": 1.5, "name": "Größe"}, metadata={"tags": ["sale"]}, **options
                )
                self.store(namespace, backend, f"{name}:long", value="text " * 500, ttl=TTL_MAX_S, **options)
                self.store(namespace, backend, f"{name}:bytes", value="AP8=", data_type="binary", **options)
                self.store(namespace, backend, f"{name}:deleted", value=1, **options)
                call("DELETE", f"/api/cache/delete/{name}:deleted?backend={backend}", None, namespace)
                self.note(namespace, backend, f"{name}:deleted")
        self.store("cleared", "file", "gone", value=1)
        call("POST", "/api/cache/clear?backend=file", None, "cleared")
        self.note("cleared", "file", "gone")
        for key, (level, command) in STRUCTURES.items():
            if level <= self.level:
                with socket.create_connection((ROUTER, 6379)) as connection:
                    connection.sendall(f"AUTH {ADMIN_KEY}\r\n{command}\r\nQUIT\r\n".encode())
                    connection.makefile("rb").read()
                self.note("default", "memory", key)

    def save_files(self) -> None:
        files = self.folder / "files"
        files.mkdir()
        run(self.level, files, "export", "export.json", "--format", "json")
        run(self.level, files, "export", "export.ndjson", "--format", "ndjson")
        run(self.level, files, "cluster", "backup", "state.json")
        if self.level >= 3:
            run(self.level, files, "backup", "whole.backup")

    def fill_journal(self) -> None:
        """Leaves items that only the write-behind journals have, because their backend is down."""
        self.stop(["redis"], SIGKILL)
        for number in range(8):
            self.store("shop", "redis", f"journal:{number}", value=number, strategy="write_behind")

    def describe(self, *, keeps_memory: bool) -> dict[str, Any]:
        reads = [{"namespace": "default", "path": "/api/cluster", "field": "settings"}]
        for namespace in ("default", "shop", "sealed"):
            reads += [{"namespace": namespace, "path": f"/api/cache/config?backend={backend}", "field": "config"} for backend in BACKENDS]
        for read in reads:
            read["expected"] = call("GET", read["path"], None, read["namespace"])[read["field"]]
        # The first releases have no route that reads one quota.
        (quota,) = [one["quota"] for one in call("GET", "/api/namespaces")["namespaces"] if one["name"] == "shop"]
        reads.append({"namespace": "default", "path": "/api/namespaces/shop/quota", "field": "quota", "expected": quota})
        audit = call("GET", "/api/audit?limit=1000")["entries"]
        return {"keeps_memory": keeps_memory, "api_key": self.api_key, "items": self.items, "configuration": reads, "audit": audit}


def binary(level: int) -> str:
    return subprocess.run([HERE.parent / "upgrade/build", RELEASES[level]], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def run(level: int, folder: Path, *arguments: str, check: bool = True) -> bool:
    environment = {"RINGHOLD_URL": f"http://{ROUTER}:8000", "CACHE_API_KEY": ADMIN_KEY}
    return subprocess.run([binary(level), *arguments], cwd=folder, env=environment, check=check, stdout=subprocess.DEVNULL).returncode == 0


def stopped(cluster: Cluster) -> dict[str, Any]:
    """Stops all nodes cleanly. Their logs are too short for a snapshot."""
    cluster.fill_journal()
    expected = cluster.describe(keeps_memory=cluster.level >= 4)
    cluster.stop(cluster.node_names())
    return expected


def with_snapshot(cluster: Cluster) -> dict[str, Any]:
    """Lengthens the log until it has a snapshot, and then changes the configuration once more."""
    while not any(cluster.folder.glob("data-0/raft-*/snapshots/*")):
        call("POST", "/api/cache/clear", None, "cleared")
    call("PATCH", "/api/cache/config", {"cleanup_interval": 97}, "shop")
    return stopped(cluster)


def held(cluster: Cluster) -> dict[str, Any]:
    """Upgrades all nodes to 0.6.0, but holds the cluster at its level."""
    for number in range(cluster.nodes):
        cluster.upgrade_node(number, 7, RINGHOLD_FEATURE_LEVEL=str(cluster.level))
    return stopped(cluster)


def half_upgraded(cluster: Cluster) -> dict[str, Any]:
    """Upgrades two nodes to 0.6.0. The third dies, and misses a change of the configuration."""
    for number in (0, 1):
        cluster.upgrade_node(number, 7)
    cluster.stop(["node-2"], SIGKILL)
    until("the failover", lambda: call("PATCH", "/api/cache/config", {"cleanup_interval": 98}, "shop"))
    until("the rebuilt replicas", lambda: call("GET", "/api/cluster")["ranges"]["full"] == 16)
    return stopped(cluster)


def crashed(cluster: Cluster) -> dict[str, Any]:
    """Kills all nodes while the leader has a log entry that is not committed. Whether that takes effect is open, so nothing reads it."""
    cluster.fill_journal()
    expected, status = cluster.describe(keeps_memory=False), call("GET", "/api/cluster")
    (leader,) = [node["addresses"]["rpc"] for node in status["nodes"] if node["id"] == status["leader"]]
    for number, address in enumerate(cluster.seeds().split(",")):
        if address != leader:
            cluster.processes[f"node-{number}"].send_signal(SIGSTOP)
    try:
        call("PATCH", "/api/cache/config", {"max_items": 5}, "cleared")
    except OSError:
        cluster.stop(cluster.node_names(), SIGKILL)
        return expected
    raise AssertionError("the leader has committed an entry without its followers")


@dataclass(frozen=True)
class Case:
    level: int
    nodes: int
    end: Callable[[Cluster], dict[str, Any]]
    settings: dict[str, str] = field(default_factory=dict)


CASES = {
    **{f"level-{level}": Case(level, 3, stopped) for level in RELEASES},
    **{f"level-{level}-snapshot": Case(level, 1, with_snapshot) for level in RELEASES},
    "level-2-crashed": Case(2, 3, crashed),
    "level-3-held": Case(3, 3, held),
    "level-5-redb": Case(5, 1, stopped, {"RINGHOLD_STORE": "redb"}),
    "level-6-half-upgraded": Case(6, 3, half_upgraded),
    "level-7-crashed": Case(7, 3, crashed),
}


def make(name: str, case: Case, folder: Path) -> None:
    cluster = Cluster(folder, case.level, case.nodes, case.settings)
    try:
        cluster.start()
        cluster.configure()
        cluster.fill()
        if name == f"level-{case.level}":
            cluster.save_files()
        (folder / "expected.json").write_text(json.dumps(case.end(cluster)))
    except Exception:
        for log in sorted(folder.glob("*.log")):
            print(f"--- {log.name}", *log.read_text().splitlines()[-10:], sep="\n", file=sys.stderr)
        raise
    finally:
        cluster.stop(cluster.processes, SIGKILL)
    with tarfile.open(HERE / f"{name}.tar.xz", "w:xz") as archive:
        for path in sorted(folder.iterdir()):
            if path.suffix != ".log":
                archive.add(path, path.name)


if __name__ == "__main__":
    for wanted in sys.argv[1:] or [name for name in CASES if not (HERE / f"{name}.tar.xz").exists()]:
        with tempfile.TemporaryDirectory() as temporary:
            make(wanted, CASES[wanted], Path(temporary))
        print(wanted)
