"""How the client goes on while the cache is sick, and how it comes back."""

import asyncio
import contextlib
import itertools
import signal
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from harness import API_KEY, PATIENCE, URL, Connect, LoneNode, Router, api, fail, until
from relay import Relay, response

from ringhold_client import AsyncClient, Client, UnavailableError


@pytest.fixture
def node() -> Iterator[LoneNode]:
    with contextlib.closing(LoneNode()) as node:
        yield node


@pytest.fixture
def router(node: LoneNode) -> Iterator[Router]:
    # A request that waited for this router's own timeout would outlast the test's patience.
    router = Router(node.address, CACHE_REQUEST_TIMEOUT_MS="60000")
    with contextlib.ExitStack() as stack:
        stack.callback(router.kill)
        router.wait_until_ready()
        yield router


def warnings(caplog: pytest.LogCaptureFixture) -> int:
    return sum(record.name == "ringhold_client" for record in caplog.records)


def test_the_loader_stands_in_while_a_router_has_no_cluster(
    connect: Connect, node: LoneNode, router: Router, caplog: pytest.LogCaptureFixture, pool: ThreadPoolExecutor
) -> None:
    cache = connect(router.url, timeout=90)
    cache.set("k", "cached")
    node.process.send_signal(signal.SIGSTOP)
    until(lambda: not router.is_ready())
    calls = pool.submit(lambda: [cache.get_or_load("k", lambda: "loaded", ttl=60) for _ in range(20)])
    try:
        assert calls.result(PATIENCE) == ["loaded"] * 20 and warnings(caplog) == 1
    finally:
        node.process.send_signal(signal.SIGCONT)
    until(lambda: cache.get_or_load("k", lambda: "loaded", ttl=60) == "cached")


def test_one_slow_failure_is_enough_where_readiness_is_hidden(
    connect: Connect, relay: Relay, library: dict[str, Any], caplog: pytest.LogCaptureFixture
) -> None:
    def time_out(request: str) -> list[bytes]:
        if "/readyz" in request:
            return response(503)
        time.sleep(1.1)
        return response(504)

    cache, keys = connect(relay.url, **library), [f"k{number}" for number in range(20)]
    cache.set("k", "cached")
    for outage in (1, 2):
        relay.respond, started_at = time_out, time.monotonic()
        relay.requests.clear()
        assert [cache.get_or_load(key, lambda: 1, ttl=60) for key in keys] == [1] * 20
        # Beside the first read, there is at most one probe per second.
        assert relay.count("/get/") <= 2 + (time.monotonic() - started_at) / 1.1 < 20
        relay.respond = lambda request: response(503) if "/readyz" in request else None
        until(lambda: cache.get_or_load("k", lambda: "loaded", ttl=60) == "cached")
        assert warnings(caplog) == outage


def test_a_key_that_is_unavailable_does_not_take_the_others_off_the_cache(connect: Connect, relay: Relay) -> None:
    cache, failed = connect(relay.url), threading.Event()
    cache.set("k", "cached")

    def fail_late(request: str) -> list[bytes] | None:
        if "/get/lost" not in request:
            return None
        assert cache.get("k") == "cached"
        time.sleep(1.1)
        failed.set()
        return response(503)

    relay.respond = fail_late
    assert cache.get_or_load("lost", lambda: 1, ttl=60) == 1 and failed.is_set()
    relay.requests.clear()
    assert cache.get_or_load("k", fail, ttl=60) == "cached" and relay.count("/get/k") == 1


def test_calls_in_short_event_loops_return_to_a_distant_cache(namespace: str, cache: Client, relay: Relay) -> None:
    shared = AsyncClient(relay.url, api_key=API_KEY, namespace=namespace)
    cache.set("k", "cached")

    def call() -> str:
        return asyncio.run(shared.get_or_load("k", lambda: asyncio.sleep(0, "loaded"), ttl=60))

    relay.respond = lambda _: []
    assert call() == "loaded"
    relay.respond = lambda _: time.sleep(0.15)
    until(lambda: call() == "cached")


def test_a_rate_limit_is_logged_once(connect: Connect, namespace: str, caplog: pytest.LogCaptureFixture) -> None:
    cache = connect(api_key=api("POST", "keys", {"name": namespace, "scopes": ["read", "write"], "rate_limit_per_minute": 1})["api_key"])
    assert [cache.get_or_load("k", lambda: 1, ttl=60) for _ in range(10)] == [1] * 10
    assert warnings(caplog) == 1


def test_events_can_outlast_an_outage(connect: Connect, cache: Client, relay: Relay, caplog: pytest.LogCaptureFixture) -> None:
    client, attempts = connect(relay.url, retries=0), itertools.count()
    with contextlib.closing(client.events(reconnect=True)) as patient, contextlib.closing(client.events()) as plain:
        assert next(patient).kind == next(plain).kind == "ready"
        relay.respond = lambda _: response(503) if next(attempts) < 4 else None
        relay.close_connections()
        cache.set("missed", 1)
        with pytest.raises(UnavailableError):
            next(plain)
        event = next(patient)
        assert event.key == "missed" or (event.kind, next(patient).kind) == ("reset", "ready")
    assert warnings(caplog) == 1


def test_a_closed_client_sends_nothing(connect: Connect, library: dict[str, Any]) -> None:
    cache = connect(URL, **library)
    cache.close()
    with pytest.raises(RuntimeError, match="closed"):
        cache.get("k")
