#!/usr/bin/env python3
"""The CPU time that the Python client spends on a read, beside that of a plain `http.client` request and of decoding the response.

    RINGHOLD_BIN=target/release/ringhold benches/client.py [ROUNDS]        needs: pip install ./clients/python

It starts a local cluster, and reads one JSON value of 200 bytes. Only the client's process is measured. The rows take turns in each round,
and each figure is the median over the rounds.
"""

import asyncio
import contextlib
import http.client
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from ringhold_client import AsyncClient, Client, LocalCache

BINARY = str(Path(os.environ.get("RINGHOLD_BIN", "target/release/ringhold")).resolve())
CALLS = 1000
TASKS = 100
START_SECONDS = 60
VALUE = {"text": "x" * 200}

Work = Callable[[], object]


@contextlib.contextmanager
def cluster() -> Iterator[int]:
    """Yields the port of a router."""
    with tempfile.TemporaryDirectory() as folder, Path(folder, "banner").open("w") as banner:
        command = [BINARY, "dev", "--port", "0", "--redis-port", "off", "--data", "data", "--cache-access-log-enabled", "false"]
        process = subprocess.Popen(command, cwd=folder, env={"RINGHOLD_DEV_NODE_PORT": "0"}, stdout=banner, stderr=subprocess.DEVNULL)
        try:
            deadline = time.monotonic() + START_SECONDS
            while not (found := re.search(r"API +http://localhost:(\d+)\s", Path(banner.name).read_text())):
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit("the cluster has not started")
                time.sleep(0.1)
            yield int(found[1])
        finally:
            process.kill()
            process.wait()


def load_user(user_id: int) -> dict[str, str]:
    return VALUE


def repeated(call: Work) -> Work:
    def work() -> None:
        for _ in range(CALLS):
            call()

    return work


def in_tasks(runner: asyncio.Runner, client: AsyncClient, key: str, tasks: int) -> Work:
    async def read() -> None:
        for _ in range(CALLS // tasks):
            await client.get(key)

    async def work() -> None:
        await asyncio.gather(*(read() for _ in range(tasks)))

    return lambda: runner.run(work())


def measure(rows: dict[str, Work], rounds: int) -> dict[str, list[float]]:
    """Returns the microseconds per call of each row in each round. Two more rounds first open connections and fill caches."""
    costs: dict[str, list[float]] = {name: [] for name in rows}
    for _ in range(rounds + 2):
        for name, work in rows.items():
            started = time.process_time()
            work()
            costs[name].append((time.process_time() - started) / CALLS * 1e6)
    return {name: each[2:] for name, each in costs.items()}


def report(costs: dict[str, list[float]], compare: Callable[[float, float], float], unit: str) -> None:
    """Compares each row with the first."""
    base = next(iter(costs.values()))
    for name, each in costs.items():
        print(f"{name:42} {statistics.median(each):7.1f} us {statistics.median(map(compare, each, base)):7.2f} {unit}")


def main(rounds: int) -> None:
    with cluster() as port, asyncio.Runner() as runner, contextlib.ExitStack() as stack:
        url, options = f"http://127.0.0.1:{port}", {"verify": False}
        plain = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)))
        blocking, custom = stack.enter_context(Client(url, retries=10)), stack.enter_context(Client(url, http_options=options))
        local = stack.enter_context(Client(url, local_cache=LocalCache()))
        cached, cached_locally = (client.cached(ttl=3600)(load_user) for client in (blocking, local))
        key = str(cached.key(1))
        blocking.set(key, VALUE, ttl=3600)

        def request() -> bytes:
            plain.request("GET", f"/api/cache/get/{key}")
            return plain.getresponse().read()

        remote = {
            "http.client and json.loads": repeated(lambda: json.loads(request())),
            "Client.get": repeated(lambda: blocking.get(key)),
            "Client.cached": repeated(lambda: cached(1)),
            "AsyncClient.get, 1 task": in_tasks(runner, AsyncClient(url), key, 1),
            f"AsyncClient.get, {TASKS} tasks": in_tasks(runner, AsyncClient(url), key, TASKS),
            "Client.get with http_options": repeated(lambda: custom.get(key)),
        }
        report(measure(remote, rounds), lambda cost, base: cost / base, "times the first row")
        response = request()
        hits = {
            "json.loads of the response": repeated(lambda: json.loads(response)),
            "Client.get, local hit": repeated(lambda: local.get(key)),
            "Client.cached, local hit": repeated(lambda: cached_locally(1)),
            "AsyncClient.get, local hit": in_tasks(runner, AsyncClient(url, local_cache=LocalCache()), key, 1),
        }
        report(measure(hits, rounds), lambda cost, base: cost - base, "us beyond decoding")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 7)
