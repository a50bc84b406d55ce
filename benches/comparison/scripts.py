"""Compares the CPU time of long Lua scripts with Valkey's, and that of building a large string by APPEND with a small one.

    python3 benches/comparison/scripts.py BINARY

Needs taskset and valkey-server. Ringhold runs as three nodes with two replicas and one router, and Valkey as one server without a replica.
"""

import statistics
import sys
from collections.abc import Callable
from pathlib import Path

from resp import call, connect, encode, store
from servers import Machine, System

ROUNDS = 5
KEYS = 30_000

LOOP = "local x = 0 for i = 1, 1e7 do x = x + i % 7 end return x"
CALLS = "for i = 1, 20000 do redis.call('INCR', KEYS[1]) end return 1"
CLEAR_TAG = "for _, key in ipairs(redis.call('SMEMBERS', KEYS[1])) do redis.call('UNLINK', key) end return redis.call('UNLINK', KEYS[1])"
SCAN_AND_DELETE = """
    local cursor = '0'
    repeat
        local page = redis.call('SCAN', cursor, 'MATCH', 'page:*')
        cursor = page[1]
        for _, key in ipairs(page[2]) do redis.call('DEL', key) end
    until cursor == '0'
    return 1"""

Action = Callable[[int], None]


def evaluate(script: str) -> Action:
    def run(port: int) -> None:
        if not (reply := call(port, "EVAL", script, 1, "subject")).startswith(":"):
            raise RuntimeError(reply)

    return run


def reset(port: int) -> None:
    store(port, [encode("DEL", "subject")])


def store_pages(port: int) -> None:
    reset(port)
    keys = [f"page:{number}" for number in range(KEYS)]
    store(port, [encode("SET", key, "v") for key in keys] + [encode("SADD", "subject", *keys[at : at + 100]) for at in range(0, KEYS, 100)])


def append(kilobytes: int) -> Action:
    """Appends 1 kB at a time, and waits for each reply."""

    def run(port: int) -> None:
        with connect(port) as connection, connection.makefile("rb") as replies:
            for _ in range(kilobytes):
                connection.sendall(encode("APPEND", "subject", "x" * 1000))
                if not (reply := replies.readline()).startswith(b":"):
                    raise RuntimeError(reply)

    return run


def cpu_ms(system: System, prepare: Action, action: Action) -> float:
    prepare(system.ports[0])
    start = system.cpu_seconds()
    action(system.ports[0])
    return (system.cpu_seconds() - start) * 1000


def compare(name: str, prepare: Action, sides: list[tuple[System, Action]]) -> None:
    """Prints the median of each side, which take turns after one round to warm up."""
    rounds = [[cpu_ms(system, prepare, action) for system, action in sides] for _ in range(1 + ROUNDS)]
    first, second = (statistics.median(side) for side in zip(*rounds[1:], strict=True))
    print(f"| {name} | {first:,.0f} | {second:,.0f} | {first / second:.1f} |", flush=True)


def main() -> None:
    with Machine(core=0) as machine:
        ringhold, valkey = machine.ringhold("Ringhold", Path(sys.argv[1]).resolve()), machine.valkey()
        print("| CPU time, ms | Ringhold | compared with | ratio |\n| --- | --: | --: | --: |")
        for name, prepare, script in [
            ("a loop of 10 million iterations", reset, LOOP),
            ("20,000 calls on one key", reset, CALLS),
            (f"deleting the {KEYS:,} keys that a set lists", store_pages, CLEAR_TAG),
            (f"scanning for {KEYS:,} keys and deleting each", store_pages, SCAN_AND_DELETE),
        ]:
            compare(f"{name}, to Valkey", prepare, [(system, evaluate(script)) for system in (ringhold, valkey)])
        compare("building a 1 MB string by `APPEND`, to a 100 kB one", reset, [(ringhold, append(1000)), (ringhold, append(100))])


if __name__ == "__main__":
    main()
