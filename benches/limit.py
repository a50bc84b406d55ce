"""Runs the comparison of benches/limit. See there."""

import json
import os
import random
import re
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from hop import BATCH, BIN, KEYS, ROUNDS, SECONDS, VALUE, call, cpu_seconds, free_port, load, start, wait_for

OTHERS = [Path(other).resolve() for other in sys.argv[4:]]
ONLY = os.environ.get("ONLY", "")
# As a program in Python writes it: blanks, escapes, tags, a kilobyte.
LARGE = {**VALUE, "name": 'Zoë "Z" O\'Hara', "bio": "line\n" * 170}
LARGE_METADATA = {"source": "import", "tags": ["users", "région:eu"]}
MIXED = random.Random(1)
MANY = 200
# A shared machine changes its speed from second to second, so servers take short turns.
TURNS_PER_SECOND = 5

Request = tuple[str, str, str]


def key(n: int) -> str:
    return f"user:{n:011d}"


def numbers(seed: int, count: int) -> list[int]:
    """Keys in an order of their own, the same in every run."""
    found = []
    for _ in range(count):
        seed = (seed * 1103515245 + 12345) % 2**31
        found.append(seed % KEYS)
    return found


def value_of(work: str) -> dict[str, object]:
    """Mixed sizes differ by up to 400 bytes from item to item. The requests repeat, so a key mostly keeps its size."""
    if "mixed" in work:
        return {**VALUE, "bio": "x" * MIXED.randrange(400)}
    return LARGE if "1 kB" in work else VALUE


def rest(work: str) -> list[Request]:
    """Requests that Ringhold and the plain handler take."""
    is_large = "1 kB" in work

    def item(n: int) -> dict[str, object]:
        if is_large:
            return {"key": key(n), "value": LARGE, "ttl": 3600, "metadata": LARGE_METADATA}
        return {"key": key(n), "value": value_of(work), "data_type": "json", "ttl": 3600}

    def body(of: object) -> str:
        return json.dumps(of, separators=None if is_large else (",", ":"))

    batches = [numbers(at + 1, BATCH) for at in range(MANY)]
    singles = numbers(7, 20 * MANY)
    if work == "GET":
        return [("GET", f"/api/cache/get/{key(n)}", "") for n in singles]
    if work.startswith("SET"):
        return [("POST", "/api/cache/set", body(item(n))) for n in singles]
    if work.startswith("get-batch"):
        return [("POST", "/api/cache/get-batch", body([key(n) for n in batch])) for batch in batches]
    return [("POST", "/api/cache/set-batch", body([item(n) for n in batch])) for batch in batches]


def webdis(work: str) -> list[Request]:
    """The same in the words of webdis."""

    def value() -> str:
        return urllib.parse.quote(json.dumps(value_of(work), separators=(",", ":")), safe="")

    of = {
        "GET": lambda keys: "GET/" + keys[0],
        "SET": lambda keys: f"SET/{keys[0]}/{value()}/EX/3600",
        "get-batch": lambda keys: "MGET/" + "/".join(keys),
        "set-batch": lambda keys: "MSET/" + "/".join(f"{one}/{value()}" for one in keys),
    }[work.split()[0]]
    return [("POST", "/", of([key(n) for n in numbers(at + 1, BATCH)])) for at in range(MANY)]


def script(requests: list[Request]) -> str:
    """The load for wrk: these requests, over and over."""
    lines = [f"wrk.format({json.dumps(method)}, {json.dumps(path)}, nil, {lua(body)})" for method, path, body in requests]
    return (
        'wrk.headers["Content-Type"] = "application/json"\nlocal all = {}\n'
        # Only then does wrk know the host.
        + "init = function()\n"
        + "\n".join(f"all[{at + 1}] = {line}" for at, line in enumerate(lines))
        + f"\nend\nlocal at = 0\nrequest = function()\n  at = at % {len(lines)} + 1\n  return all[at]\nend\n"
    )


def lua(text: str) -> str:
    return f"[==[{text}]==]" if text else "nil"


@dataclass
class Server:
    """Processes that answer one port."""

    base: str
    processes: list[subprocess.Popen[bytes]]
    requests: Callable[[str], list[Request]] = rest
    costs: dict[str, list[float]] = field(default_factory=dict)
    alone: list[float] = field(default_factory=list)


def ringhold(binary: str, folder: str, name: str, nodes: int) -> Server:
    """Nodes and a router, with two copies where there is more than one node."""
    seeds = [f"127.0.0.1:{free_port()}" for _ in range(nodes)]
    processes = []
    for at, seed in enumerate(seeds):
        health, data = f"127.0.0.1:{free_port()}", os.path.join(folder, f"{name}-{at}")
        args = [binary, "node", "--listen", seed, "--health-listen", health, "--workers", "1", "--data", data]
        more = ["--seeds", ",".join(seeds)] if nodes > 1 else []
        processes.append(start([*args, *more], folder, f"{name}-{at}.log"))
    port = free_port()
    router = [binary, "router", "--nodes", ",".join(seeds), "--port", str(port), "--workers", "1"]
    processes.append(start(router, folder, f"{name}-router.log"))
    server = Server(f"http://127.0.0.1:{port}", processes)
    wait_for(server.base, "/readyz")
    call(server.base, "/api/cache/config", {"max_items": 4 * KEYS, "max_memory": 2**30})
    return server


def redis_and_webdis(folder: str) -> Server:
    redis, port = free_port(), free_port()
    settings = {
        "redis_host": "127.0.0.1",
        "redis_port": redis,
        "http_host": "127.0.0.1",
        "http_port": port,
        "threads": 1,
        "pool_size": 10,
        "daemonize": False,
        "verbosity": 0,
        "logfile": os.path.join(folder, "webdis.log"),
        "http_max_request_size": 2**27,
        "acl": [{"enabled": ["*"]}],
    }
    path = os.path.join(folder, "webdis.json")
    with open(path, "w") as out:
        json.dump(settings, out)
    processes = [start(["redis-server", "--port", str(redis), "--save", ""], folder, "redis.log")]
    processes.append(start(["webdis", path], folder, "webdis.out"))
    server = Server(f"http://127.0.0.1:{port}", processes, webdis)
    wait_for(server.base, "/PING")
    # By its own protocol: webdis waits for ever for a long body that comes apart from its head.
    with socket.create_connection(("127.0.0.1", redis)) as connection:
        value = json.dumps(VALUE, separators=(",", ":"))
        sets = ("".join(f"${len(part)}\r\n{part}\r\n" for part in ("SET", key(n), value)) for n in range(KEYS))
        connection.sendall("".join(f"*3\r\n{one}" for one in sets).encode())
        left = KEYS * len("+OK\r\n")
        while left > 0:
            left -= len(connection.recv(2**16))
    return server


def plain_axum(folder: str) -> Server:
    address = f"127.0.0.1:{free_port()}"
    binary = os.path.abspath(os.path.join(BIN, "plain_axum"))
    server = Server(f"http://{address}", [start([binary, address], folder, "plain.log")])
    wait_for(server.base, "/api/cache/get/nothing")
    return server


def fill(server: Server) -> None:
    for first in range(0, KEYS, 500):
        items = [{"key": key(n), "value": VALUE, "data_type": "json", "ttl": 3600} for n in range(first, first + 500)]
        call(server.base, "/api/cache/set-batch", items)


def microseconds(text: str) -> float:
    """`174.00us`, `0.89ms` or `1.02s`, as wrk has it."""
    found = re.fullmatch(r"([\d.]+)(us|ms|s)", text)
    assert found, text
    return float(found[1]) * {"us": 1, "ms": 1e3, "s": 1e6}[found[2]]


class Load:
    """A wrk that is stopped between its turns, and the processor time that its server took in them."""

    def __init__(self, server: Server, script_path: str) -> None:
        self.server, self.seconds = server, 0.0
        args = ["taskset", "-c", "1", "wrk", "-t1", "-c64", "-d1h", "--timeout", "30s", "-s", script_path, server.base]
        self.wrk = subprocess.Popen(args, stdout=subprocess.PIPE, text=True)
        self.wrk.send_signal(signal.SIGSTOP)

    def turn(self) -> None:
        before = cpu_seconds(self.server.processes)
        self.wrk.send_signal(signal.SIGCONT)
        time.sleep(1 / TURNS_PER_SECOND)
        self.wrk.send_signal(signal.SIGSTOP)
        # Until the server has done what it was sent.
        last = before
        while (now := cpu_seconds(self.server.processes)) - last > 0.003:
            last = now
            time.sleep(0.012)
        self.seconds += now - before

    def finish(self) -> float:
        """Microseconds a request."""
        before = cpu_seconds(self.server.processes)
        self.wrk.send_signal(signal.SIGCONT)
        # It reports only when the signal meets its main thread asleep.
        for _ in range(10):
            self.wrk.send_signal(signal.SIGINT)
            time.sleep(0.02)
        report = self.wrk.communicate(timeout=30)[0]
        answered = re.search(r"(\d+) requests in", report)
        assert answered and "Non-2xx" not in report, report
        if "Socket errors" in report:
            print(report, file=sys.stderr)
        self.seconds += cpu_seconds(self.server.processes) - before
        return 1e6 * self.seconds / int(answered[1])


def measure(servers: dict[str, Server], work: str, folder: str) -> None:
    scripts = {name: script(server.requests(work)) for name, server in servers.items()}
    paths = [Path(folder, f"{at}.lua") for at in range(len(servers))]
    for path, text in zip(paths, scripts.values(), strict=True):
        path.write_text(text)
    for _ in range(ROUNDS):
        loads = [Load(server, str(path)) for server, path in zip(servers.values(), paths, strict=True)]
        try:
            for one in loads * SECONDS * TURNS_PER_SECOND:
                one.turn()
            for one in loads:
                one.server.costs.setdefault(work, []).append(one.finish())
        finally:
            for one in loads:
                one.wrk.kill()
        if work == "GET":
            for name, server in servers.items():
                server.alone.append(microseconds(load(server.base, scripts[name], folder, connections=1)[1]))


def row(title: str, figures: dict[str, list[float]]) -> str:
    """Medians, and the median of the rounds' ratios."""
    plain = figures["plain axum"]
    cells = []
    for name, each in figures.items():
        ratio = statistics.median(one / other for one, other in zip(each, plain, strict=True))
        cells.append(f"{statistics.median(each):.1f}" + ("" if name == "plain axum" else f" ({ratio:.2f})"))
    return f"| {title} | " + " | ".join(cells) + " |"


def main() -> None:
    binary = os.path.abspath(os.environ.get("RINGHOLD_BIN") or os.path.join(BIN, "ringhold"))
    works = ["GET", "SET", f"get-batch of {BATCH}", f"set-batch of {BATCH}"]
    works += [f"{work} of {values}" for values in ("mixed sizes", "1 kB") for work in ("SET", f"set-batch of {BATCH}")]
    with tempfile.TemporaryDirectory() as folder:
        servers: dict[str, Server] = {}
        try:
            servers["plain axum"] = plain_axum(folder)
            servers["webdis, Redis"] = redis_and_webdis(folder)
            servers["1 node"] = ringhold(binary, folder, "one", 1)
            servers["3 nodes, 2 copies"] = ringhold(binary, folder, "three", 3)
            for other in OTHERS:
                name = other.parent.name
                assert f"{name}, 1 node" not in servers, f"two other builds are in folders named {name}"
                servers[f"{name}, 1 node"] = ringhold(str(other), folder, f"{name}-one", 1)
                servers[f"{name}, 3 nodes"] = ringhold(str(other), folder, f"{name}-three", 3)
            for server in servers.values():
                if server.requests is rest:
                    fill(server)
            print("| µs | " + " | ".join(servers) + " |\n| --- |" + " --: |" * len(servers), flush=True)
            for work in filter(re.compile(ONLY).match, works):
                measure(servers, work, folder)
                print(row(work, {name: server.costs[work] for name, server in servers.items()}), flush=True)
            if servers["plain axum"].alone:
                print(row("GET on one connection, latency", {name: server.alone for name, server in servers.items()}))
        finally:
            for process in (process for server in servers.values() for process in server.processes):
                process.kill()
                process.wait()


main()
