"""Calls that share a default key and may have different results."""

import asyncio
import logging
import os
import pickle
import re
import runpy
import sqlite3
import threading
from collections.abc import Callable
from contextlib import closing
from dataclasses import InitVar, dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pydantic
import pytest
from harness import fail

from ringhold_client import Client, ConflictError, Transaction

SCRIPT = """
import os
class Tenant:
    def __cache_key__(self): return 1
@cache.cached(ttl=600)
def load(value): return os.urandom(8).hex()
"""


@dataclass
class Shop:
    name: str
    helper: InitVar[object]

    def __post_init__(self, helper: object) -> None:
        self._helper = helper

    def page(self, value: object) -> str:
        return load(value)


class Repository:
    def __init__(self, table: str) -> None:
        self.table = table

    def find(self) -> str:
        return load(self)


class Search(pydantic.BaseModel, extra="allow"):
    words: list[str] = []
    _user: str = ""


def load(value: object) -> str:
    return os.urandom(8).hex()


def deploy(cache: Client, folder: Path, size: int = 8) -> dict[str, Any]:
    """Runs the script from a folder, and returns its globals."""
    folder.mkdir(exist_ok=True)
    (folder / "app.py").write_text(SCRIPT.replace("8", str(size)) + "tenant_key = load.key(Tenant())")
    return runpy.run_path(str(folder / "app.py"), {"cache": cache}, "__main__")


def test_a_script_shares_its_results_with_its_copy_in_another_folder(blocking: Client, tmp_path: Path) -> None:
    monday, tuesday = (deploy(blocking, tmp_path / day) for day in ("monday", "tuesday"))
    assert (monday["tenant_key"], monday["load"](7)) == (tuesday["tenant_key"], tuesday["load"](7))


@pytest.mark.parametrize("create", [threading.Lock, threading.RLock, asyncio.Lock, logging.getLogger, lambda: {"a": [re.compile("a")]}])
def test_equal_objects_with_helpers_share_a_result(blocking: Client, create: Callable[[], object]) -> None:
    cached = blocking.cached(ttl=600)(load)
    assert cached(Shop("a", create())) == cached(Shop("a", create())) != cached(Shop("b", create()))


def test_variants_are_cached_apart_and_invalidated_together(blocking: Client) -> None:
    cached = blocking.cached(ttl=600)(load)
    with closing(sqlite3.connect(":memory:")) as first, closing(sqlite3.connect(":memory:")) as second:
        shops = [Shop("a", helper) for helper in (0, 1, first, second, lambda: 1, lambda: 2, SimpleNamespace(a=1), None)]
        shops[-1]._helper = [shops[-1]]
        before = [cached(shop) for shop in shops]
        assert before == [cached(shop) for shop in shops] and len(set(before)) == len(shops)
        assert cached.invalidate(shops[-1]) and set(before).isdisjoint(cached(shop) for shop in shops)


def test_a_helper_that_contains_itself_does_not_fail_the_call(blocking: Client) -> None:
    cached, helper = blocking.cached(ttl=600)(load), list[object]()
    helper.append(helper)
    assert cached(Shop("a", helper)) and cached.invalidate(Shop("a", helper))


def test_a_bound_method_of_any_object_has_its_own_results(blocking: Client, caplog: pytest.LogCaptureFixture) -> None:
    repositories = [Repository("users"), Repository("orders")]
    users, orders = (blocking.cached(ttl=600)(one.find) for one in repositories)
    assert (first := users()) == users() != orders() == orders()
    repositories[0].table = "guests"
    assert (second := users()) != first
    assert orders.invalidate() and users() != second
    assert caplog.text.count("Repository.find are not shared") == 1


def test_a_pydantic_argument_is_identified_by_its_content(blocking: Client) -> None:
    cached, private = blocking.cached(ttl=600)(load), Search()
    private._user = "ann"
    searches = [Search(), Search(words=[]), Search(words=["a"]), Search.model_validate({"page": 2}), private]
    results = [cached(search) for search in searches]
    assert results == [cached(search.model_copy()) for search in searches] and len(set(results)) == len(results)


def test_a_key_reads_only_the_result_of_its_own_call(blocking: Client, cache: Client) -> None:
    cached = blocking.cached(ttl=600)(load)
    shops = [Shop("a", tenant) for tenant in ("ann", "bob", "eve")]
    (ann, bob, eve), results = map(cached.key, shops), [cached(shops[0]), cached(shops[1]), None]
    assert ann == bob == eve and [cache.get(key) for key in (ann, pickle.loads(pickle.dumps(bob)), eve)] == results
    assert [(item := cache.get_item(key)) and item.value for key in (ann, bob, eve)] == results
    assert [cache.get_many([key]).get(key) for key in (ann, bob, eve)] == results and cache.get_many([ann, bob]) == {}
    assert [item and item.value for item in cache.transact(Transaction().get(ann).get(eve))] == [results[0], None]
    assert cache.get_or_load(bob, fail, ttl=600) == results[1]
    assert cache.get(str(eve)) == results[0]
    assert cache.delete(eve) and [cache.get(key) for key in (ann, bob)] == [None, None]


def test_a_key_writes_the_result_of_its_own_call(blocking: Client, cache: Client) -> None:
    cached = blocking.cached(ttl=600)(load)
    ann, bob = (Shop("a", tenant) for tenant in ("ann", "bob"))
    cache.set(cached.key(ann), "for ann", ttl=600)
    version = cache.set(cached.key(bob), "for bob", ttl=600, if_absent=True)
    assert (cached(ann), cached(bob)) == ("for ann", "for bob")
    cache.set(cached.key(bob), "changed", if_version=version)
    assert cache.touch(cached.key(bob), 0) and (cached(ann), cached(bob)) == ("for ann", "changed")
    with pytest.raises(ConflictError):
        cache.delete(cached.key(bob), if_version=version)
    assert cached.invalidate(ann) and cache.get(cached.key(bob)) is None


def test_a_script_is_served_what_it_has_set(blocking: Client, tmp_path: Path) -> None:
    monday, tuesday = (deploy(blocking, tmp_path / str(size), size)["load"] for size in (8, 9))
    outdated = monday(7)
    blocking.set(tuesday.key(7), "set")
    blocking.set_many({tuesday.key(8): "batch"})
    blocking.transact(Transaction().set(tuesday.key(9), "transaction"))
    blocking.warm({tuesday.key(10): "warm"})
    assert [tuesday(number) for number in (7, 8, 9, 10)] == ["set", "batch", "transaction", "warm"]
    assert monday(7) not in (outdated, "set")


def test_a_batch_never_gives_one_object_the_value_of_another(blocking: Client, caplog: pytest.LogCaptureFixture) -> None:
    cached, shops = blocking.cached(ttl=600)(load), {tenant: Shop("a", tenant) for tenant in ("ann", "bob")}
    blocking.set_many({cached.key(shop): tenant for tenant, shop in shops.items()})
    assert cached(shops["ann"]) != "bob" and "Use set" in caplog.text
