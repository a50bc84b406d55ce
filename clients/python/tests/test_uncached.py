"""A function that works without the cache works with it, even if its result cannot be stored."""

import collections
import datetime
import decimal
import http
import itertools
import math
import os
import pickle
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import httpx
import pydantic
import pytest
from harness import PATIENCE, Connect, api, until

from ringhold_client import Client, RingholdError

CIRCLE = list[object]()
CIRCLE.append(CIRCLE)


class Summer(datetime.tzinfo):
    def utcoffset(self, at: datetime.datetime | None) -> datetime.timedelta | None:
        return datetime.timedelta(hours=2 if 3 < at.month < 11 else 1) if at else None

    dst = tzname = lambda *_: None


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.name == "ringhold_client" and record.levelname == "WARNING"]


@pytest.mark.parametrize(
    ("value", "serializer"),
    [
        (object(), None),
        ({"price": decimal.Decimal(1)}, None),
        ([{1}], None),
        (collections.defaultdict(list, a=[1]), None),
        (collections.Counter("a"), None),
        (os.terminal_size((80, 24)), None),
        ({http.HTTPStatus.OK: 1}, None),
        ([http.HTTPMethod.GET], None),
        (bytearray(b"a"), None),
        (datetime.timedelta.max, None),
        (datetime.datetime(2020, 1, 2, tzinfo=Summer()), None),
        ([math.nan], None),
        (CIRCLE, None),
        ({1: "a", "1": "b"}, None),
        (iter([1]), None),
        (threading.Lock(), pickle),
        ("secret", SimpleNamespace(dumps=str, loads=int)),
    ],
)
def test_a_result_of_another_type_is_returned_as_it_is(
    cache: Client, namespace: str, caplog: pytest.LogCaptureFixture, value: object, serializer: Any
) -> None:
    for key in ("other", "k"):
        assert cache.get_or_load(key, lambda: value, ttl=60, serializer=serializer) is value
    (warning,) = warnings(caplog)
    assert "serializer=" in warning and "secret" not in warning
    assert api("GET", "cache/get/k?lease=1", namespace=namespace)["token"]


@pytest.mark.parametrize("size", [1_100_000, 20_000_000])
def test_a_result_that_is_too_large_is_returned(cache: Client, namespace: str, caplog: pytest.LogCaptureFixture, size: int) -> None:
    for key in ("other", "k"):
        assert len(cache.get_or_load(key, lambda: "x" * size, ttl=60)) == size
    (warning,) = warnings(caplog)
    assert "CACHE_MAX_" in warning
    assert api("GET", "cache/get/k?lease=1", namespace=namespace)["token"]


@pytest.mark.parametrize("key", ["x" * 300, "ü" * 200, b"\xff" * 4000, "x" * 100_000, "\ud83d", "\n\ud83d"], ids=range(6))
def test_a_result_whose_key_is_refused_is_returned(cache: Client, caplog: pytest.LogCaptureFixture, key: str | bytes) -> None:
    numbers = itertools.count()
    assert [cache.get_or_load(key, lambda: next(numbers), ttl=60) for _ in range(2)] == [0, 1]
    (warning,) = warnings(caplog)
    assert "CACHE_MAX_KEY_LENGTH" in warning and len(warning) < 500
    assert cache.get_or_load("k", lambda: 1, ttl=60) == cache.get("k") == 1


@pytest.mark.parametrize(
    "tags",
    [["x" * 129], [""], ["\ud83d"], [7], [uuid.UUID(int=1)], [[]], list(map(str, range(129))), [f"{at:100}" for at in range(100)]],
    ids=range(8),
)
def test_a_result_is_never_stored_with_fewer_tags(cache: Client, caplog: pytest.LogCaptureFixture, tags: list[Any]) -> None:
    numbers = itertools.count()
    assert [cache.get_or_load("k", lambda: next(numbers), ttl=60, tags=["good", *tags]) for _ in range(2)] == [0, 1]
    (warning,) = warnings(caplog)
    assert "128 tags" in warning and cache.get_item("k") is None


def test_other_invalid_options_and_set_still_raise(cache: Client) -> None:
    with pytest.raises(RingholdError, match="ttl"):
        cache.get_or_load("k", lambda: 1, ttl=10**15, tags=["x" * 129])
    with pytest.raises(RingholdError, match="tag"):
        cache.set("k", 1, tags=["x" * 129])
    with pytest.raises(RingholdError, match="CACHE_MAX_KEY_LENGTH"):
        cache.set("x" * 300, 1)


def echo(value: object) -> object:
    return value


@pytest.mark.parametrize(
    ("argument", "key"), [(object(), None), (CIRCLE, None), (None, echo), ("x" * 300, echo), ("x" * 100_000, echo)], ids=range(5)
)
def test_a_call_without_a_usable_key_runs_and_can_be_invalidated(
    blocking: Client, caplog: pytest.LogCaptureFixture, argument: object, key: Any
) -> None:
    cached = blocking.cached(ttl=60, key=key)(echo)
    assert [repr(cached(argument)) for _ in range(2)] == [repr(argument)] * 2
    (warning,) = warnings(caplog)
    assert "test_uncached.echo" in warning
    assert cached.invalidate(argument) is False
    assert len(warnings(caplog)) == (1 if isinstance(argument, str) else 2)


def test_a_warning_does_not_quote_the_result(blocking: Client, caplog: pytest.LogCaptureFixture) -> None:
    class Count(pydantic.BaseModel):
        number: int

    def load() -> Count:
        wrong: Any = {"number": "secret", "tags": {"a"}}
        return wrong  # type: ignore[no-any-return]

    assert blocking.cached(ttl=60, key=lambda: "k")(load)()
    (warning,) = warnings(caplog)
    assert "Count" in warning and "secret" not in warning


def test_waiting_callers_load_their_own_results_at_the_same_time(connect: Connect, pool: ThreadPoolExecutor) -> None:
    responses, turns, others = list[httpx.Response](), itertools.count(), threading.Barrier(3)
    cache = connect(hook=responses.append)

    def load() -> object:
        if next(turns) == 0:
            until(lambda: len(responses) >= 5)
        else:
            others.wait(PATIENCE)
        return object()

    calls = [pool.submit(cache.get_or_load, "k", load, ttl=60, lease=3600) for _ in range(4)]
    assert len({call.result() for call in calls}) == 4


def test_a_key_whose_result_could_not_be_encoded_waits_for_no_lease(cache: Client, namespace: str) -> None:
    cache.get_or_load("k", object, ttl=60)
    assert api("GET", "cache/get/k?lease=3600", namespace=namespace)["token"]
    assert type(cache.get_or_load("k", object, ttl=60, lease=3600)) is object
    cache.delete("k")
    assert cache.get_or_load("k", lambda: 1, ttl=60) == cache.get("k") == 1


def test_a_refresh_that_cannot_be_stored_removes_the_stale_result(cache: Client, namespace: str) -> None:
    cache.get_or_load("k", lambda: "old", ttl=1, stale_ttl=600)
    until(lambda: cache.get("k") is None)
    assert cache.get_or_load("k", object, ttl=1, stale_ttl=600) == "old"
    cache.close()
    until(lambda: not api("GET", "cache/get/k?stale=true", namespace=namespace)["found"])
