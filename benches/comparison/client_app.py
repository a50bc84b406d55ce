"""The Python application of benches/clients: `client_app.py Python|asyncio URL`. With Valkey, it converts JSON itself."""

import asyncio
import itertools
import json
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import redis.asyncio
from ringhold_client import AsyncClient, Client

BATCH = 100
PRODUCTS: dict[str, Any] = json.loads(Path("products.json").read_text())
KEYS, IMAGE = list(PRODUCTS), Path("image").read_bytes()
BATCHES = [{key: PRODUCTS[key] for key in KEYS[first : first + BATCH]} for first in range(0, len(KEYS), BATCH)]

Calls = dict[str, Callable[..., Any]]


def miss(key: str) -> dict[str, Any]:
    raise LookupError(f"{key} is missing")


async def miss_async(key: str) -> dict[str, Any]:
    return miss(key)


def ringhold(url: str, is_async: bool) -> Calls:
    cache: Any = AsyncClient(url) if is_async else Client(url)
    cached = cache.cached(ttl=3600, key=lambda key: key)(miss_async if is_async else miss)
    calls = {"get": cache.get, "set": cache.set, "get_many": cache.get_many, "set_many": cache.set_many, "cached": cached}
    return calls | {"get_bytes": cache.get, "set_bytes": cache.set, "combined_set": AsyncClient(url, combine="all").set}


def valkey(url: str, is_async: bool) -> Calls:
    cache: Any = redis.asyncio.from_url(url) if is_async else redis.from_url(url)
    encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode

    async def get_async(key: str) -> Any:
        return json.loads(await cache.get(key))

    async def get_many_async(keys: list[str]) -> Any:
        return dict(zip(keys, map(json.loads, await cache.mget(keys)), strict=True))

    calls: Calls = {
        "get": get_async if is_async else lambda key: json.loads(cache.get(key)),
        "get_many": get_many_async if is_async else lambda keys: dict(zip(keys, map(json.loads, cache.mget(keys)), strict=True)),
        "set": lambda key, value: cache.set(key, encode(value)),
        "set_many": lambda values: cache.mset({key: encode(value) for key, value in values.items()}),
    }
    return calls | {"cached": calls["get"], "combined_set": calls["set"], "get_bytes": cache.get, "set_bytes": cache.set}


def cases(call: str) -> Iterator[tuple[tuple[Any, ...], Callable[[Any], bool]]]:
    """Yields the arguments of each call, with a quick check of its result."""
    for at in itertools.cycle(range(len(KEYS))):
        key, batch = KEYS[at], BATCHES[at % len(BATCHES)]
        match call:
            case "get" | "cached":
                yield (key,), lambda result, at=at: bool(result["id"] == at)  # type: ignore[misc]
            case "get_many":
                yield (list(batch),), lambda result: len(result) == BATCH
            case "get_bytes":
                yield ("image",), lambda result: len(result) == len(IMAGE)
            case _:
                yield (batch,) if call == "set_many" else ("upload", IMAGE) if call == "set_bytes" else (key, PRODUCTS[key]), lambda _: True


async def repeat(call: Callable[..., Any], work: Iterator[Any], end: float, is_async: bool) -> int:
    for count, (arguments, is_right) in enumerate(work, 1):
        assert is_right(await call(*arguments) if is_async else call(*arguments))
        if time.monotonic() >= end:
            return count
    raise AssertionError("the work never ends")


async def main(is_async: bool, url: str) -> None:
    calls = (ringhold if url.startswith("http") else valkey)(url, is_async)
    work = {name: cases(name) for name in calls}
    for name, callers, seconds in map(json.loads, sys.stdin):
        if name == "fill":
            calls["set_many"](PRODUCTS)
            calls["set_bytes"]("image", IMAGE)
            assert calls["get_many"](KEYS) == PRODUCTS and calls["get_bytes"]("image") == IMAGE
            print(1, flush=True)
            continue
        end = time.monotonic() + seconds
        counts = await asyncio.gather(*(repeat(calls[name], work[name], end, is_async) for _ in range(callers)))
        print(sum(counts) * (BATCH if name.endswith("many") else 1), flush=True)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1] == "asyncio", sys.argv[2]))
