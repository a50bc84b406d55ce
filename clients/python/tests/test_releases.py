"""Releases of an application, and other applications, whose cached functions have the same key."""

import json
import pickle
import runpy
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import make_dataclass
from pathlib import Path
from typing import Any

import pytest
from harness import API_KEY, PATIENCE, URL, Connect, api, fail, until

from ringhold_client import Client, LocalCache
from ringhold_client._keys.code import fingerprint
from ringhold_client._variants import digest

MODULE = """
import datetime
from os import sep
RATE = 1
def double(function): return function
def helper(): return RATE
def unrelated(): return 1

class Shop:
    def __cache_key__(self): return 1
    def net(self): return helper()

    @cache.cached(**options)
    @double
    def price(self, article) -> object:
        return [f"{article!r:>{3}}", self.net(), sep, load()]

price = Shop().price
"""

Deploy = Callable[..., Any]


@pytest.fixture
def deploy(blocking: Client, tmp_path: Path) -> Deploy:
    """Returns a function that runs the module with one edit, each time in a new folder. Each load of its `price` has a new number."""
    numbers: Iterator[int] = iter(range(1000))

    def run(old: str = "", new: str = "", load: Callable[[], object] = numbers.__next__, cache: Client = blocking, **options: Any) -> Any:
        path = tmp_path / str(len(list(tmp_path.iterdir()))) / "app.py"
        path.parent.mkdir()
        path.write_text(MODULE.replace(old, new), newline="")
        return runpy.run_path(str(path), {"cache": cache, "load": load, "options": {"ttl": 600, "tags": ["t"]} | options}, "test_releases")[
            "price"
        ]

    return run


KEYS = pytest.mark.parametrize(
    "key", [None, lambda *_: "k", lambda *_: "ü" * 125, lambda *_: b"\xff"], ids=["default", "own", "long", "bytes"]
)
NEWER = ("RATE = 1", "RATE = 2")


@KEYS
@pytest.mark.parametrize(
    ("old", "new", "options"),
    [
        ("sep, load", "0, load", {}),
        (*NEWER, {}),
        ("return helper()", "return -helper()", {}),
        ("from os import", "from ntpath import", {}),
        ("    @double\n", "", {}),
        ("-> object", "-> list", {}),
        ("", "", {"serializer": json}),
    ],
    ids=["body", "constant", "method", "import", "decorator", "type", "serializer"],
)
def test_releases_load_once_each_and_are_invalidated_together(
    blocking: Client, deploy: Deploy, key: Any, old: str, new: str, options: dict[str, Any]
) -> None:
    releases = [deploy(key=key), deploy(old, new, key=key, **options)]
    removals: list[Callable[[], object]] = [
        lambda: releases[0].invalidate(7),
        lambda: releases[1].invalidate(7),
        lambda: blocking.invalidate(tags=["t"]),
        lambda: blocking.delete(releases[0].key(7)[:]),
        lambda: blocking.delete_many([releases[1].key(7)]),
    ]
    for at, remove in enumerate([*removals, blocking.clear]):
        assert [release(7)[-1] for release in releases * 3] == [2 * at, 2 * at + 1] * 3
        assert remove()


@pytest.mark.parametrize(
    ("old", "new", "options"),
    [
        ("", "", {"ttl": 60}),
        ("\n", "\r\n", {}),
        ("import datetime", "\n\n# A new line.", {}),
        ("unrelated(): return 1", "other(): return 2", {}),
    ],
)
def test_copies_of_the_same_code_share_their_results(deploy: Deploy, old: str, new: str, options: dict[str, Any]) -> None:
    assert deploy()(7) == deploy(old, new, load=fail, **options)(7)


SHOP = """
from typing import List as Remote, TypeVar
class Root(Remote[TypeVar('T')]):
    FEE = 1
    TOTAL = FEE * 2
    def _query(self): return self._hook() + self.TOTAL
    def _tax(self): return 3
    def unused(self): return 4
class Spare:
    def _query(self): return 5
class Base(Root[int]): pass
class Shop(Base):
    def _tax(self): return super()._tax()
    def price(self): return self._query() + self._tax() + self.extra
class Mixin:
    def _hook(self): return 6
class Outlet(Mixin, Shop):
    def _tax(self): return 7
Shop.extra = 8
"""


def mark(folder: Path, source: str, function: str = "price", module: str = "app") -> str:
    """Returns the fingerprint of a function in a new file."""
    path = folder / f"{len(list(folder.iterdir()))}.py"
    path.write_text(source)
    return fingerprint(eval(function, runpy.run_path(str(path), run_name=module)))


@pytest.mark.parametrize(
    ("source", "old", "new"),
    [
        ("if True:\n    def X(): return 1", "1", "2"),
        ("if True: X = 1\nelse: X = 2", "True", "False"),
        ("ON = True\nif ON: X = 1\nelse: X = 2", "True", "False"),
        ("try: from os import sep as X\nexcept ImportError: X = None", "from os", "from ntpath"),
        ("with memoryview(b'1') as view: X = view[0]", "1", "2"),
        ("X = {}\nfor name in 'ab': X[name] = 1", "ab", "abc"),
        ("N = 1\nif True:\n    def other(N): pass\n    def X(): return N", "1", "2"),
        ("N = 1\ndef X(N=N): return N", "1", "2"),
        ("X = {}\nX['de'] = 19", "19", "16"),
        ("X = {}\nX.update(de=19)", "19", "16"),
        ("X = [1, 2]\ndel X[0]", "0", "1"),
        ("X = 0\nX += 1", "1", "2"),
        ("X = 0\nX += 1\nX *= 2", "X += 1\nX *= 2", "X *= 2\nX += 1"),
        ("class X: rates = {}\nX.rates['de'] = 19", "19", "16"),
        ("import xml.dom\nX = xml", "xml.dom", "xml.sax"),
        ("from math import *\nX = sqrt", "math", "cmath"),
    ],
)
def test_any_statement_that_sets_a_global_changes_the_mark(tmp_path: Path, source: str, old: str, new: str) -> None:
    source += "\ndef price(): return X"
    assert mark(tmp_path, source) == mark(tmp_path, f"{source}\nif True: unused = 1") != mark(tmp_path, source.replace(old, new))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("+ self.TOTAL", "- self.TOTAL"),
        ("FEE = 1", "FEE = 0"),
        ("return 3", "return 0"),
        ("return 6", "return 0"),
        ("return 7", "return 0"),
        ("extra = 8", "extra = 0"),
        ("Outlet(Mixin, Shop)", "Outlet(Shop, Mixin)"),
        ("import List", "import Set"),
    ],
)
def test_the_members_of_related_classes_change_the_mark(tmp_path: Path, old: str, new: str) -> None:
    assert mark(tmp_path, SHOP, "Shop.price") != mark(tmp_path, SHOP.replace(old, new), "Shop.price")


@pytest.mark.parametrize("old", ["return 4", "return 5"])
def test_unused_members_and_unrelated_classes_leave_the_mark(tmp_path: Path, old: str) -> None:
    source = SHOP.replace("Shop.extra = 8", "")
    assert mark(tmp_path, source, "Shop.price") == mark(tmp_path, source.replace(old, "return 0"), "Shop.price")


@pytest.mark.parametrize("module", ["profile", "statistics.views"])
def test_a_module_with_the_name_of_a_standard_one_is_compared(tmp_path: Path, module: str) -> None:
    assert mark(tmp_path, "def price(): return 1", module=module) != mark(tmp_path, "def price(): return 2", module=module)


def test_only_the_names_of_standard_functions_count() -> None:
    assert fingerprint(json.dumps, runpy.run_path, pickle.loads) == digest("json.dumps", "runpy.run_path", "_pickle.loads")


def test_the_mark_of_a_function_is_the_same_everywhere(blocking: Client, deploy: Deploy) -> None:
    """Every version of Python must arrive at this mark."""
    price = deploy("-> object", "-> list[str | int | None | dict[datetime.date, tuple[int, ...]]]", key=lambda *_: "k")
    assert price(7) and (item := blocking.get_item("k")) and item.metadata["ringhold_variant"] == "4d9c2f5e619b1321dd1763890a93d793"


def test_code_without_a_source_text_is_told_apart(blocking: Client) -> None:
    scopes: list[Any] = [{"cached": blocking.cached(ttl=600, key=lambda: "k"), "load": load} for load in (list, list, fail)]
    for scope, text in zip(scopes, "aba", strict=True):
        exec(f"@cached\ndef name(): return [{text!r}, *load()]", scope)  # noqa: S102
    assert [scope["name"]() for scope in scopes] == [["a"], ["b"], ["a"]]


def test_a_field_of_a_result_class_tells_releases_apart(blocking: Client) -> None:
    def release(kind: type, load: Callable[[], object]) -> Any:
        item = make_dataclass("Item", [("price", kind)])
        page = make_dataclass("Page", [("item", item)])

        def find() -> page:  # type: ignore[valid-type]
            return page(item(load()))  # type: ignore[no-any-return]

        return blocking.cached(ttl=600, key=lambda: "k")(find)().item.price

    assert [release(float, lambda: 1.5), release(int, lambda: 150), release(float, fail), release(int, fail)] == [1.5, 150] * 2


def test_loaders_with_different_serializers_load_once_each(cache: Client) -> None:
    serializers: list[Any] = [None, json, pickle]
    assert [cache.get_or_load("k", [at].pop, ttl=600, serializer=one) for at, one in enumerate(serializers)] == [0, 1, 2]
    assert [cache.get_or_load("k", fail, ttl=600, serializer=one) for one in serializers] == [0, 1, 2]
    assert cache.delete("k") and cache.get_or_load("k", lambda: 3, ttl=600, serializer=pickle) == 3


def test_an_item_without_marks_is_served_only_under_a_key_of_the_application(blocking: Client, deploy: Deploy) -> None:
    own, default = deploy(key=lambda *_: "k"), deploy()
    # A client 0.6.0 stores such an item for any code.
    blocking.set_many({"k": "set", str(default.key(7)): "set"})
    assert (own(7), default(7)[-1], default(7)[-1]) == ("set", 0, 0)
    blocking.set(str(default.key(7)), "set again")
    assert default(7)[-1] == 1


def test_a_second_result_that_is_invalidated_during_its_load_is_not_stored(
    blocking: Client, deploy: Deploy, pool: ThreadPoolExecutor
) -> None:
    started, opened = threading.Event(), threading.Event()

    def load() -> bool:
        started.set()
        return opened.wait(PATIENCE)

    (first := deploy())(7)
    call = pool.submit(deploy(*NEWER, load=load), 7)
    assert started.wait(PATIENCE) and first.invalidate(7) and first(7)
    opened.set()
    assert call.result()[-1] is True and list(blocking.keys()) == [first.key(7)]
    assert deploy(*NEWER)(7)[-1] == 2


def test_a_refresh_keeps_the_results_of_other_releases(blocking: Client, deploy: Deploy) -> None:
    first = deploy(ttl=1, stale_ttl=600)
    assert (first(7)[-1], deploy(*NEWER, stale_ttl=600)(7)[-1]) == (0, 1)
    until(lambda: first(7)[-1] != 0)
    assert deploy(*NEWER, load=fail, stale_ttl=600)(7)[-1] == 1


def test_the_in_process_cache_keeps_releases_apart(deploy: Deploy, namespace: str) -> None:
    with Client(URL, api_key=API_KEY, namespace=namespace, local_cache=LocalCache()) as cache:
        releases = [deploy(cache=cache), deploy(*NEWER, cache=cache)]
        assert [release(7)[-1] for release in releases * 20] == [0, 1] * 20
        assert releases[0].invalidate(7) and releases[1](7)[-1] == 2


def test_without_a_second_key_a_result_replaces_the_other(connect: Connect, namespace: str, caplog: pytest.LogCaptureFixture) -> None:
    credential = api("POST", "keys", {"name": namespace, "scopes": ["read", "write"], "key_patterns": ["k"]})
    cache = connect(api_key=credential["api_key"])
    cache.set("k", 1)
    assert cache.get_or_load("k", lambda: 2, ttl=600, serializer=json) == cache.get_or_load("k", fail, ttl=600, serializer=json) == 2
    assert caplog.text.count("a second key was refused") == 1
