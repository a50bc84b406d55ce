"""What the default key of `@cached` tells apart, and cached methods."""

import asyncio
import collections
import datetime
import decimal
import enum
import functools
import importlib
import inspect
import os
import pickle
import subprocess
import sys
import uuid
import weakref
from collections.abc import Callable, Iterator
from dataclasses import InitVar, dataclass, make_dataclass
from pathlib import Path, PurePosixPath
from typing import Any

import pydantic
import pytest
from harness import API_KEY, PATIENCE, URL

import ringhold_client
from ringhold_client import AsyncClient, Client

shared = Client(URL, api_key=API_KEY, namespace=uuid.uuid4().hex)


@pytest.fixture(scope="module", autouse=True)
def close_shared() -> Iterator[None]:
    with shared:
        yield


def unique(*_: object, **__: object) -> str:
    return os.urandom(8).hex()


def echo(first: object, second: object = 0) -> str:
    return unique()


def reordered(z: object, a: object, a_1: object) -> str:
    return unique()


def suffixed(suffix: str) -> Callable[[Callable[..., str]], Callable[..., str]]:
    return lambda function: functools.wraps(function)(lambda *args: function(*args) + suffix)


@shared.cached(ttl=60)
@suffixed("!")
def decorated(number: int) -> str:
    return unique()


def rebound(number: int) -> str:
    return unique()


rebound = shared.cached(ttl=60)(suffixed("!")(rebound))


class Color(enum.Enum):
    RED = 1


Pair = collections.namedtuple("Pair", "left right")


@dataclass(frozen=True)
class Shop:
    name: str

    def plain(self, number: int) -> str:
        return f"{self.name} {number}"

    @shared.cached(ttl=60)
    def page(self, number: object, language: object = "en") -> str:
        """Returns a page."""
        return unique()

    @shared.cached(ttl=60)
    @classmethod
    def count(cls, group: str = "all") -> str:
        return unique()

    @classmethod
    @shared.cached(ttl=60)
    def total(cls, group: str = "all") -> str:
        return unique()

    @staticmethod
    @shared.cached(ttl=60)
    def rate(number: int) -> str:
        return unique()

    @suffixed("!")
    @shared.cached(ttl=60)
    def hidden(self, number: int = 1) -> str:
        return unique()


def key_of(argument: object) -> object:
    return shared.cached(ttl=60)(echo).key(argument)


def key_in_script() -> object:
    scope = {"__name__": "__main__", "__file__": "/srv/monday/app.py", "cached": shared.cached(ttl=60)}
    exec("@cached\ndef price(article): ...", scope)  # noqa: S102
    price: Any = scope["price"]
    return price.key(7)


class Outlet(Shop):
    pass


class Tenant:
    def __init__(self, name: str) -> None:
        self.name = name

    def __cache_key__(self) -> str:
        return self.name

    @shared.cached(ttl=60)
    def report(self) -> str:
        return self.name


KEYS_OF_EARLIER_RELEASES: list[tuple[object, str]] = [
    ([None, True, 1, 1.5, "ü'", b"\xff"], "313a4891bc900f1948bae95cb6d484df"),
    ({"b": (1,), "a": frozenset({2, 1})}, "d1c4c16093354901db41ca64e406e441"),
    ([Color.RED, Shop("north"), Pair(1, 2), collections.defaultdict(list, a=[1])], "3c76b005ba42b7e26cf939d6d4e42df6"),
    ([uuid.UUID(int=1), decimal.Decimal("1.50"), PurePosixPath("/a"), datetime.timedelta(1)], "74b6b0f3dfcd483a2d7fa122ece643ca"),
    ([datetime.date(2020, 1, 2), datetime.datetime(2020, 1, 2, tzinfo=datetime.UTC)], "e6a71386b52852d8d9fa70791d0d8f14"),
]


@pytest.mark.parametrize(("argument", "digest"), KEYS_OF_EARLIER_RELEASES)
def test_keys_stay_the_same_between_releases(argument: object, digest: str) -> None:
    cached = shared.cached(ttl=60)(echo)
    assert cached.key(argument) == cached.key(argument, 0) == cached.key(first=argument) == f"test_keys.echo:{digest}"


@dataclass
class Report:
    year: int

    def __post_init__(self) -> None:
        self.note = "not a field"


class Search(pydantic.BaseModel):
    words: list[str] = []


KEYS_OF_0_4_0: list[tuple[Callable[[], object], str]] = [
    (lambda: key_of("lamp"), "test_keys.echo:4490e269841991b2599a2b157e92765a"),
    (lambda: key_of(Report(2026)), "test_keys.echo:e5fe8f97022e5803b97582f92c7064e8"),
    (lambda: key_of(Search(words=["a"])), "test_keys.echo:23a2fcbf969620cb6e648f7074d4b95e"),
    (lambda: key_of(Tenant("ann")), "test_keys.echo:b4150c0f3693526dd31a9eb4facd49b1"),
    (lambda: key_of(Tenant), "test_keys.echo:45235b80cdce6e2b9217720d3f45c9eb"),
    (lambda: key_of(collections.OrderedDict(b=1, a=2)), "test_keys.echo:08c3a75db1728a418164b97c6027906b"),
    (lambda: key_of(type("UserId", (int,), {})(1)), "test_keys.echo:135ab00d424f172cbdd76ccdc20e5ab7"),
    (lambda: key_of(key_of(Report(2026))), "test_keys.echo:19a8eed85736a866c413436baae3aa00"),
    (lambda: key_of([key_of(Report(2026))]), "test_keys.echo:ee2e2891bd50f4f2d7d7fdfc1d4d16da"),
    (lambda: Shop("north").page.key(1), "test_keys.Shop.page:0f7ba7d8c97551b7794ee0bf30f57a2d"),
    (lambda: Outlet.count.key(), "test_keys.Shop.count:a49e60b59b85f65a6c0b6a73f844eec7"),
    (lambda: Shop.rate.key(1), "test_keys.Shop.rate:b5f90c4bd454bc3b4965a98bf441c79d"),
    (lambda: Tenant("ann").report.key(), "test_keys.Tenant.report:b751e7f1c3190f460f9e3f248a057ea0"),
    (lambda: shared.cached(ttl=60)(Shop("north").plain).key(1), "test_keys.Shop.plain:5e6aab865e2079bd04019d4322473b9b"),
    (key_in_script, "__main__.price:b69f57acea4de17cf1c2d1ca691dcdaa"),
]


@pytest.mark.parametrize(("derive", "key"), KEYS_OF_0_4_0)
def test_no_key_of_release_0_4_0_changes(derive: Callable[[], object], key: str) -> None:
    """The keys were computed by that release. Never update one, because its processes would miss the invalidations of later ones."""
    assert derive() == key


def test_a_key_does_not_depend_on_how_arguments_are_passed() -> None:
    cached = shared.cached(ttl=60)(reordered)
    for value in (None, True, 1, 1.5, "{0}'ü", b"\xff"):
        assert cached.key(value, 2, 3) == cached.key(a=2, a_1=3, z=value)


def test_a_decorated_function_keeps_its_key() -> None:
    assert decorated(1) == decorated(1) == shared.get("test_keys.decorated:b5f90c4bd454bc3b4965a98bf441c79d")
    assert rebound(1) == rebound(1) == shared.get("test_keys.rebound:b5f90c4bd454bc3b4965a98bf441c79d")


def test_arguments_that_print_alike_have_their_own_results() -> None:
    class Secret(str):
        def __repr__(self) -> str:
            return "Secret(***)"

    class Money(decimal.Decimal):
        currency = ""

    class Level(enum.IntEnum):
        LOW, HIGH = 1, 2
        __repr__ = lambda _: "level"

    class Zone(datetime.tzinfo):
        def __init__(self, hours: int) -> None:
            self.offset = datetime.timedelta(hours=hours)

        def utcoffset(self, _: object) -> datetime.timedelta:
            return self.offset

        dst = tzname = lambda *_: None
        __repr__ = lambda _: "zone"

    @dataclass
    class Query:
        text: InitVar[str]

        def __post_init__(self, text: str) -> None:
            self.words = text.split()

    paints: Any = enum.Enum("Color", "RED", module="paints")  # type: ignore[misc]
    euros, dollars = Money(1), Money(1)
    euros.currency, dollars.currency = "EUR", "USD"
    pairs: list[tuple[object, object]] = [
        (Secret("a"), Secret("b")),
        (1, type("UserId", (int,), {})(1)),
        (euros, dollars),
        (Level.LOW, Level.HIGH),
        (Query("a"), Query("b")),
        (collections.OrderedDict(a=1, b=2), collections.OrderedDict(b=2, a=1)),
        (datetime.datetime(2020, 1, 2, tzinfo=Zone(1)), datetime.datetime(2020, 1, 2, tzinfo=Zone(2))),
        (Color.RED, paints.RED),
        (Shop("a"), make_dataclass("Shop", ["owner"])("a")),
    ]
    cached = shared.cached(ttl=60)(echo)
    assert [pair for pair in pairs if not (cached(pair[0]) == cached(pair[0]) != cached(pair[1]) == cached(pair[1]))] == []


def test_functions_that_share_a_name_have_their_own_results(caplog: pytest.LogCaptureFixture) -> None:
    def renamed(suffix: str) -> Callable[[int], str]:
        def inner(number: int) -> str:
            return suffix

        inner.__qualname__ = "renamed"
        return inner

    functions = [suffixed("?")(unique), suffixed("!")(unique), unique, renamed("?"), renamed("!")]
    cached = [shared.cached(ttl=60)(function) for function in functions]
    results = [function(1) for function in cached]
    assert results == [function(1) for function in cached] and len(set(results)) == len(results)
    assert caplog.text.count("another function has the same name") == 2


def test_a_function_without_a_name_is_refused() -> None:
    functions: list[Callable[..., str]] = [lambda _: "", functools.partial(echo, second=1), "text".center]
    for function in functions:
        with pytest.raises(TypeError, match="key="):
            shared.cached(ttl=60)(function)(1)


def test_a_name_that_is_defined_again_keeps_its_key_only_in_a_reload(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = "from test_keys import shared\n@shared.cached(ttl=60)\ndef load(): return 1\n"
    (tmp_path / "once.py").write_text(source)
    (tmp_path / "twice.py").write_text(source + "first = load\n" + source.replace("1", "2"))
    monkeypatch.syspath_prepend(tmp_path)
    once, twice = importlib.import_module("once"), importlib.import_module("twice")
    assert once.load.key() == importlib.reload(once).load.key() and once.load() == 1
    assert (twice.first(), twice.load()) == (1, 2)


def test_scripts_do_not_share_results(tmp_path: Path, namespace: str) -> None:
    def run(*arguments: str) -> str:
        environment = {"PYTHONPATH": str(Path(ringhold_client.__file__).parent.parent), "PYTHONDONTWRITEBYTECODE": "1"}
        return subprocess.check_output([sys.executable, *arguments], cwd=tmp_path, env=environment, text=True, timeout=PATIENCE)

    source = f"""
import os, ringhold_client
@ringhold_client.Client({URL!r}, api_key={API_KEY!r}, namespace={namespace!r}).cached(ttl=600)
def load(): return os.urandom(8).hex()
assert load() == load()
print(load())
"""
    for name in ("invoices", "payroll"):
        (tmp_path / f"{name}.py").write_text(source)
    results = [run("invoices.py"), run("payroll.py"), run("-m", "payroll"), run("-c", source), run("-c", source)]
    assert len(set(results)) == len(results)
    assert (run(str(tmp_path / "invoices.py")), run("-c", "import payroll")) == (results[0], results[2])


def test_the_key_of_a_method_has_its_object() -> None:
    assert [shared.cached(ttl=60)(Shop(name).plain)(1) for name in "ab"] == ["a 1", "b 1"]
    assert [Tenant(name).report() for name in "aba"] == ["a", "b", "a"]
    assert Shop("a").page(1) == Shop("a").page(1) != Shop("b").page(1)
    assert Shop.count() == Shop("a").count() != Outlet.count()
    assert Shop.total() == Shop.total() != Outlet.total()


def test_invalidate_takes_the_arguments_of_the_call() -> None:
    shop, other = Shop("a"), Shop("b")
    calls: list[tuple[Any, tuple[object, ...]]] = [
        (shop.page, (1,)),
        (shop.page, (1, "de")),
        (shop.page, (other, "de")),
        (shop.page, (shop, "de")),
        (shop.page, (None, "de")),
        (Shop.page, (shop, 1)),
        (Outlet.count, ("new",)),
        (shop.rate, (1,)),
    ]
    for method, arguments in calls:
        before = method(*arguments)
        assert method.invalidate(*arguments) and method(*arguments) != before
    assert shop.page(2) == shared.get(shop.page.key(2))


def test_invalidate_still_takes_the_object() -> None:
    shop = Shop("a")
    for arguments in ((3,), (3, "de")):
        assert shop.page(*arguments) == shared.get(shop.page.key(shop, *arguments)) and shop.page.invalidate(shop, *arguments)
    hidden: Any = shop.hidden
    assert hidden(2) and hidden.invalidate(shop, 2)
    with pytest.raises(TypeError, match="outermost"):
        hidden.invalidate(2)
    by_label = shared.cached(ttl=60, key=lambda cls: f"label:{cls}")(lambda cls: unique())
    assert by_label("a") and by_label.invalidate("a")


def test_a_cached_method_passes_for_a_method() -> None:
    shop = Shop("a")
    assert inspect.ismethod(shop.page) and inspect.isfunction(Shop.page) and inspect.isfunction(vars(Shop)["page"])
    assert (list(inspect.signature(shop.page).parameters), shop.page.__doc__) == (["number", "language"], "Returns a page.")
    assert len({shop.page, shop.page, weakref.WeakMethod(shop.page)()}) == 1
    assert pickle.loads(pickle.dumps(shop.page))(1) == shop.page(1)


def test_async_methods_can_be_invalidated(namespace: str) -> None:
    async def main() -> None:
        async with AsyncClient(URL, api_key=API_KEY, namespace=namespace) as cache:

            class Users:
                @cache.cached(ttl=60, key=lambda _, number: f"user:{number}")
                async def load(self, number: int) -> str:
                    return unique()

            users = Users()
            assert inspect.iscoroutinefunction(users.load) and inspect.iscoroutinefunction(vars(Users)["load"])
            for invalidate, arguments in ((users.load, [7]), (users.load, [None, 7]), (Users.load, [None, 7])):
                assert await users.load(7) == await Users().load(7) == await cache.get("user:7")
                assert await invalidate.invalidate(*arguments) is True

    asyncio.run(main())
