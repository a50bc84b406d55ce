"""The commands that are measured, and the data that they read."""

import hashlib
import random
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache

from resp import call, encode, store
from servers import System

# The load generator replaces this argument by a new number in each request, because a write that changes nothing is only a read.
FRESH = b"%FRESH%%"
FIELDS = 10

# The usual form, which a baseline without Lua recognises too.
UNLOCK = 'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end'
TOKEN_BUCKET = """
local bucket = redis.call('HMGET', KEYS[1], 'tokens', 'time')
local now, rate, capacity = tonumber(ARGV[1]), 0.5, 100
local tokens = math.min(capacity, (tonumber(bucket[1]) or capacity) + math.max(0, now - (tonumber(bucket[2]) or now)) * rate)
local allowed = tokens >= 1 and 1 or 0
redis.call('HSET', KEYS[1], 'tokens', tokens - allowed, 'time', now)
redis.call('EXPIRE', KEYS[1], 600)
return allowed
"""


@dataclass(frozen=True)
class Keys:
    """Keys with a common prefix. Those with a value size are stored before the run."""

    prefix: str
    count: int
    value_bytes: int = 0

    def all(self) -> list[bytes]:
        """Returns their names."""
        return [f"{self.prefix}:{number:012}".encode() for number in range(self.count)]


SMALL, MEDIUM, LARGE = Keys("small", 100_000, 100), Keys("medium", 3_000, 10_000), Keys("large", 60, 500_000)
HASHES, SHORT_LIST, LONG_LIST, CHANNEL = Keys("hash", 10_000), Keys("short", 1), Keys("long", 1), Keys("channel", 1)


@dataclass(frozen=True)
class Request:
    """Bytes that a client sends at once, and the number of lines that it then waits for."""

    data: bytes
    lines: int


@dataclass(frozen=True)
class Workload:
    """One row of a table."""

    name: str
    keys: Keys
    # Makes the round trips for some keys. The flag says that one command may name several keys.
    requests: Callable[[list[bytes], bool], list[Request]]
    is_write: bool = False
    # The number of keys that one call of `requests` gets, and the number of keys that count as one operation.
    batch: int = 1
    keys_per_operation: int = 1
    clients: int = 48


@cache
def value(size: int) -> bytes:
    """Hexadecimal digits, so that replies can be counted in lines."""
    return random.Random(size).randbytes(size // 2).hex().encode()


def pipeline(command: Callable[[bytes], bytes], lines: int = 1) -> Callable[[list[bytes], bool], list[Request]]:
    """One command for each key, all in one request."""
    return lambda keys, _: [Request(b"".join(map(command, keys)), lines * len(keys))]


def set_command(size: int) -> Callable[[bytes], bytes]:
    """A SET with a value of this size."""
    return lambda key: encode("SET", key, value(size))


def evalsha(script: str, key: bytes, argument: bytes | int) -> bytes:
    """Calls a script that `fill` has loaded."""
    return encode("EVALSHA", hashlib.sha1(script.encode()).hexdigest(), 1, key, argument)


def mset(keys: list[bytes], is_one_command: bool) -> list[Request]:
    """Valkey Cluster refuses keys of different slots in one command, so it gets a pipeline."""
    if not is_one_command:
        return pipeline(set_command(100))(keys, False)
    return [Request(encode("MSET", *(argument for key in keys for argument in (key, value(100)))), 1)]


def lock(keys: list[bytes], _: bool) -> list[Request]:
    """Takes a lock and releases it, in two round trips."""
    token = random.getrandbits(30)
    return [Request(encode("SET", keys[0], token, "NX", "PX", 30_000), 1), Request(evalsha(UNLOCK, keys[0], token), 1)]


def transaction(commands: list[bytes]) -> Request:
    """Wraps commands whose replies have one line each."""
    return Request(encode("MULTI") + b"".join(commands) + encode("EXEC"), 2 + 2 * len(commands))


def transfer(keys: list[bytes], _: bool) -> list[Request]:
    """Moves one unit from the first key to the second."""
    return [transaction([encode("DECR", keys[0]), encode("INCR", keys[1])])]


def zadd(members: int) -> Callable[[list[bytes], bool], list[Request]]:
    """Gives one of so many members a new score."""
    return pipeline(lambda key: encode("ZADD", key, FRESH, f"member{random.randrange(members)}"))


get = pipeline(lambda key: encode("GET", key), 2)
incr = pipeline(lambda key: encode("INCR", key))
hgetall = pipeline(lambda key: encode("HGETALL", key), 1 + 4 * FIELDS)
hset = pipeline(lambda key: encode("HSET", key, f"f{random.randrange(FIELDS)}", FRESH))
hincrby = pipeline(lambda key: encode("HINCRBY", key, f"f{random.randrange(100)}", 1))
push_and_pop = pipeline(lambda key: encode("RPUSH", key, value(20)) + encode("LPOP", key), 3)

GET = Workload("GET", SMALL, get)
GET_16 = Workload("GET, pipelines of 16", SMALL, get, batch=16)
HSET = Workload("HSET", HASHES, hset, True)
HOT_ZADD = Workload("ZADD on one key", Keys("board", 1), zadd(10_000), True)
HOT_HINCRBY = Workload("HINCRBY on one key", Keys("sums", 1), hincrby, True)

COMPARED = [
    GET,
    GET_16,
    Workload("MGET of 100", SMALL, lambda keys, _: [Request(encode("MGET", *keys), 201)], batch=100, keys_per_operation=100),
    Workload("HGETALL of 10 fields", HASHES, hgetall),
    Workload("HGETALL, pipelines of 16", HASHES, hgetall, batch=16),
    Workload("GET of 10 kB", MEDIUM, get),
    Workload("GET of 500 kB", LARGE, get, clients=6),
    Workload("SET", SMALL, pipeline(set_command(100)), True),
    Workload("SET, pipelines of 16", SMALL, pipeline(set_command(100)), True, batch=16),
    Workload("MSET of 100", SMALL, mset, True, batch=100, keys_per_operation=100),
    Workload("INCR", Keys("counter", 10_000), incr, True),
    HSET,
    Workload("ZADD", Keys("sorted", 10_000), zadd(FIELDS), True),
    Workload(
        "MULTI, INCR, EXPIRE, EXEC",
        Keys("window", 10_000),
        lambda keys, _: [transaction([encode("INCR", keys[0]), encode("EXPIRE", keys[0], 600)])],
        True,
    ),
    HOT_ZADD,
    HOT_HINCRBY,
    Workload("lock and release", Keys("lock", 100_000), lock, True),
    Workload("SET of 10 kB", MEDIUM, pipeline(set_command(10_000)), True),
    Workload("SET of 500 kB", LARGE, pipeline(set_command(500_000)), True, clients=6),
]

HOT_ZADD_400 = Workload("ZADD on one key, 400 clients", HOT_ZADD.keys, HOT_ZADD.requests, True, clients=400)
SET_100 = Workload("a pipeline of 100 SETs", SMALL, pipeline(set_command(100)), True, batch=100, clients=4)
MULTI_100 = Workload("100 SETs in MULTI", SMALL, lambda keys, _: [transaction([*map(set_command(100), keys)])], True, batch=100, clients=4)
INCR_2 = Workload("a pipeline of two INCRs", Keys("account", 100_000), incr, True, batch=2, keys_per_operation=2)
TRANSFER = Workload("a transfer between two keys", INCR_2.keys, transfer, True, batch=2, keys_per_operation=2)
HOT_INCR = Workload("INCR on one key", Keys("hot", 1), incr, True, clients=64)
BUCKET = Workload("a token bucket script", Keys("bucket", 1), pipeline(lambda key: evalsha(TOKEN_BUCKET, key, FRESH)), True, clients=64)
SHORT_QUEUE = Workload("the same on 100 elements", SHORT_LIST, push_and_pop, True)
LONG_QUEUE = Workload("RPUSH and LPOP on 100,000 elements", LONG_LIST, push_and_pop, True)
LONE_SET = Workload("SET", SMALL, pipeline(set_command(100)), True, clients=1)
LONE_PUBLISH = Workload("PUBLISH, one client", CHANNEL, pipeline(lambda channel: encode("PUBLISH", channel, value(100))), clients=1)


def store_all(system: System, keys: Keys, command: Callable[[bytes], bytes]) -> None:
    """Runs a command for each key, at the key's owner."""
    for shard, port in enumerate(system.ports):
        store(port, [command(key) for key in keys.all() if system.shard_of(key) == shard])


def hash_command(fields: int) -> Callable[[bytes], bytes]:
    """An HSET of so many fields with values of 20 bytes."""
    return lambda key: encode("HSET", key, *(argument for field in range(fields) for argument in (f"f{field}", value(20))))


def fill(system: System) -> None:
    """Stores what the compared workloads read, and loads their script."""
    for keys in (SMALL, MEDIUM, LARGE):
        store_all(system, keys, set_command(keys.value_bytes))
    store_all(system, HASHES, hash_command(FIELDS))
    for port in system.ports:
        call(port, "EVAL", UNLOCK, 1, next(key for key in LARGE.all() if system.ports[system.shard_of(key)] == port), "")


def fill_for_ringhold(system: System) -> None:
    """Does the same for the workloads that only Ringhold runs."""
    call(system.ports[0], "SCRIPT", "LOAD", TOKEN_BUCKET)
    for keys, length in ((SHORT_LIST, 100), (LONG_LIST, 100_000)):
        store(system.ports[0], [encode("RPUSH", keys.all()[0], *[value(20)] * 100)] * (length // 100))
