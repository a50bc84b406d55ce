"""Each call of the client, and how it encodes keys and values."""

import math
from typing import Any

import pytest
from harness import URL, Connect, api

from ringhold_client import AsyncClient, BatchError, Client, ConflictError, Item, Key, RingholdError, Transaction

KEYS: list[Key] = ["a/b?c#d %41+ü😀", ".", "..", "a/../b", "", "line\nbreak", "\x10%41", "\x85", "\u2028", b"\xff\x00%"]


def test_values_come_back_as_they_were_stored(cache: Client) -> None:
    for value in [None, False, 10**30, 1.5, "", "ü", [1, {"a": None}], b"", b"text", bytes(range(256))]:
        cache.set("k", value)
        assert repr(cache.get("k", "missing")) == repr(value)
    assert cache.get("other", "missing") == "missing"
    with pytest.raises(ValueError, match="JSON"):
        cache.set("k", math.nan)


def test_keys_may_have_any_bytes(cache: Client) -> None:
    for number, key in enumerate(KEYS):
        cache.set(key, number)
        assert (cache.incr(key), cache.touch(key, 60)) == (number + 1, True)
    expected = {key: number + 1 for number, key in enumerate(KEYS)}
    assert {key: cache.get(key) for key in cache.keys()} == cache.get_many(KEYS) == expected  # noqa: SIM118
    assert cache.get("line\nbreak".encode()) == cache.get("line\nbreak")  # noqa: UP012
    assert all(cache.delete(key) for key in KEYS)


def test_conditions(cache: Client) -> None:
    version = cache.set("k", 1, ttl=0, tags="one tag", if_absent=True)
    assert cache.get_item("k") == Item(1, version, None, ["one tag"])
    with pytest.raises(ConflictError) as raised:
        cache.set("k", 2, if_absent=True)
    assert (raised.value.code, raised.value.body["version"]) == ("condition_not_met", version)
    newer = cache.set("k", 2, if_version=version)
    with pytest.raises(ConflictError):
        cache.delete("k", if_version=version)
    assert (cache.delete("k", if_version=newer), cache.delete("k"), cache.touch("k", 1)) == (True, False, False)


def test_large_batches_are_split_and_keys_are_paged(cache: Client) -> None:
    values = {f"k:{number}": number for number in range(1100)}
    cache.set_many(values, ttl=600)
    assert cache.get_many([*values, "missing"]) == values
    assert sorted(cache.keys("k:*")) == sorted(values)
    assert cache.delete_many([*values, "missing"]) == 1100
    cache.set_many({f"large:{number}": "x" * 1_000_000 for number in range(9)})
    assert cache.clear() == 9


def test_a_batch_names_the_keys_that_fail(cache: Client) -> None:
    with pytest.raises(BatchError, match="CACHE_MAX_KEY_LENGTH") as raised:
        cache.set_many({"good": 1, "x" * 300: 2})
    assert (list(raised.value.errors), cache.get("good")) == (["x" * 300], 1)
    with pytest.raises(TypeError):
        cache.delete_many("good")


def test_tags_and_patterns(cache: Client) -> None:
    cache.set_many({"a": 1, "b": 2}, tags=["t", "t"])
    cache.set_many({"user:1": 1, "other": 2})
    assert sorted(cache.keys(tag="t")) == ["a", "b"]
    with pytest.raises(RingholdError):
        cache.invalidate(tags=[])
    assert (cache.invalidate(tags=["t"]), cache.invalidate(pattern="user:*"), list(cache.keys())) == (2, 1, ["other"])


def test_transactions(cache: Client) -> None:
    version, total, item, found = cache.transact(Transaction().set("a", b"\xff", ttl=0).incr("n", 5).get("a").delete("none"))
    assert (total, item, found) == (5, Item(b"\xff", version, None, []), False)
    with pytest.raises(ConflictError) as raised:
        cache.transact(Transaction().incr("n").get("a", if_absent=True))
    assert (raised.value.body["index"], cache.get("n")) == (1, 5)


def test_counters_stay_within_their_bounds(cache: Client) -> None:
    assert (cache.incr("stock", 3, max=3), cache.incr("stock", -2, min=0)) == (3, 1)
    for beyond in (
        lambda: cache.incr("stock", -2, min=0),
        lambda: cache.incr("stock", 3, max=3),
        lambda: cache.transact(Transaction().set("order", 1).incr("stock", -2, min=0)),
        lambda: cache.transact(Transaction().incr("stock", 3, max=3)),
    ):
        with pytest.raises(ConflictError, match="out_of_bounds"):
            beyond()
    assert (cache.get("stock"), cache.get("order")) == (1, None)


def test_hashes_and_sets(cache: Client) -> None:
    fields: dict[Key, Key] = {key: key for key in KEYS}
    assert cache.hset("h", fields, ttl=600) == len(KEYS)
    assert cache.hgetall("h") == {key: cache.hget("h", key) for key in KEYS} == fields
    assert (cache.hincr("h", "n", 2), cache.hincr("h", "n", 0.5), cache.hdel("h", "n", "none"), cache.hget("h", "n")) == (2, 2.5, 1, None)
    assert (cache.sadd("s", "a", b"\xff", "a"), cache.srem("s", "a"), cache.smembers("s")) == (2, 1, {b"\xff"})
    assert (cache.sismember("s", b"\xff"), cache.sismember("s", "a"), cache.smembers("none")) == (True, False, set())
    for wrong in (lambda: cache.smembers("h"), lambda: cache.sadd("h", "a")):
        with pytest.raises(ConflictError, match="wrong_type"):
            wrong()


def test_sorted_sets_and_lists(cache: Client) -> None:
    assert (cache.zadd("z", {"low": -math.inf, "a": 1, "b": 2}), cache.zincr("z", "a", 1.5), cache.zrem("z", "b")) == (3, 2.5, 1)
    assert (cache.zrange("z"), cache.zrange("z", limit=1, reverse=True)) == ([("low", -math.inf), ("a", 2.5)], [("a", 2.5)])
    assert (cache.zscore("z", "a"), cache.zscore("z", "b")) == (2.5, None)
    values = [str(number) for number in range(1100)]
    assert (cache.push("l", *values[:600]), cache.push("l", *values[600:]), cache.push("l", b"\xff", side="left")) == (600, 1100, 1101)
    assert (cache.pop("l"), cache.pop("none"), cache.size("l")) == (b"\xff", None, 1100)
    assert (cache.lrange("l"), cache.lrange("l", limit=2, reverse=True)) == (values, ["1099", "1098"])


def test_api_keys_and_namespaces(connect: Connect, cache: Client, namespace: str) -> None:
    cache.set("k", 1)
    assert connect(namespace=f"{namespace}-other").get("k") is None
    reader = connect(api_key=api("POST", "keys", {"name": namespace, "scopes": ["read"], "namespaces": [namespace]})["api_key"])
    assert reader.get("k") == reader.get_or_load("k", lambda: 2, ttl=60) == 1
    with pytest.raises(RingholdError, match="forbidden"):
        reader.set("k", 2)
    with pytest.raises(RingholdError, match="unauthorized"):
        connect(api_key="wrong").get_or_load("k", lambda: 2, ttl=60)


@pytest.mark.parametrize(
    ("urls", "options"), [([], {}), ("localhost:8000", {}), (URL, {"api_key": "secret\n"}), (URL, {"apikey": "secret"})]
)
def test_wrong_options_are_refused(urls: Any, options: Any) -> None:
    with pytest.raises((ValueError, TypeError)) as raised:
        Client(urls, **options)
    assert "secret" not in str(raised.value)


def test_both_clients_have_the_same_methods() -> None:
    blocking, asynchronous = ({name for name in dir(kind) if not name.startswith("_")} for kind in (Client, AsyncClient))
    assert blocking ^ asynchronous == {"close", "aclose"}
