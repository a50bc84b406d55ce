"""The event stream, and the in-process cache that depends on it."""

import contextlib
import signal
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx
import pytest
from harness import PATIENCE, URL, Connect, Router, until

from ringhold_client import Client, Key, LocalCache, RingholdError, Transaction, UnavailableError, _events


class Observed:
    """A client with an in-process cache, which tells whether a read has left the process."""

    def __init__(self, connect: Connect, url: str = URL, **settings: Any) -> None:
        self.reads = 0
        self.held, self.resumed = threading.Event(), threading.Event()
        self.client = connect(url, self._hook, local_cache=LocalCache(**settings), retries=0, timeout=PATIENCE if url == URL else 3)

    def _hook(self, response: httpx.Response) -> None:
        self.reads += "/get/" in response.url.path
        if response.url.path.endswith("/get/slow") and not self.held.is_set():
            self.held.set()
            assert self.resumed.wait(PATIENCE)

    def is_local(self, key: Key) -> bool:
        before = self.reads
        try:
            self.client.get(key)
        except UnavailableError:
            return False
        return self.reads == before

    def warm(self, key: Key) -> None:
        until(lambda: self.is_local(key))


def test_events_report_changes(cache: Client) -> None:
    with contextlib.closing(cache.events("user:*", kinds=["set", "clear"])) as events:
        assert next(events).kind == "ready"
        cache.set("other", 1)
        for key in ["user:\u2028ü", b"user:\xff\n"]:
            assert isinstance(key, str | bytes)
            version = cache.set(key, 1)
            event = next(events)
            assert (event.kind, event.key, event.version) == ("set", key, version)
            cache.delete(key)
        cache.clear()
        assert next(events).kind == "clear"


def test_events_are_refused_for_a_wrong_api_key(connect: Connect) -> None:
    with pytest.raises(RingholdError, match="unauthorized"):
        next(connect(api_key="wrong").events())


def test_events_resume_at_another_router(connect: Connect, cache: Client, routers: list[Router]) -> None:
    requests: list[httpx.Request] = []
    with contextlib.closing(
        connect([router.url for router in routers], lambda response: requests.append(response.request)).events()
    ) as events:
        assert next(events).kind == "ready"
        next(router for router in routers if router.url in str(requests[0].url)).kill()
        cache.set("missed", 1)
        event = next(events)
        assert event.key == "missed" or (event.kind, next(events).kind) == ("reset", "ready")
        cache.set("later", 1)
        assert "later" in (event.key for event in events)
    assert "Last-Event-ID" in requests[-1].headers


@pytest.mark.parametrize("key", ["k", b"\xff\n"])
def test_the_local_cache_follows_other_clients(connect: Connect, cache: Client, key: Key) -> None:
    local = Observed(connect)
    for change in (lambda: cache.set(key, None), lambda: cache.delete(key), lambda: cache.invalidate(tags="t"), cache.clear):
        cache.set(key, [1], tags="t")
        until(lambda: local.client.get(key) == [1] and local.is_local(key))
        local.client.get(key).append("changed by the caller")
        assert local.client.get_or_load(key, list, ttl=60) == [1]
        change()
        until(lambda: local.client.get(key) is None)


def test_the_local_cache_shows_own_writes_at_once(connect: Connect, cache: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    read_stream = _events.read_stream
    # The events of these writes must not help.
    monkeypatch.setattr(_events, "read_stream", lambda transport, _: read_stream(transport, {"kinds": "evict"}))
    local = Observed(connect)
    own = local.client
    writes: list[tuple[Callable[[], object], object]] = [
        (lambda: own.set("k", 2), 2),
        (lambda: own.incr("k"), 2),
        (lambda: own.set_many({"k": 2}), 2),
        (lambda: own.transact(Transaction().incr("k")), 2),
        (lambda: own.delete("k"), None),
        (lambda: own.delete_many(["k"]), None),
        (lambda: own.invalidate(pattern="k"), None),
    ]
    for write, value in writes:
        own.set("k", 1)
        local.warm("k")
        write()
        assert own.get("k") == value


def test_a_response_that_an_invalidation_has_overtaken_is_not_kept(connect: Connect, cache: Client, pool: ThreadPoolExecutor) -> None:
    cache.set_many({"slow": "old", "marker": "old"})
    local = Observed(connect)
    local.warm("marker")
    read = pool.submit(local.client.get, "slow")
    assert local.held.wait(PATIENCE)
    cache.set("slow", "new")
    # Once the later change of the marker has arrived, this one almost certainly has too.
    cache.set("marker", "new")
    until(lambda: local.client.get("marker") == "new")
    local.resumed.set()
    assert read.result() == "old"
    until(lambda: local.client.get("slow") == "new")


def test_the_local_cache_is_bounded(connect: Connect, cache: Client) -> None:
    cache.set_many({"[a]": 1, "[b]": 1, "[c]": 1, "[large]": "x" * 5000, "[half]": "x" * 3750, "other": 1})
    local = Observed(connect, max_items=2, max_bytes=4000, prefix="[")
    for key in ("[a]", "[b]", "[a]", "[c]"):
        local.warm(key)
    assert [local.is_local(key) for key in ("[a]", "[c]", "[b]")] == [True, True, False]
    assert not any(local.is_local(key) for key in ("[large]", "[large]", "other", "other"))
    local.warm("[half]")
    assert not local.is_local("[b]")
    cache.set("[b]", 2)
    until(lambda: local.client.get("[b]") == 2)


def test_local_items_end_with_their_ttl_or_age(connect: Connect, cache: Client) -> None:
    cache.set("k", 1)
    local = Observed(connect, max_age=0.5)
    local.warm("k")
    until(lambda: not local.is_local("k"))
    # The remaining TTL is known only to the second.
    cache.set("short", 1, ttl=1)
    assert not any(local.is_local("short") for _ in range(2))


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_the_local_cache_is_emptied_when_its_stream_breaks(
    connect: Connect, cache: Client, routers: list[Router], monkeypatch: pytest.MonkeyPatch, fault: signal.Signals
) -> None:
    if fault == signal.SIGSTOP:
        monkeypatch.setattr(_events, "SILENCE_SECONDS", 1)
    cache.set("k", "old")
    local = Observed(connect, routers[0].url)
    local.warm("k")
    routers[0].process.send_signal(fault)
    cache.set("k", "new")
    until(lambda: not local.is_local("k"))
    if fault == signal.SIGSTOP:
        routers[0].process.send_signal(signal.SIGCONT)
        local.warm("k")
        assert local.client.get("k") == "new"
