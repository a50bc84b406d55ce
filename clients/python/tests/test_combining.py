"""Concurrent calls of the asyncio client share requests, and each keeps its own result."""

import asyncio
import contextlib
import contextvars
import json
import threading
from collections.abc import Awaitable, Callable
from typing import Any

import httpx
import pytest
from harness import API_KEY, PATIENCE, URL, Router, api
from relay import Relay, response

from ringhold_client import AsyncClient, Client, ConflictError, LocalCache, RingholdError, UnavailableError

Run = Callable[..., Any]
UNAVAILABLE = {"error": {"code": "unavailable", "detail": "no primary"}}


@pytest.fixture
def run(namespace: str, relay: Relay) -> Run:
    """Runs a coroutine function with a client behind the relay."""

    def run_with(work: Callable[[AsyncClient], Awaitable[Any]], urls: list[str] | None = None, **options: Any) -> Any:
        async def main() -> Any:
            async with AsyncClient(urls or relay.url, **{"api_key": API_KEY, "namespace": namespace, **options}) as cache:
                return await work(cache)

        return asyncio.run(main())

    return run_with


def reads(*keys: str) -> Callable[[AsyncClient], Awaitable[Any]]:
    return lambda cache: asyncio.gather(*map(cache.get, keys), return_exceptions=True)


def counts(relay: Relay) -> tuple[int, int]:
    """The numbers of batches of reads, and of single reads."""
    return relay.count("get-batch"), relay.count("/get/")


def test_each_read_gets_its_own_value_error_and_count(run: Run, blocking: Client, relay: Relay, namespace: str) -> None:
    blocking.set_many({"list": [1], "bytes": b"\xff", "null": None})
    first, second, *others, refused = run(reads("list", "list", "bytes", "null", "missing", "k" * 300))
    assert (first, second, others) == ([1], [1], [b"\xff", None, None]) and first is not second
    assert isinstance(refused, RingholdError) and refused.status == 422
    counters = api("GET", "cache/stats", namespace=namespace)["raw_stats"]
    assert (counts(relay), counters["hits"], counters["misses"]) == ((1, 1), 4, 1)


def test_a_read_goes_alone_without_others_or_on_request(run: Run, relay: Relay) -> None:
    async def hook(_: httpx.Request) -> None:
        pass

    hooked = {"event_hooks": {"request": [hook]}, "verify": False}
    run(reads("a"))
    run(reads("a", "b"), combine="none")
    run(reads("a", "b"), http_options=hooked)
    assert counts(relay) == (0, 5)
    run(reads("a", "b"), http_options=hooked, combine="reads")
    assert counts(relay) == (1, 5)


def test_only_reads_with_the_same_options_share_a_request(run: Run, blocking: Client, relay: Relay) -> None:
    blocking.set("k", "memory")
    blocking.set("k", "file", backend="file")
    values = run(lambda cache: asyncio.gather(*(cache.get("k", backend=backend) for backend in ("memory", "file") * 2)))
    assert (values, counts(relay)) == (["memory", "file"] * 2, (2, 0))


def test_each_read_is_sent_with_the_token_of_its_caller(run: Run, blocking: Client, relay: Relay, namespace: str) -> None:
    blocking.set("secret", 1)
    guest = api("POST", "keys", {"name": namespace, "scopes": ["read"], "key_patterns": ["public*"]})["api_key"]
    token = contextvars.ContextVar[str]("token")

    async def read(cache: AsyncClient, own: str) -> Any:
        token.set(own)
        try:
            return await cache.get("secret")
        except RingholdError as error:
            return error.status

    results = run(lambda cache: asyncio.gather(*(read(cache, own) for own in (API_KEY, guest, "expired") * 2)), api_key=token.get)
    assert (results, relay.count("get-batch")) == ([1, 403, 401] * 2, 3)


def test_a_read_does_not_join_a_batch_from_before_its_write(run: Run, relay: Relay) -> None:
    arrived, may_respond = threading.Event(), threading.Event()

    def hold(request: str) -> list[bytes] | None:
        if "get-batch" not in request:
            return None
        arrived.set()
        may_respond.wait(PATIENCE)
        return response(200, b'{"items":[null,null]}')

    async def work(cache: AsyncClient) -> Any:
        early = asyncio.ensure_future(reads("k", "k")(cache))
        await asyncio.to_thread(arrived.wait, PATIENCE)
        await cache.set("k", 1)
        value = await cache.get("k")
        may_respond.set()
        return value, await early

    relay.respond = hold
    assert run(work) == (1, [None, None])


@pytest.mark.parametrize("turns", range(1, 5))
@pytest.mark.parametrize("cancelled", [0, 1])
def test_a_cancelled_read_spares_the_others(run: Run, blocking: Client, turns: int, cancelled: int) -> None:
    blocking.set("k", 1)

    async def work(cache: AsyncClient) -> Any:
        calls = [asyncio.create_task(cache.get("k")) for _ in range(4)]
        for _ in range(turns):
            await asyncio.sleep(0)
        assert calls.pop(cancelled).cancel()
        return await asyncio.wait_for(asyncio.gather(*calls), PATIENCE)

    assert run(work) == [1, 1, 1]


def test_batches_stay_within_their_limits(run: Run, relay: Relay) -> None:
    assert run(reads(*map(str, range(2000)))) == [None] * 2000 and counts(relay) == (2, 0)
    # JSON needs two bytes for a quote.
    assert run(reads(*['"' * 250] * 600)) == [None] * 600 and counts(relay) == (4, 0)


@pytest.mark.parametrize("turns", range(1, 5))
def test_closing_the_client_leaves_no_read_waiting(run: Run, turns: int) -> None:
    async def work(cache: AsyncClient) -> Any:
        calls = [asyncio.create_task(cache.get("k")) for _ in range(2)]
        for _ in range(turns):
            await asyncio.sleep(0)
        await cache.aclose()
        return await asyncio.wait_for(asyncio.gather(*calls, return_exceptions=True), PATIENCE)

    assert all(isinstance(error, RuntimeError | UnavailableError) for error in run(work))


def test_a_rate_limit_is_waited_for(run: Run, relay: Relay) -> None:
    relay.respond = lambda _: response(429, b'{"code":"rate_limited","detail":"","request_id":"1"}', Retry_After="3600")
    errors = run(reads("k", "k"), [relay.url, f"{relay.url}/"])
    assert ([error.retry_after for error in errors], counts(relay)) == ([3600] * 2, (1, 0))


def test_reads_go_alone_after_a_batch_has_timed_out(run: Run, relay: Relay) -> None:
    ended = threading.Event()

    async def twice(cache: AsyncClient) -> Any:
        return [await reads("k", "k")(cache) for _ in range(2)]

    relay.respond = lambda request: [] if "get-batch" in request and ended.wait(PATIENCE) else None
    results = run(twice, timeout=2)
    ended.set()
    assert (results, counts(relay)) == ([[None] * 2] * 2, (1, 4))


def test_values_that_do_not_fit_into_the_response_are_read_alone(run: Run, blocking: Client, relay: Relay) -> None:
    blocking.set("k", value := "v" * 1_000_000)
    assert run(reads(*["k"] * 40)) == [value] * 40
    assert relay.count("get-batch") == 1 and 0 < relay.count("/get/") < 40
    assert blocking.stats()["raw_stats"]["hits"] == 40


def test_reads_go_alone_after_a_batch_was_too_large(run: Run, blocking: Client, relay: Relay) -> None:
    async def twice(cache: AsyncClient) -> Any:
        return [await reads("k", "k", "k")(cache) for _ in range(2)]

    blocking.set("k", 1)
    with contextlib.ExitStack() as stack:
        stack.callback((router := Router(CACHE_MAX_BATCH_SIZE="2")).kill)
        router.wait_until_ready()
        own = stack.enter_context(contextlib.closing(Relay(router.url)))
        assert (run(twice, [own.url]), counts(own)) == ([[1] * 3] * 2, (1, 6))


def test_a_refused_batch_is_not_waited_for(run: Run, blocking: Client, relay: Relay) -> None:
    blocking.set("k", 1)
    refusal = response(429, b'{"code":"quota_exceeded","detail":"","request_id":"1"}', Retry_After="3600")
    relay.respond = lambda request: refusal if "get-batch" in request else None
    assert (run(reads("k", "k"), retries=0), counts(relay)) == ([1, 1], (1, 2))


def test_a_failed_key_counts_as_one_attempt(run: Run, relay: Relay) -> None:
    relay.respond = lambda _: response(200, json.dumps({"items": [UNAVAILABLE, {"value": 1}, UNAVAILABLE]}).encode())
    first, value, second = run(reads("a", "b", "c"), retries=0)
    assert isinstance(first, UnavailableError) and first is not second
    assert (first.status, value, second.status, counts(relay)) == (503, 1, 503, (1, 0))


def test_the_reads_of_a_failed_batch_go_to_the_next_router(run: Run, blocking: Client, relay: Relay) -> None:
    async def twice(cache: AsyncClient) -> Any:
        return [await reads("k", "k")(cache) for _ in range(2)]

    blocking.set("k", 1)
    relay.respond = lambda _: []
    assert (run(twice, [relay.url, URL], retries=0), relay.count("/get/")) == ([[1, 1]] * 2, 0)
    first, second = run(reads("k", "k"), retries=0)
    assert isinstance(first, UnavailableError) and isinstance(second, UnavailableError) and first is not second


def test_the_whole_responses_of_the_previous_release_are_read(run: Run, relay: Relay) -> None:
    results = [{"success": True, "result": {"found": True, "cache_item": {"value": 1}}}, {"success": True, "result": {"found": False}}]
    relay.respond = lambda _: response(200, json.dumps({"found_count": 1, "results": results}).encode())
    assert (run(reads("a", "b")), counts(relay)) == ([1, None], (1, 0))


def test_the_first_reads_of_loads_share_a_request_and_fill_the_local_cache(run: Run, blocking: Client, relay: Relay) -> None:
    async def load() -> str:
        return "loaded"

    async def work(cache: AsyncClient) -> None:
        async with asyncio.timeout(PATIENCE):
            batches = -1
            while batches != (batches := relay.count("get-batch")):
                assert await asyncio.gather(*(cache.get_or_load(key, load, ttl=600) for key in "ab")) == [10**30, [-0.0]]

    blocking.set_many({"a": 10**30, "b": [-0.0]})
    run(work, local_cache=LocalCache())
    assert relay.count("get-batch") > 0 and relay.count("/get/") == 0


def test_plain_writes_share_a_request_only_on_request(run: Run, blocking: Client, relay: Relay) -> None:
    def writes(cache: AsyncClient) -> Awaitable[Any]:
        calls = cache.set("a", 1), cache.set("b", 2, ttl=60), cache.set("c", 3, ttl=-1), cache.set("taken", 4, if_absent=True)
        return asyncio.gather(*calls, return_exceptions=True)

    blocking.set("taken", 0)
    run(writes)
    assert relay.count("set-batch") == 0
    version, _, invalid, conflict = run(writes, combine="all")
    assert (item := blocking.get_item("a")) and (item.version, invalid.status, type(conflict)) == (version, 422, ConflictError)
    assert (relay.count("set-batch"), relay.count("/set")) == (1, 4 + 3)


def test_combined_writes_whose_response_is_lost_are_not_repeated(run: Run, relay: Relay) -> None:
    relay.lose.append("set-batch")
    errors = run(lambda cache: asyncio.gather(cache.set("a", 1), cache.set("b", 2), return_exceptions=True), combine="all")
    assert ([error.outcome for error in errors], len(relay.requests)) == (["unknown"] * 2, 1)
