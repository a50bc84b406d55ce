"""Measures how long a node takes to save and load its items, beside Redis.

    python3 benches/comparison/restart.py BINARY [ITEMS]        needs: redis-server

One node and one Redis server get the same strings of 100 bytes, of which half have a TTL. The times are those in their logs.
"""

import os
import re
import signal
import sys
from pathlib import Path

from resp import call, encode, store
from servers import Machine, wait_until

CHUNK = 100_000


def fill(port: int, items: int) -> None:
    for first in range(0, items, CHUNK):
        numbers = range(first, min(items, first + CHUNK))
        store(port, [encode("SET", f"user:{n:011d}", os.urandom(50).hex(), *(["EX", "86400"] * (n % 2))) for n in numbers])


def logged(machine: Machine, pattern: str) -> float:
    """Waits until a log has a match for the pattern, and returns the number in its group."""

    def matches() -> list[str]:
        return [number for log in machine.folder.glob("*/log") for number in re.findall(pattern, log.read_text())]

    wait_until(pattern, lambda: bool(matches()))
    return float(matches()[-1])


def status_mib(pid: int, field: str) -> float:
    return next(int(line.split()[1]) for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith(field)) / 1024


def ringhold(binary: Path, items: int, name: str, more: dict[str, str]) -> None:
    with Machine(core=0) as machine:
        address, health, port = f"127.0.0.1:{machine.free_port()}", f"127.0.0.1:{machine.free_port()}", machine.free_port()
        settings = {"CACHE_MAX_ITEMS": "0", "CACHE_MAX_MEMORY": "0", "RUST_LOG": "info", "RINGHOLD_LOG_FORMAT": "json", **more}
        node = [binary, "node", "--listen", address, "--health-listen", health, "--data", machine.folder / "data", "--persist", "true"]
        pid = machine.spawn(*map(str, node), settings=settings)
        machine.spawn(binary, "router", "--nodes", address, "--port", machine.free_port(), "--redis-port", port)
        wait_until("Ringhold", lambda: call(port, "DBSIZE") == ":0")
        fill(port, items)
        before = status_mib(pid, "VmRSS:")
        os.kill(pid, signal.SIGTERM)
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        saving = logged(machine, r'saved the ranges.*"elapsed_ms":(\d+)') / 1000
        size = (machine.folder / "data/ranges.saved").stat().st_size
        pid = machine.spawn(*map(str, node), settings=settings)
        loading = logged(machine, r'loaded the saved ranges.*"elapsed_ms":(\d+)') / 1000
        wait_until("all items", lambda: call(port, "DBSIZE") == f":{items}")
        print(
            f"| {name} | {saving:.1f} s | {loading:.1f} s | {size / 1e6:.0f} MB | {before:.0f} MiB | {status_mib(pid, 'VmHWM:'):.0f} MiB |"
        )


def redis(items: int) -> None:
    with Machine(core=0) as machine:
        port = machine.free_port()
        server = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", str(machine.folder)]
        pid = machine.spawn(*server)
        wait_until("Redis", lambda: call(port, "PING") == "+PONG")
        fill(port, items)
        before = status_mib(pid, "VmRSS:")
        call(port, "SAVE")
        saving = int(re.findall(r"cmdstat_save:calls=1,usec=(\d+)", call(port, "INFO", "commandstats"))[0]) / 1e6
        os.kill(pid, signal.SIGTERM)
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        size = (machine.folder / "dump.rdb").stat().st_size
        pid = machine.spawn(*server)
        loading = logged(machine, r"DB loaded from disk: ([\d.]+) seconds")
        print(
            f"| Redis | {saving:.1f} s | {loading:.1f} s | {size / 1e6:.0f} MB | {before:.0f} MiB | {status_mib(pid, 'VmHWM:'):.0f} MiB |"
        )


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    binary, items = Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) == 3 else 1_000_000
    print("| | saving | loading | file | memory before | peak memory after |\n| --- | --: | --: | --: | --: | --: |")
    ringhold(binary, items, "Ringhold", {})
    ringhold(binary, items, "Ringhold with an encryption key", {"CACHE_ENCRYPTION_KEY": os.urandom(32).hex()})
    redis(items)


if __name__ == "__main__":
    main()
