"""Each call counts as one hit or one miss, whatever requests it takes."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest
from harness import PATIENCE, Connect, api, fail, until
from relay import Relay

from ringhold_client import Backend, Client

COUNTERS = ("hits", "misses", "sets", "deletes", "evictions", "expired", "invalidated", "total_items")


def assert_counted(namespace: str, uses: dict[str, int] | None, backend: str = "memory", **expected: int) -> None:
    """`uses` are the reads and writes of each key. The counters that are not named must be 0."""
    counters = api("GET", f"cache/stats?backend={backend}", namespace=namespace)["raw_stats"]
    assert {name: counters[name] for name in COUNTERS} == dict.fromkeys(COUNTERS, 0) | expected
    hot_keys = api("GET", f"cache/analytics/hot-keys?backend={backend}", namespace=namespace)["hot_keys"]
    assert uses is None or {one["key"]: one["count"] for one in hot_keys} == uses


@pytest.fixture(autouse=True)
def existing_namespace(namespace: str) -> None:
    """The nodes count nothing for a namespace that does not exist yet."""
    api("PATCH", "cache/config", {"default_ttl": 600}, namespace)


@pytest.mark.parametrize("backend", ["memory", "file"])
def test_single_calls_and_batches(cache: Client, namespace: str, backend: Backend) -> None:
    for _ in range(4):
        cache.get_or_load("a", lambda: 1, ttl=600, backend=backend)
    cache.set_many({"b": 1, "c": 1}, backend=backend)
    cache.get_many(["a", "b", "d"], backend=backend)
    cache.get_raw("b", backend=backend)
    cache.get_item("d", backend=backend)
    assert len(list(cache.export(backend=backend))) == len(list(cache.keys(backend=backend))) == 3
    assert_counted(namespace, {"a": 6, "b": 3, "c": 1, "d": 2}, backend, hits=6, misses=3, sets=3, total_items=3)
    cache.delete_many(["b", "d"], backend=backend)
    cache.invalidate(pattern="c")
    assert_counted(namespace, None, backend, hits=6, misses=3, sets=3, deletes=1, invalidated=1, total_items=1)


def test_callers_that_wait_for_a_flight_or_a_lease(connect: Connect, namespace: str, relay: Relay, pool: ThreadPoolExecutor) -> None:
    responses, opened = list[str](), threading.Event()
    clients = [connect(relay.url, lambda response: responses.append(str(response.url))) for _ in range(2)]
    calls = [pool.submit(client.get_or_load, "k", lambda: opened.wait(PATIENCE), ttl=600) for client in clients * 3]
    # All have missed, and the client without the lease has asked for it twice.
    until(lambda: sum("lease=" not in url for url in responses) == 6 and relay.count("lease=") >= 3)
    opened.set()
    assert all(call.result() for call in calls)
    assert_counted(namespace, {"k": 7}, misses=6, sets=1, total_items=1)


def test_a_stale_hit_with_its_refresh(cache: Client, namespace: str) -> None:
    cache.set("k", 1, ttl=1, stale_ttl=600)
    until(lambda: not list(cache.keys()))
    assert cache.get_or_load("k", lambda: 2, ttl=600, stale_ttl=600) == 1
    until(lambda: list(cache.keys()))
    assert_counted(namespace, {"k": 3}, hits=1, sets=2, expired=1, total_items=1)


def test_a_released_lease(cache: Client, namespace: str) -> None:
    with pytest.raises(LookupError):
        cache.get_or_load("k", fail, ttl=600)
    cache.set("k", 1)
    assert_counted(namespace, None, misses=1, sets=1, total_items=1)


def test_an_item_of_another_format(cache: Client, namespace: str) -> None:
    cache.set("k", 1)
    assert cache.get_or_load("k", lambda: 2, ttl=600, serializer=json) == 2
    assert_counted(namespace, None, hits=1, misses=1, sets=2, total_items=2)


@dataclass
class Shop:
    def __init__(self, name: str) -> None:
        self.name = name


def name_of(shop: Shop) -> str:
    return shop.name


def test_the_second_variant_of_a_key(blocking: Client, namespace: str) -> None:
    function = blocking.cached(ttl=600)(name_of)
    assert [function(Shop(name)) for name in "abb"] == list("abb")
    key = function.key(Shop("b"))
    blocking.set(key, "c")
    assert blocking.get(key) == blocking.get_many([key])[key] == "c"
    # Each of the second variant's four reads finds the first item, and then looks up its own.
    assert_counted(namespace, None, hits=4 + 3, misses=2, sets=3, total_items=2)
