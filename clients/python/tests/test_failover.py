"""Which requests are retried, where and when."""

import contextlib
import os
import signal
import time
from collections.abc import Callable

import httpx
import pytest
from harness import URL, Connect, Router, api, until

from ringhold_client import Client, UnavailableError


def test_requests_go_on_when_a_router_is_killed(connect: Connect, routers: list[Router]) -> None:
    served = set()
    cache = connect([router.url for router in routers], lambda response: served.add(response.url.port))
    assert ([cache.incr("n") for _ in range(4)], len(served)) == ([1, 2, 3, 4], 2)
    routers[0].kill()
    assert [cache.incr("n") for _ in range(4)] == [5, 6, 7, 8]
    routers[1].kill()
    with pytest.raises(UnavailableError) as raised:
        cache.incr("n")
    assert (raised.value.code, raised.value.outcome) == ("unreachable", "not_applied")


def test_a_router_that_hangs_is_avoided_until_it_is_back(connect: Connect, cache: Client, routers: list[Router]) -> None:
    cache.set("k", 1)
    served: list[str] = []
    cache = connect([routers[0].url, URL], lambda response: served.append(str(response.url)), timeout=5)
    routers[0].process.send_signal(signal.SIGSTOP)
    os.waitpid(routers[0].process.pid, os.WUNTRACED)
    assert [cache.get("k"), cache.get("k")] == [1, 1]
    # A write that went to the stopped router would fail with an unknown outcome.
    assert [cache.incr("n") for _ in range(4)] == [1, 2, 3, 4]
    routers[0].process.send_signal(signal.SIGCONT)
    until(lambda: cache.get("k") and served[-1].startswith(routers[0].url))


def test_a_write_whose_response_is_lost_is_not_repeated(connect: Connect, cache: Client) -> None:
    losses = [1]

    def lose(_: httpx.Response) -> None:
        if losses and losses.pop():
            raise httpx.ReadError("lost")

    lossy = connect(hook=lose)
    with pytest.raises(UnavailableError) as raised:
        lossy.incr("n")
    assert (raised.value.outcome, cache.get("n")) == ("unknown", 1)
    calls: list[Callable[[], object]] = [lambda: lossy.get("n"), lambda: lossy.get_many(["n"]), lossy.clear]
    for repeatable, result in zip(calls, [1, {"n": 1}, 0], strict=True):
        losses.append(1)
        assert repeatable() == result


def test_a_write_that_was_not_applied_goes_to_the_next_router(connect: Connect, dead_url: str) -> None:
    isolated, statuses = Router(dead_url.removeprefix("http://"), CACHE_REQUEST_TIMEOUT_MS="100"), []
    with contextlib.ExitStack() as stack:
        stack.callback(isolated.kill)
        cache = connect([isolated.url, URL], lambda response: statuses.append(response.status_code), retries=0)
        assert [cache.incr("n"), cache.incr("n")] == [1, 2]
        assert sorted(statuses) == [200, 200, 503]
        assert connect(isolated.url).get_or_load("k", lambda: 1, ttl=60) == 1


def test_retry_after_is_honoured(connect: Connect, namespace: str) -> None:
    api("PUT", f"namespaces/{namespace}/quota", {"max_operations_per_second": 1})
    responses: list[tuple[int, float]] = []
    cache, total = connect([URL, URL], lambda response: responses.append((response.status_code, time.monotonic()))), 0
    while all(status == 200 for status, _ in responses):
        total += 1
        assert cache.incr("n") == total < 1000
    (refused, refused_at), (_, retried_at) = responses[total - 1 : total + 1]
    assert refused == 429 and retried_at - refused_at >= 1


def test_a_long_retry_after_is_left_to_the_caller(connect: Connect, namespace: str) -> None:
    statuses = []
    key = api("POST", "keys", {"name": namespace, "scopes": ["read", "write"], "rate_limit_per_minute": 1})["api_key"]
    cache = connect(hook=lambda response: statuses.append(response.status_code), api_key=key)
    cache.get("k")
    with pytest.raises(UnavailableError) as raised:
        cache.get("k")
    assert statuses == [200, 429] and raised.value.retry_after > 10
