#!/usr/bin/env python3
"""Time and peak memory of `ringhold migrate`, `backup` and `restore`.

    RINGHOLD_BIN=target/release/ringhold benches/migrate.py KEYS...        needs: redis-server, redis-cli

For each number of keys it fills a Redis server, migrates into a local cluster of three nodes, backs that up, and restores the backup into a
cluster of two nodes. Six in ten keys are strings of 100 bytes; the others are hashes, sets, sorted sets and lists of five members. Two
thirds have a TTL. Everything runs on this machine. The memory is that of the command, not of the cluster.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

BINARY = str(Path(os.environ.get("RINGHOLD_BIN", "target/release/ringhold")).resolve())
START_SECONDS = 60
SAMPLE_SECONDS = 0.005
KEYS_PER_SCRIPT = 50_000
FILL = """
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local key, kind = 'key:' .. n, n % 10
  if kind < 6 then redis.call('SET', key, string.rep(string.format('%010d', n), 10)) end
  for at = 1, kind < 6 and 0 or 5 do
    local member = 'member ' .. at .. ' of ' .. n
    if kind == 6 then redis.call('HSET', key, 'field ' .. at, member)
    elseif kind == 7 then redis.call('SADD', key, member)
    elseif kind == 8 then redis.call('ZADD', key, n + at / 10, member)
    else redis.call('RPUSH', key, member) end
  end
  if n % 3 > 0 then redis.call('EXPIRE', key, 86400) end
end
"""


def free_port() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return str(probe.getsockname()[1])


@contextlib.contextmanager
def server(command: list[str], check: list[str]) -> Iterator[None]:
    """Runs a server in a folder of its own, and waits until the command `check` succeeds."""
    with tempfile.TemporaryDirectory() as folder, open(Path(folder, "log"), "w") as log:
        process = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
        try:
            deadline = time.monotonic() + START_SECONDS
            while subprocess.run(check, capture_output=True, check=False).returncode != 0:
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{command[0]} did not start:\n{Path(log.name).read_text()}")
                time.sleep(0.1)
            yield
        finally:
            process.kill()
            process.wait()


@contextlib.contextmanager
def cluster(nodes: int) -> Iterator[str]:
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    options = ["--node-port", "0", "--redis-port", "off", "--cache-max-items", "0", "--cache-max-memory", "0"]
    with server([BINARY, "dev", "--nodes", str(nodes), "--port", port, *options], [BINARY, "health", url]):
        yield url


def peak_kib(pid: int) -> int:
    """The most memory that a running process has had. The figure of wait4 would include that of Python, from which it was forked."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) for line in lines if line.startswith("VmHWM:")), 0)


def measure(keys: int, label: str, url: str, arguments: list[str], counted: list[str]) -> None:
    """Runs a command and prints its row. `counted` is the path to the number of keys in its JSON output."""
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        start, peak = time.monotonic(), 0
        process = subprocess.Popen([BINARY, "--url", url, "-o", "json", *arguments], stdout=output, stderr=errors)
        while process.poll() is None:
            peak = max(peak, peak_kib(process.pid))
            time.sleep(SAMPLE_SECONDS)
        seconds = time.monotonic() - start
        output.seek(0)
        errors.seek(0)
        if process.returncode != 0:
            sys.exit(f"{label} failed:\n{output.read()}{errors.read()}")
        count = json.load(output)
    for name in counted:
        count = count[name]
    if count != keys:
        sys.exit(f"{label} counted {count} keys instead of {keys}")
    print(f"| {keys:,} | `{label}` | {seconds:.1f} s | {keys / seconds:,.0f} | {peak / 1024:.0f} MiB |", flush=True)


def run(keys: int, backup: str) -> None:
    port = free_port()
    source, client = f"redis://127.0.0.1:{port}", ["redis-cli", "-e", "-p", port]
    with server(["redis-server", "--bind", "127.0.0.1", "--port", port, "--save", ""], [*client, "ping"]), cluster(3) as url:
        for first in range(0, keys, KEYS_PER_SCRIPT):
            last = min(keys, first + KEYS_PER_SCRIPT) - 1
            subprocess.run([*client, "eval", FILL, "0", str(first), str(last)], check=True, stdout=subprocess.DEVNULL)
        measure(keys, "migrate --dry-run", url, ["migrate", source, "--dry-run"], ["copied_count"])
        measure(keys, "migrate", url, ["migrate", source], ["copied_count"])
        measure(keys, "backup", url, ["backup", backup], ["items"])
    with cluster(2) as url:
        measure(keys, "restore", url, ["restore", backup], ["result", "restored_count"])


def main() -> None:
    if len(sys.argv) < 2 or not all(argument.isdigit() and int(argument) > 0 for argument in sys.argv[1:]):
        sys.exit(__doc__)
    print("| keys | command | time | keys per second | peak memory |\n| --- | --- | --- | --- | --- |")
    for argument in sys.argv[1:]:
        with tempfile.TemporaryDirectory() as folder:
            run(int(argument), f"{folder}/all.backup")


if __name__ == "__main__":
    main()
