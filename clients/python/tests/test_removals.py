"""Removals that exceed a limit of the routers, or reach several backends."""

from collections.abc import Iterator

import pytest
from harness import Connect, Router, api
from relay import Relay, response

from ringhold_client import Client, RingholdError, UnavailableError


@pytest.fixture(scope="module")
def strict_url() -> Iterator[str]:
    router = Router(CACHE_MAX_BATCH_SIZE="10")
    try:
        router.wait_until_ready()
        yield router.url
    finally:
        router.kill()


def test_an_invalidation_takes_any_number_of_tags(cache: Client) -> None:
    tags = [f"{number:128}" for number in range(300)]
    for key, own in {"first": tags[:1], "both": tags[127:129], "last": tags[-1:], "matched": [], "other": ["other"]}.items():
        cache.set(key, 1, tags=own)
    assert cache.invalidate(tags=tags * 2, pattern="match*") == 4
    assert list(cache.keys()) == ["other"]


def test_a_tag_that_no_item_can_have_does_not_stop_an_invalidation(cache: Client) -> None:
    impossible = ["ü" * 65, "", "\ud83d"]
    cache.set("k", 1, tags=["t"])
    assert [cache.invalidate(tags=impossible), cache.invalidate(tags=[*impossible, "t"])] == [0, 1]
    with pytest.raises(RingholdError, match="tags"):
        cache.invalidate(tags=[7])  # type: ignore[list-item]


def test_removals_fit_the_batch_size_of_the_router(connect: Connect, cache: Client, strict_url: str) -> None:
    strict, names = connect(strict_url), [str(number) for number in range(25)]
    cache.set_many(dict.fromkeys(names, 1))
    cache.hset("hash", dict.fromkeys(names, "x"))
    cache.sadd("set", *names)
    cache.zadd("sorted", dict.fromkeys(names, 1))
    assert [strict.delete_many(names), strict.hdel("hash", *names), strict.srem("set", *names), strict.zrem("sorted", *names)] == [25] * 4
    assert list(cache.keys()) == []


def test_a_removal_that_fails_halfway_may_have_been_applied(connect: Connect, relay: Relay) -> None:
    refusal = response(429, b'{"code": "rate_limited", "request_id": "1"}')
    relay.respond = lambda _: refusal if relay.count("invalidate") > 1 else None
    with pytest.raises(UnavailableError) as raised:
        connect(relay.url, retries=0).invalidate(tags=map(str, range(200)))
    assert raised.value.outcome == "unknown"


def test_removals_and_exports_cover_all_backends(cache: Client, namespace: str) -> None:
    for key in "abc":
        api("POST", "cache/set", {"key": key, "value": 1, "backend": "file"}, namespace)
    assert {(item.key, item.backend) for item in cache.export()} == {(key, "file") for key in "abc"}
    assert (cache.delete("a"), cache.delete_many(["b"]), cache.clear()) == (True, 1, 1)
    assert list(cache.keys(backend="file")) == []
